using System.Security.Claims;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Identity;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Identity;

/// <summary>Fails each policy of an endpoint unless the request's final user belongs to the request's tenant.</summary>
/// <remarks>Invariant: a tenant that was decided before the last scheme ran serves no user of another (<c>IdentityTenantTests</c>).</remarks>
internal sealed class TenantAuthorization<TUser>(IHttpContextAccessor requests, IOptions<IdentityOptions> identity)
    : IAuthorizationHandler, ILoginCheck
    where TUser : RaftKvUser
{
    public async Task HandleAsync(AuthorizationHandlerContext context)
    {
        var http = context.Resource switch
        {
            HttpContext request => request,
            ActionContext action => action.HttpContext,
            Endpoint => requests.HttpContext,
            _ => null,
        };
        var origins = TenantStamps.FindOrigins(context.User, identity.Value).ToList();
        // A policy with several schemes merges their roles.
        if (origins.Count > 1)
            context.Fail(new(this, "The user has the logins of two tenants."));
        if (http is null)
            return;
        if (RequestTenant.HasConflict(http))
        {
            context.Fail(new(this, "With this user, the resolver does not name the tenant of the request."));
        }
        else if (origins is [var origin] && TenantScope.Probe(http.RequestServices) == origin
            && !await HasUserAsync(http.RequestServices, origin, context.User, http.RequestAborted))
        {
            context.Fail(new(this, "The tenant does not have the user of the login."));
            var scheme = http.Features.Get<IAuthenticateResultFeature>()?.AuthenticateResult?.Ticket?.AuthenticationScheme;
            if (scheme == IdentityConstants.ApplicationScheme && !http.Response.HasStarted)
                await http.SignOutAsync(scheme);
        }
    }

    /// <remarks>A ticket has only the name of its tenant. After a drop or a restore, that can be the name of another customer.</remarks>
    public async Task<bool> HasUserAsync(IServiceProvider scope, string tenant, ClaimsPrincipal login, CancellationToken cancellationToken)
    {
        if (TenantStamps.FindOrigins(login, identity.Value).Any(origin => origin != tenant))
            return false;
        var (claims, users) = (identity.Value.ClaimsIdentity, scope.GetRequiredService<IUserStore<TUser>>());
        try
        {
            foreach (var own in login.Identities.Where(each => TenantStamps.FindOrigins(new(each), identity.Value).Any()))
            {
                var user = own.FindFirst(claims.UserIdClaimType) is { } id ? await users.FindByIdAsync(id.Value, cancellationToken) : null;
                if (user is null || !TenantStamps.AreOfOneUser(user.SecurityStamp, own.FindFirst(claims.SecurityStampClaimType)?.Value))
                    return false;
            }

            return true;
        }
        catch (UnknownTenantException)
        {
            return false;
        }
    }
}
