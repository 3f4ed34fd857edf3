using System.Security.Claims;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Authorization.Policy;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine;

namespace RaftKv.AspNetCore.Mapping;

/// <summary>The access that an application has chosen for <c>MapRaftKv</c>, read from the metadata of its endpoint. Immutable.</summary>
/// <remarks>
/// Invariant: neither a fallback policy nor <c>AllowAnonymous</c> of a surrounding group admits a request. Both are written for the
/// application's customers (MappedAccessTests).
/// </remarks>
internal sealed class AccessRule
{
    /// <summary>Metadata that separates the conventions of surrounding groups from those of <c>MapRaftKv</c> itself.</summary>
    public static readonly object OwnMetadataStart = new();

    private const int MaxNameLength = 100;

    private readonly Endpoint _endpoint;

    public AccessRule(Endpoint endpoint)
    {
        _endpoint = endpoint;
        IsOpen = endpoint.Metadata.SkipWhile(item => item != OwnMetadataStart).Any(item => item is IAllowAnonymous and not TokenMetadata);
        HasPolicy = !IsOpen && endpoint.Metadata.Any(item => item is IAuthorizeData or AuthorizationPolicy);
        Administrators = IsOpen ? null : endpoint.Metadata.GetMetadata<TokenMetadata>()?.Administrators;
    }

    /// <summary>True if every client is an administrator.</summary>
    public bool IsOpen { get; }

    /// <summary>True if users who meet a policy of the application are administrators.</summary>
    public bool HasPolicy { get; }

    /// <summary>The administrator's token; null if tokens admit no request.</summary>
    public AdministratorToken? Administrators { get; }

    /// <summary>Passes a request on if it is admitted, or if <see cref="AccessGuard"/> has to check its token.</summary>
    public Task RunAsync(HttpContext context, RequestDelegate next)
    {
        // The application's middleware has checked the policy, unless the endpoint allows anonymous requests.
        if (HasPolicy)
            return _endpoint.Metadata.GetMetadata<IAllowAnonymous>() is null ? AdmitUserAsync(context, next) : CheckPolicyAsync(context, next);
        return IsOpen || Administrators is not null ? next(context) : new Problem(ProblemCode.RoleNotSufficient,
            "MapRaftKv has no access rule, so it refuses all requests; add RequireAuthorization(POLICY), AllowTokens(TOKEN) or both to the call, "
                + "or AllowAnonymous() for development").WriteAsync(context);
    }

    /// <summary>Does the work of <see cref="AuthorizationMiddleware"/>, except that a token gets its turn before a refusal.</summary>
    private async Task CheckPolicyAsync(HttpContext context, RequestDelegate next)
    {
        var services = context.RequestServices;
        // Handlers of the application may admit every request to an anonymous endpoint.
        var metadata = new EndpointMetadataCollection(_endpoint.Metadata.Where(item => item is not IAllowAnonymous));
        var route = (RouteEndpoint)_endpoint;
        context.SetEndpoint(new RouteEndpoint(route.RequestDelegate!, route.RoutePattern, route.Order, metadata, route.DisplayName));
        var combined = await AuthorizationPolicy.CombineAsync(services.GetRequiredService<IAuthorizationPolicyProvider>(),
            metadata.GetOrderedMetadata<IAuthorizeData>(), metadata.GetOrderedMetadata<AuthorizationPolicy>());
        var policy = new AuthorizationPolicyBuilder(combined!)
            .AddRequirements([.. metadata.GetOrderedMetadata<IAuthorizationRequirementData>().SelectMany(data => data.GetRequirements())]).Build();
        var evaluator = services.GetRequiredService<IPolicyEvaluator>();
        var result = await evaluator.AuthorizeAsync(policy, await evaluator.AuthenticateAsync(policy, context), context, resource: context);
        if (!result.Succeeded && Administrators is not null && TenantCookie.TokenOf(context) is not null)
        {
            await next(context);
            return;
        }

        await services.GetRequiredService<IAuthorizationMiddlewareResultHandler>()
            .HandleAsync(admitted => AdmitUserAsync(admitted, next), context, policy, result);
    }

    private static Task AdmitUserAsync(HttpContext context, RequestDelegate next)
    {
        var user = context.User;
        var name = user.Identity?.Name ?? user.FindFirstValue(ClaimTypes.NameIdentifier) ?? user.FindFirstValue("sub") ?? "user";
        AccessGuard.AdmitUser(context, PrintableText.Of(string.Concat(name.EnumerateRunes().Take(MaxNameLength))));
        return next(context);
    }

    /// <summary>Metadata of <c>AllowTokens</c>. It lets requests pass the application's middleware, which does not know the tokens.</summary>
    internal sealed record TokenMetadata(AdministratorToken Administrators) : IAllowAnonymous;
}
