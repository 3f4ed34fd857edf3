using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using RaftKv.Hosting;

namespace RaftKv.Testing;

/// <summary>Connects a service under test with a <see cref="TestCluster"/>.</summary>
public static class TestServiceCollectionExtensions
{
    /// <summary>
    /// Gives the application a node of a test cluster. If the application has called <c>AddRaftKv</c>, the test's node takes the place of
    /// its own one, which does not start.
    /// </summary>
    /// <remarks>
    /// Everything else that <c>AddRaftKv</c> and <c>AddTenant</c> register stays: tenants, locks, caches. The application does not stop the
    /// node: several hosts can use one node after the other, or each host a node of its own.
    /// </remarks>
    /// <param name="services">Services of the application, after its own registrations.</param>
    /// <param name="node">A node of the test cluster.</param>
    public static IServiceCollection AddRaftKv(this IServiceCollection services, TestNode node)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(node);
        services.AddRaftKv(static _ => { }).AddHostedService<TypeWarningService>();
        foreach (var starting in services.Where(s => !s.IsKeyedService && s.ImplementationType == typeof(RaftKvHostedService)).ToList())
            services.Remove(starting);
        // The container disposes no instance that it has not created.
        return services.Replace(ServiceDescriptor.Singleton(node.Node));
    }

    /// <summary>Like <c>AddRaftKvClient</c>, with a client of <see cref="TestCluster"/>. It replaces the application's own client.</summary>
    /// <param name="services">Services of the application.</param>
    /// <param name="client">The client, which outlives the application.</param>
    public static IServiceCollection AddRaftKvClient(this IServiceCollection services, RaftKvClient client)
    {
        ArgumentNullException.ThrowIfNull(client);
        return services.AddRaftKvClient(static _ => { }).AddHostedService<TypeWarningService>().Replace(ServiceDescriptor.Singleton(client));
    }
}
