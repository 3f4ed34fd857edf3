using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Audit;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Refuses requests whose token does not give the rights that <see cref="RouteRights"/> requires. Ends a request when its token expires or
/// is removed.
/// </summary>
internal sealed class AccessGuard(
    AdministratorToken administrators, TenantDirectory? tenants, AdministrationLog log, LoginLimiter logins, TokenUses uses)
{
    /// <summary>RFC 6750, section 3.</summary>
    private const string InvalidToken = "Bearer realm=\"RaftKv\", error=\"invalid_token\"";

    private static readonly object GrantKey = new();

    /// <summary>True if even the routes that ask for no rights need a token, because an application's policy has closed them.</summary>
    public bool GuardsAllRoutes { get; init; }

    /// <summary>Gives a request the rights of an administrator, because the application has authorized its user.</summary>
    public static void AdmitUser(HttpContext context, string name) => context.Items[GrantKey] = new TokenGrant(name, TokenRole.Administrator);

    /// <summary>Returns the rights of the client; null at a node that requires no token, and for a request without one.</summary>
    public static TokenGrant? GrantOf(HttpContext context) => context.Items.TryGetValue(GrantKey, out var grant) ? (TokenGrant?)grant : null;

    /// <summary>Begins the check of the token in a request's header; null if it has none. Reads the file, so a new token is valid at once.</summary>
    public static SignIn? BeginSignIn(HttpContext context, AdministratorToken? configured, LoginLimiter limiter)
    {
        if (configured is null || TokenHeader.TokenOf(context.Request) is not { } token)
            return null;
        configured.Refresh();
        return new SignIn(limiter, configured, context.Connection.RemoteIpAddress, Encoding.UTF8.GetBytes(token));
    }

    public async Task RunAsync(HttpContext context, RequestDelegate next)
    {
        var access = RouteRights.IsPublic(context.Request.Path) ? RouteAccess.None : RouteRights.Of(context.GetEndpoint(), context.Request.Method);
        if (access == RouteAccess.None && GuardsAllRoutes)
            access = context.Request.RouteValues.ContainsKey("name") ? RouteAccess.ReadTenant : RouteAccess.AnyToken;
        if (access == RouteAccess.None || GrantOf(context) is not null)
        {
            await next(context);
            return;
        }

        var tenant = TenantOf(context, access);
        var signIn = BeginSignIn(context, administrators, logins);
        // Only the routes of a tenant are in the path of the cookie.
        if (signIn is null && tenant is not null && TenantCookie.TokenOf(context) is { } cookie)
            signIn = new SignIn(logins, null, context.Connection.RemoteIpAddress, Encoding.UTF8.GetBytes(cookie));
        var isForDiagnosis = context.GetEndpoint()?.Metadata.GetMetadata<RouteRights>() is { IsForDiagnosis: true };
        TokenGrant? grant;
        try
        {
            var proof = isForDiagnosis ? TokenProof.Replica : TokenProof.Leader;
            grant = signIn is null ? null : await signIn.CompleteAsync(tenants?.Parts.Tokens, tenant, proof, context.RequestAborted);
            if (grant is { Tenant: { } own } && own == tenant)
                await RequestTenant.AdmitAsync(context, tenants!, grant);
        }
        catch (RaftKvException e)
        {
            // The catalogue did not answer, so the token may be valid.
            await (EventStream.IsRequested(context) ? EventStream.SendRetryAsync(context, e.Message)
                : new Problem(ProblemCode.Unavailable, e.Message) { Cause = (e as UnavailableException)?.Cause }.WriteAsync(context));
            return;
        }

        if (signIn is { IsLimited: true })
        {
            context.Response.Headers.RetryAfter = "1";
            await new Problem(ProblemCode.TooManyLogins,
                $"{SignIn.TooMany}; try again in a second. Clients whose token was used lately are not affected").WriteAsync(context);
            return;
        }

        if (grant is null || !RouteRights.Allows(grant, access, tenant))
        {
            var path = await new LoggedRequest(context, signIn is null ? null : tenants).DescribePathAsync();
            await (signIn?.Expired is { } expired ? RefuseExpiredAsync(context, path, expired) : RefuseAsync(context, path, access, grant));
            return;
        }

        context.Items[GrantKey] = grant;
        var request = next(context);
        if (request.IsCompletedSuccessfully)
            return;
        using (isForDiagnosis ? null : uses.Begin(grant, context.Abort))
            await request;
    }

    /// <summary>Returns the tenant whose tokens are valid for a request; null if there is none.</summary>
    private static string? TenantOf(HttpContext context, RouteAccess access) =>
        access is RouteAccess.ReadTenant or RouteAccess.WriteTenant ? context.Request.RouteValues["name"] as string : null;

    private Task RefuseAsync(HttpContext context, string request, RouteAccess access, TokenGrant? grant)
    {
        var tenant = TenantOf(context, access);
        // A tenant's token at another tenant tells nothing about its role.
        if (grant is not null && (tenant is null || grant.AdmitsTo(tenant) || !TokenRoles.NeedsTenant(grant.Role)))
        {
            log.AddRefusal(ActionLog.AddressOf(context), request, grant.Name, $"the role of token '{grant.Name}' is not sufficient");
            context.Response.Headers.WWWAuthenticate = "Bearer realm=\"RaftKv\", error=\"insufficient_scope\"";
            return new Problem(ProblemCode.RoleNotSufficient,
                $"the token '{grant.Name}' has the role {TokenRoles.NameOf(grant.Role)}, and this request needs {Describe(access, tenant)}")
                .WriteAsync(context);
        }

        var hasToken = TokenHeader.TokenOf(context.Request) is not null;
        if (hasToken)
            log.AddRefusal(ActionLog.AddressOf(context), request, grant?.Name);
        context.Response.Headers.WWWAuthenticate = hasToken ? InvalidToken : "Bearer realm=\"RaftKv\"";
        if (tenant is not null)
        {
            var name = PrintableText.Of(tenant);
            var reason = TenantCookie.TokenOf(context) is null ? "the request needs a token of" : "the token does not belong to";
            return TokenHeader.RefuseAsync(context,
                $"{reason} tenant {name}; create one with 'raftkv tenant token {name}' and send it in the header 'Authorization: Bearer TOKEN'");
        }

        var problem = TokenHeader.Of(context.Request) is null ? "the request needs the administrator's token, which is"
            : "this is not the administrator's token, which is";
        return TokenHeader.RefuseAsync(context,
            $"{problem} {administrators.Place}; set RAFTKV_TOKEN for raftkv, or send it in the header 'Authorization: Bearer TOKEN'");
    }

    private Task RefuseExpiredAsync(HttpContext context, string request, TokenGrant expired)
    {
        log.AddRefusal(ActionLog.AddressOf(context), request, expired.Name, expired.DescribeEnd());
        context.Response.Headers.WWWAuthenticate = InvalidToken;
        return TokenHeader.RefuseAsync(context, $"{expired.DescribeEnd()}; create another one with 'raftkv token create'");
    }

    private static string Describe(RouteAccess access, string? tenant) => access switch
    {
        RouteAccess.Metrics => $"{TokenRoles.NameOf(TokenRole.Metrics)} or {TokenRoles.NameOf(TokenRole.Administrator)}",
        RouteAccess.ReadTenant => $"a token of tenant {tenant}",
        RouteAccess.WriteTenant => $"{TokenRoles.NameOf(TokenRole.ReadWrite)} or {TokenRoles.NameOf(TokenRole.Administrator)}",
        _ => TokenRoles.NameOf(TokenRole.Administrator),
    };
}
