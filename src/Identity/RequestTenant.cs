using System.Security.Claims;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features.Authentication;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Identity;

/// <summary>Asks the resolver for the tenant of a request during its authentication. A scope keeps the first tenant that it gets.</summary>
/// <remarks>Invariant: an expired or revoked login never decides the tenant of its request (<c>IdentityTenantTests</c>).</remarks>
internal static class RequestTenant
{
    /// <summary>Returns the name of a scope's tenant; null if the resolver names none.</summary>
    public static string? Find(IServiceProvider services)
    {
        try
        {
            return services.GetRequiredService<CurrentTenant>().Name;
        }
        catch (UnknownTenantException)
        {
            return null;
        }
    }

    /// <summary>True if the request has this tenant, or has none and would get it with this user. The user does not change the request.</summary>
    public static bool WouldBe(HttpContext http, string tenant, ClaimsPrincipal user)
    {
        if (Find(http.RequestServices) is { } current)
            return current == tenant;
        using var scope = http.RequestServices.CreateScope();
        return FindAs(http, user, scope.ServiceProvider) == tenant;
    }

    /// <summary>Like <see cref="WouldBe"/>, for a valid login. If it returns true, the request keeps the tenant until its end.</summary>
    public static bool TryEnter(HttpContext http, string tenant, ClaimsPrincipal user) =>
        WouldBe(http, tenant, user) && FindAs(http, user, http.RequestServices) == tenant;

    private static string? FindAs(HttpContext http, ClaimsPrincipal user, IServiceProvider services)
    {
        // Setting HttpContext.User would discard the result of an earlier authentication.
        var own = http.Features.Get<IHttpAuthenticationFeature>();
        http.Features.Set<IHttpAuthenticationFeature>(new HttpAuthenticationFeature { User = user });
        try
        {
            return Find(services);
        }
        finally
        {
            http.Features.Set(own);
        }
    }
}
