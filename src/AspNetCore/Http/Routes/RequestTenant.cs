using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>The tenant of a request. It stays the same while the request sends its body, waits, or streams its response.</summary>
/// <remarks>Invariant: a request with a tenant's token reaches only the tenant that has admitted it (<c>NamesakeApiTests</c>).</remarks>
internal static class RequestTenant
{
    private static readonly object Key = new();

    /// <summary>Pins a request to the tenant of its token.</summary>
    /// <exception cref="UnavailableException">The catalogue did not answer.</exception>
    public static async ValueTask AdmitAsync(HttpContext context, TenantDirectory tenants, TokenGrant grant)
    {
        var client = await tenants.Open(grant.Tenant!).Client.PinAsync(grant.TenantId, context.RequestAborted);
        context.Items[Key] = new Tenant(grant.Role == TokenRole.ReadOnly ? client.ForReader() : client);
    }

    /// <summary>Returns the tenant that the route names. Without a tenant's token, it is the one that answers first.</summary>
    public static Tenant Open(this TenantDirectory tenants, HttpContext context, string name) =>
        (Tenant)(context.Items[Key] ??= tenants.Open(name).Pin());

    /// <summary>Reads a page of a tenant's listing. A later page waits for the quota, at most for the node's timeout.</summary>
    public static Task<T> ReadPageAsync<T>(this TenantDirectory tenants, HttpContext context, string name, Func<Tenant, Task<T>> read)
    {
        var tenant = tenants.Open(context, name);
        var isLater = context.Request.Query.ContainsKey("after") || context.Request.Query.ContainsKey("continuation");
        return tenant.Client.SendPageAsync(isLater, () => new ValueTask<T>(read(tenant)), tenant.Client.Timeout, context.RequestAborted).AsTask();
    }
}
