using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Connects a service without data to a cluster.</summary>
public static class RaftKvClientServiceCollectionExtensions
{
    /// <summary>Registers what <c>AddRaftKv</c> does, but with a <see cref="RaftKvClient"/> in the place of the node.</summary>
    /// <remarks>
    /// Inject <see cref="Tenant"/> or <see cref="TenantDirectory"/>. Tenants, locks, singletons, schedules, workers, caches, rate limits and settings
    /// are added as with a node. The application starts even if no node can be reached.
    /// </remarks>
    /// <param name="services">Services of the application.</param>
    /// <param name="configure">Sets the addresses of the nodes, and the token.</param>
    /// <exception cref="ArgumentException">At the start of the application: an option is missing or not allowed.</exception>
    /// <exception cref="InvalidOperationException">At the start of the application: it has also called <c>AddRaftKv</c>.</exception>
    public static IServiceCollection AddRaftKvClient(this IServiceCollection services, Action<RaftKvClientOptions> configure)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(configure);
        services.Configure(configure);
        services.TryAddSingleton(provider =>
            new RaftKvClient(provider.GetRequiredService<IOptions<RaftKvClientOptions>>().Value, provider.GetService<ILoggerFactory>()));
        services.AddHostedService(static provider => new ClientStart(provider));
        services.TryAddSingleton(provider => provider.WithRecords().GetRequiredService<RaftKvClient>().Tenant);
        services.TryAddSingleton(provider => provider.WithRecords().GetRequiredService<RaftKvClient>().Tenants);
        return services.AddTenantServices();
    }

    /// <summary>Like <see cref="AddRaftKvClient(IServiceCollection, Action{RaftKvClientOptions})"/>, with a section of the configuration.</summary>
    /// <param name="services">Services of the application.</param>
    /// <param name="configuration">Its keys are the properties of <see cref="RaftKvClientOptions"/>. The timeout has a unit: <c>"5s"</c>.</param>
    /// <exception cref="ArgumentException">At the start of the application: a key is unknown, or a value is missing or not allowed.</exception>
    public static IServiceCollection AddRaftKvClient(this IServiceCollection services, IConfiguration configuration)
    {
        ArgumentNullException.ThrowIfNull(configuration);
        return services.AddRaftKvClient(options => ConfiguredOptions.Apply(configuration, options));
    }

    /// <summary>Creates the client at the start, so that a wrong option is reported then.</summary>
    private sealed class ClientStart : IHostedService
    {
        public ClientStart(IServiceProvider services)
        {
            if (services.GetService<RaftKvNode>() is not null)
                throw new InvalidOperationException("Call AddRaftKv or AddRaftKvClient, not both. For a second cluster, use new RaftKvClient.");
            services.GetRequiredService<RaftKvClient>();
        }

        public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
