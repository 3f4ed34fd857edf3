using RaftKv.Consensus.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>The least rights that a route needs.</summary>
internal enum RouteAccess
{
    /// <summary>No token.</summary>
    None,

    /// <summary>Any valid token.</summary>
    AnyToken,

    /// <summary>A token for metrics, or an administrator's.</summary>
    Metrics,

    /// <summary>A token of the tenant in the path.</summary>
    ReadTenant,

    /// <summary>A token of the tenant in the path that can write.</summary>
    WriteTenant,

    /// <summary>An administrator's token.</summary>
    Administrator,
}

/// <summary>
/// Metadata of a route for <see cref="AccessGuard"/>. Routes without it need an administrator's token.
/// Invariant: a tenant's token that can only read opens no route that changes data (RoleTests).
/// </summary>
internal sealed record RouteRights(RouteAccess Access)
{
    /// <summary>True for a route that shows no keys and explains an outage. This node's replica of the catalogue then decides on a token.</summary>
    public bool IsForDiagnosis { get; init; }

    /// <summary>True for the paths that load balancers and supervisors use without a token.</summary>
    public static bool IsPublic(PathString path) => path == "/healthz" || path == "/readyz" || path == "/servingz";

    /// <summary>Returns the least rights that a request needs. On the routes of a tenant, they depend on the method.</summary>
    public static RouteAccess Of(Endpoint? endpoint, string method) => endpoint?.Metadata.GetMetadata<RouteRights>() switch
    {
        null => RouteAccess.Administrator,
        { Access: RouteAccess.WriteTenant } when HttpMethods.IsGet(method) || HttpMethods.IsHead(method) => RouteAccess.ReadTenant,
        var rights => rights.Access,
    };

    /// <summary>True if a token with these rights opens a route.</summary>
    /// <param name="tenant">Tenant in the path; null if there is none.</param>
    public static bool Allows(TokenGrant grant, RouteAccess access, string? tenant) => grant.IsAdministrator || access switch
    {
        RouteAccess.None or RouteAccess.AnyToken => true,
        RouteAccess.Metrics => grant.Role == TokenRole.Metrics,
        RouteAccess.ReadTenant => tenant is not null && grant.AdmitsTo(tenant),
        RouteAccess.WriteTenant => tenant is not null && grant.AdmitsTo(tenant) && grant.Role == TokenRole.ReadWrite,
        _ => false,
    };
}
