using System.Runtime.ExceptionServices;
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
    private CurrentTenant? _current;
    private ExceptionDispatchInfo? _failure;

    /// <summary>Name of the tenant that the scope has; null until it is given or first asked for.</summary>
    public string? InUse => _current?.Name;

    /// <summary>The valid login of the scope's request, if any. The scope then gets that tenant or none.</summary>
    public TenantLogin? Login { get; set; }

    public static void Register(IServiceCollection services, Func<IServiceProvider, string?>? resolve)
    {
        services.TryAddScoped(static _ => new TenantScope());
        services.TryAddScoped(static scope => scope.GetRequiredService<TenantScope>().Resolve(scope));
        if (resolve is not null)
            services.AddSingleton(root => new Resolver(root, resolve));
    }

    public static bool HasResolver(IServiceProvider services) => services.GetService<Resolver>() is not null;

    /// <summary>Returns the customer that the resolver names now, or null. It runs in a separate scope, so it decides nothing.</summary>
    public static string? Probe(IServiceProvider services)
    {
        using var scope = services.CreateScope();
        try
        {
            var name = ResolverOf(services).FindName(scope.ServiceProvider);
            return name is not (null or "" or TenantRecord.Default) && TenantDirectory.IsName(name) ? name : null;
        }
        catch (UnknownTenantException)
        {
            return null;
        }
    }

    public static AsyncServiceScope Create(IServiceProvider services, CurrentTenant tenant)
    {
        var scope = services.CreateAsyncScope();
        if (scope.ServiceProvider.GetService<TenantScope>() is not { } created)
        {
            scope.Dispose();
            throw new InvalidOperationException("A scope for a tenant needs the service CurrentTenant: call AddTenantResolver.");
        }

        created._current = tenant;
        return scope;
    }

    /// <summary>Creates a scope in which a request for the tenant gets the exception of an earlier one, and does not ask the resolver.</summary>
    public static IServiceScope CreateFailed(IServiceProvider services, ExceptionDispatchInfo failure)
    {
        var scope = services.CreateScope();
        scope.ServiceProvider.GetRequiredService<TenantScope>()._failure = failure;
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

    private static Resolver ResolverOf(IServiceProvider services) => services.GetService<Resolver>()
        ?? throw new InvalidOperationException("Outside of a worker, CurrentTenant needs a resolver: call AddTenantResolver.");

    private CurrentTenant Resolve(IServiceProvider scope)
    {
        if (_current is not null)
            return _current;
        _failure?.Throw();
        var resolver = ResolverOf(scope);
        // The container checks this only during development.
        if (ReferenceEquals(scope, resolver.Root))
            throw new InvalidOperationException("CurrentTenant needs a scope. A singleton would keep the first customer's tenant for all others.");
        var name = resolver.FindName(scope);
        if (string.IsNullOrEmpty(name))
            name = Login?.IsPending() == true ? Login.Tenant : null;
        else if (Login is not null && name != Login.Tenant)
            throw UnknownTenantException.OfScope("the resolver has named another tenant than that of the request's login");
        return _current = Open(scope, name, "the resolver");
    }

    private static Tenant Pin(IServiceProvider scope, string name)
    {
        var client = scope.GetRequiredService<TenantDirectory>().Open(name).Client;
        // Nodes limit the look-ups of a client that has logged in as a tenant. Its token opens no later tenant anyway.
        return new(scope.GetService<RaftKvClient>()?.Tenant.Client.Name == name ? client.Pin() : client.PinNow());
    }

    private sealed record Resolver(IServiceProvider Root, Func<IServiceProvider, string?> FindName);
}

/// <summary>A valid login of a request.</summary>
/// <param name="Tenant">Name of the tenant that has issued it.</param>
/// <param name="IsPending">True while the request has no user. The login then stands in for a resolver that names no tenant.</param>
internal sealed record TenantLogin(string Tenant, Func<bool> IsPending);
