using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Services for an application with a tenant for each customer. The calls can come before or after <c>AddRaftKv</c>.</summary>
public static class RaftKvTenantServiceCollectionExtensions
{
    /// <summary>Adds the scoped service <see cref="CurrentTenant"/>. An injected <see cref="Tenant"/> stays the default tenant.</summary>
    /// <remarks>
    /// The injection does not wait, and creates no tenant. It throws an <see cref="UnknownTenantException"/> if the name is null, not allowed
    /// or <c>default</c>. If no tenant has the name, the operations end with that exception.
    /// </remarks>
    /// <param name="services">Services of the application.</param>
    /// <param name="resolve">Gets the services of a scope, and returns the name of its tenant. It decides whose data a request reaches, so take
    /// the name from the authenticated user. A later call of this method replaces it.</param>
    public static IServiceCollection AddTenantResolver(this IServiceCollection services, Func<IServiceProvider, string?> resolve)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(resolve);
        TenantScope.Register(services, resolve);
        return services;
    }

    /// <summary>Adds a hosted service that handles the texts of a queue in all present and future tenants.</summary>
    /// <remarks>It calls <c>ProcessAsync</c> of <see cref="TenantDirectory"/>.</remarks>
    /// <param name="services">Services of the application.</param>
    /// <param name="queue">Name of the queue in each tenant.</param>
    /// <param name="handler">Handles a message with the services of a new scope. Its <see cref="CurrentTenant"/> is that of the message.</param>
    /// <param name="options">Limits of the workers, and the tenants that they leave out.</param>
    /// <exception cref="ArgumentException">At the start of the application: the name is not allowed.</exception>
    public static IServiceCollection AddRaftKvWorkers(
        this IServiceCollection services,
        string queue,
        Func<QueueMessage<string>, IServiceProvider, CancellationToken, Task> handler,
        WorkerPoolOptions? options = null) =>
        services.AddRaftKvWorkers(queue, TextValueSerializer.Instance, handler, options);

    /// <summary>Adds workers for the JSON messages of a queue in all tenants. See the overload for texts.</summary>
    public static IServiceCollection AddRaftKvWorkers<T>(
        this IServiceCollection services,
        string queue,
        JsonTypeInfo<T> type,
        Func<QueueMessage<T>, IServiceProvider, CancellationToken, Task> handler,
        WorkerPoolOptions? options = null)
    {
        ArgumentNullException.ThrowIfNull(type);
        return AddPool(services, queue, tenants => tenants.Context.SerializerOf(type), handler, options);
    }

    /// <summary>Adds workers for a queue in all tenants, with a serializer of the application. See the overload for texts.</summary>
    public static IServiceCollection AddRaftKvWorkers<T>(
        this IServiceCollection services,
        string queue,
        IValueSerializer<T> serializer,
        Func<QueueMessage<T>, IServiceProvider, CancellationToken, Task> handler,
        WorkerPoolOptions? options = null)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        return AddPool(services, queue, _ => serializer, handler, options);
    }

    private static IServiceCollection AddPool<T>(
        IServiceCollection services,
        string queue,
        Func<TenantDirectory, IValueSerializer<T>> getSerializer,
        Func<QueueMessage<T>, IServiceProvider, CancellationToken, Task> handler,
        WorkerPoolOptions? options)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(queue);
        ArgumentNullException.ThrowIfNull(handler);
        TenantScope.Register(services, resolve: null);
        GracefulStop.AddTo(services);
        return services.AddSingleton<IHostedService>(provider =>
        {
            var tenants = provider.GetRequiredService<TenantDirectory>();
            var serializer = getSerializer(tenants);
            var sample = tenants.Open(TenantRecord.Default).Queue(queue, serializer).Stored;
            return new PoolService(stop => tenants.ProcessAsync(queue, serializer, HandleAsync, options, stop), sample.Node.Stopping);

            async Task HandleAsync(QueueMessage<T> message, CurrentTenant tenant, CancellationToken stop)
            {
                var scope = TenantScope.Create(provider, tenant);
                await using (scope.ConfigureAwait(false))
                    await handler(message, scope.ServiceProvider, stop).ConfigureAwait(false);
            }
        });
    }

    private sealed class PoolService(Func<CancellationToken, Task> run, CancellationToken nodeStopping) : BackgroundService
    {
        protected override async Task ExecuteAsync(CancellationToken stoppingToken)
        {
            try
            {
                if (!BuildHost.IsRunning)
                    await run(stoppingToken).ConfigureAwait(false);
            }
            catch (UnavailableException) when (nodeStopping.IsCancellationRequested)
            {
                // The node's own service decides whether the application stops.
            }
        }
    }
}
