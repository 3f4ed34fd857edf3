using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Finds the <see cref="CurrentTenant"/> of a scope: the one that its creator has given, or else the resolver's.</summary>
/// <remarks>Invariant: a resolver never leads to the default tenant, and no singleton gets a customer's (<c>TenantResolverTests</c>).</remarks>
internal sealed class TenantScope
{
    private CurrentTenant? _given;

    public static void Register(IServiceCollection services, Func<IServiceProvider, string?>? resolve)
    {
        services.TryAddScoped(static _ => new TenantScope());
        services.TryAddScoped(static scope => scope.GetRequiredService<TenantScope>()._given ?? Resolve(scope));
        if (resolve is not null)
            services.AddSingleton(root => new Resolver(root, resolve));
    }

    public static bool HasResolver(IServiceProvider services) => services.GetService<Resolver>() is not null;

    public static AsyncServiceScope Create(IServiceProvider services, CurrentTenant tenant)
    {
        var scope = services.CreateAsyncScope();
        if (scope.ServiceProvider.GetService<TenantScope>() is not { } created)
        {
            scope.Dispose();
            throw new InvalidOperationException("A scope for a tenant needs the service CurrentTenant: call AddTenantResolver.");
        }

        created._given = tenant;
        return scope;
    }

    /// <summary>Opens a customer's tenant. The name can come from a stranger, so the messages do not quote it.</summary>
    /// <param name="services">Services of the application.</param>
    /// <param name="name">Name of the tenant.</param>
    /// <param name="source">Who has given the name, for the messages.</param>
    public static CurrentTenant Open(IServiceProvider services, string? name, string source) => name switch
    {
        null or "" => throw UnknownTenantException.OfScope($"{source} has named none"),
        TenantRecord.Default => throw UnknownTenantException.OfScope($"{source} has named the default tenant, which is no customer's"),
        _ when TenantDirectory.IsName(name) => new() { Name = name, Tenant = Pin(services, name) },
        _ => throw UnknownTenantException.OfScope($"{source}'s name of the tenant is not 1 to 64 characters of A-Z a-z 0-9 _ . -"),
    };

    private static CurrentTenant Resolve(IServiceProvider scope)
    {
        var resolver = scope.GetService<Resolver>()
            ?? throw new InvalidOperationException("Outside of a worker, CurrentTenant needs a resolver: call AddTenantResolver.");
        // The container checks this only during development.
        if (ReferenceEquals(scope, resolver.Root))
            throw new InvalidOperationException("CurrentTenant needs a scope. A singleton would keep the first customer's tenant for all others.");
        return Open(scope, resolver.FindName(scope), "the resolver");
    }

    private static Tenant Pin(IServiceProvider scope, string name)
    {
        var client = scope.GetRequiredService<TenantDirectory>().Open(name).Client;
        // Nodes limit the look-ups of a client that has logged in as a tenant. Its token opens no later tenant anyway.
        return new(scope.GetService<RaftKvClient>()?.Tenant.Client.Name == name ? client.Pin() : client.PinNow());
    }

    private sealed record Resolver(IServiceProvider Root, Func<IServiceProvider, string?> FindName);
}
