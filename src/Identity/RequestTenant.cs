using System.Security.Claims;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features.Authentication;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Hosting;

namespace RaftKv.Identity;

/// <summary>Compares logins with the tenant of their request. It decides no tenant, because a later scheme can change the user.</summary>
/// <remarks>Invariant: an expired or revoked login has no effect on the tenant of its request (<c>IdentityTenantTests</c>).</remarks>
internal static class RequestTenant
{
    /// <summary>True if the request's services have a tenant already.</summary>
    public static bool IsDecided(HttpContext http) => ScopeOf(http)?.InUse is not null;

    /// <summary>Returns the tenant that a request has or would get now; null for none.</summary>
    public static string? Find(HttpContext http) => ScopeOf(http)?.InUse ?? ScopeOf(http)?.Login?.Tenant ?? TenantScope.Probe(http.RequestServices);

    /// <summary>True if the request names this tenant, with or without this user, and never another.</summary>
    public static bool WouldBe(HttpContext http, string tenant, ClaimsPrincipal user)
    {
        var known = Find(http);
        return (known ?? tenant) == tenant && (ProbeAs(http, user) ?? known) == tenant;
    }

    /// <summary>Like <see cref="WouldBe"/>, for a valid login. If it returns true, the request can get no other tenant.</summary>
    public static bool TryAdmit(HttpContext http, string tenant, ClaimsPrincipal user)
    {
        if (!WouldBe(http, tenant, user) || ScopeOf(http) is not { } scope)
            return false;
        scope.Login = new(tenant, () => !http.User.Identities.Any(identity => identity.IsAuthenticated));
        return true;
    }

    /// <summary>True if, with the request's present user, the resolver contradicts the tenant in use or that of a valid login.</summary>
    public static bool HasConflict(HttpContext http) => ScopeOf(http) switch
    {
        { InUse: { } used } => TenantScope.Probe(http.RequestServices) != used,
        { Login.Tenant: var admitted } => TenantScope.Probe(http.RequestServices) is { } named && named != admitted,
        _ => false,
    };

    private static TenantScope? ScopeOf(HttpContext http) => http.RequestServices.GetService<TenantScope>();

    private static string? ProbeAs(HttpContext http, ClaimsPrincipal user)
    {
        // Setting HttpContext.User would discard the result of an earlier authentication.
        var own = http.Features.Get<IHttpAuthenticationFeature>();
        http.Features.Set<IHttpAuthenticationFeature>(new HttpAuthenticationFeature { User = user });
        try
        {
            return TenantScope.Probe(http.RequestServices);
        }
        finally
        {
            http.Features.Set(own);
        }
    }
}
