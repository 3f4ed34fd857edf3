using Microsoft.Extensions.DependencyInjection;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Lets code outside of a request work for one customer.</summary>
public static class RaftKvServiceProviderExtensions
{
    /// <summary>Creates a scope whose <see cref="CurrentTenant"/> has this name, whatever the resolver says. Dispose it after the work.</summary>
    /// <remarks>The call does not wait, and creates no tenant. If no tenant has the name, the operations end with an exception.</remarks>
    /// <param name="services">Services of the application, or of any scope.</param>
    /// <param name="name">Name of the tenant.</param>
    /// <exception cref="UnknownTenantException">The name is not allowed, or is <c>default</c>.</exception>
    /// <exception cref="InvalidOperationException"><c>AddTenantResolver</c> was not called.</exception>
    public static AsyncServiceScope CreateTenantScope(this IServiceProvider services, string name)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(name);
        return TenantScope.Create(services, TenantScope.Open(services, name, "the caller"));
    }
}
