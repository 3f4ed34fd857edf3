using Medallion.Threading;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Locks.Medallion;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Embeds RaftKv in a service.</summary>
public static class RaftKvServiceCollectionExtensions
{
    /// <summary>
    /// Runs a single node in this process, with its data in <c>./raftkv-data</c>. Its log says how others can join it.
    /// </summary>
    /// <param name="services">Services of the application.</param>
    public static IServiceCollection AddRaftKv(this IServiceCollection services) => services.AddRaftKv(static _ => { });

    /// <summary>
    /// Runs a node in this process. The node starts before all hosted services of the application, and stops after them,
    /// in any order of registration.
    /// </summary>
    /// <remarks>
    /// Inject <see cref="Tenant"/> to read and write keys, and <see cref="RaftKvNode"/> for the node. Both can be used at
    /// once: operations wait for the start of the node within their timeout. The host starts it in <c>Run</c>, so await none before that.
    /// <para>The default tenant also provides <see cref="IDistributedLockProvider"/>,
    /// <see cref="IDistributedReaderWriterLockProvider"/> and <see cref="IDistributedSemaphoreProvider"/>, unless the
    /// application has registered others.</para>
    /// </remarks>
    /// <param name="services">Services of the application.</param>
    /// <param name="configure">Sets the options. The defaults are those of a single node.</param>
    /// <exception cref="ArgumentException">At the start of the application: an option is not allowed.</exception>
    public static IServiceCollection AddRaftKv(this IServiceCollection services, Action<RaftKvOptions> configure)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(configure);
        services.Configure(configure);
        services.TryAddSingleton(provider => CreateNode(provider.GetRequiredService<IOptions<RaftKvOptions>>()));
        services.AddHostedService<RaftKvHostedService>();
        InitialRestoreService.AddTo(services);
        services.TryAddSingleton(provider => provider.WithRecords().GetRequiredService<RaftKvNode>().DefaultTenant);
        services.TryAddSingleton(provider => provider.WithRecords().GetRequiredService<RaftKvNode>().Tenants);
        return services.AddTenantServices();
    }

    /// <summary>A build gets an empty node in memory. Without a node, a hosted service that reads at its start would fail the build.</summary>
    private static RaftKvNode CreateNode(IOptions<RaftKvOptions> options) => BuildHost.IsRunning
        ? new(new RaftKvOptions { Groups = 1, Shards = 1, Commands = options.Value.Commands }, files: new MemoryDisk())
        : RaftKvNode.ForHost(options);

    /// <summary>Adds the services that a node and a client have in common.</summary>
    internal static IServiceCollection AddTenantServices(this IServiceCollection services)
    {
        SettingsService.AddTo(services);
        GracefulStop.AddTo(services);
        services.TryAddSingleton(provider => new RaftKvSynchronizationProvider(provider.GetRequiredService<Tenant>()));
        services.TryAddSingleton<IDistributedLockProvider>(provider => provider.GetRequiredService<RaftKvSynchronizationProvider>());
        services.TryAddSingleton<IDistributedReaderWriterLockProvider>(provider => provider.GetRequiredService<RaftKvSynchronizationProvider>());
        services.TryAddSingleton<IDistributedSemaphoreProvider>(provider => provider.GetRequiredService<RaftKvSynchronizationProvider>());
        return services;
    }

    /// <summary>
    /// Runs a node in this process, with the options in a section of the configuration:
    /// <c>AddRaftKv(builder.Configuration.GetSection("RaftKv"))</c>.
    /// </summary>
    /// <remarks>
    /// The keys are the names of the properties of <see cref="RaftKvOptions"/>. Times and sizes have a unit: <c>"5s"</c>,
    /// <c>"64MiB"</c>. <see cref="RaftKvOptions.Members"/> is an object with the address of each node. The section is
    /// read once, at the start of the application. See <see cref="AddRaftKv(IServiceCollection, Action{RaftKvOptions})"/>.
    /// </remarks>
    /// <param name="services">Services of the application.</param>
    /// <param name="configuration">The section.</param>
    /// <exception cref="ArgumentException">At the start of the application: the section is missing, a key is unknown, or a
    /// value is not allowed. The message names the key and the allowed values.</exception>
    public static IServiceCollection AddRaftKv(this IServiceCollection services, IConfiguration configuration)
    {
        ArgumentNullException.ThrowIfNull(configuration);
        // The node of a build uses none of these settings, and they often exist only in the deployment.
        return BuildHost.IsRunning ? services.AddRaftKv() : services.AddRaftKv(options => ConfiguredOptions.Apply(configuration, options));
    }

    /// <summary>
    /// Adds a tenant as a keyed service: <c>[FromKeyedServices("orders")] Tenant orders</c>. The first use creates the
    /// tenant if it does not exist.
    /// </summary>
    /// <param name="services">Services of the application, after <c>AddRaftKv</c>.</param>
    /// <param name="name">Name of the tenant: 1 to 64 characters of A-Z a-z 0-9 _ . -, but not <c>default</c>. Inject
    /// <see cref="Tenant"/> without a key for the default tenant.</param>
    /// <param name="settings">Quotas and partitions of a new tenant. An existing tenant keeps its settings.</param>
    /// <exception cref="ArgumentException">The name is not allowed.</exception>
    public static IServiceCollection AddTenant(this IServiceCollection services, string name, TenantSettings? settings = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        TenantRules.CheckNotDefault(name);
        return services.AddKeyedSingleton(name, (provider, _) => provider.GetRequiredService<TenantDirectory>().OpenOrCreate(name, settings));
    }
}
