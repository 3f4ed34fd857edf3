using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Feeds other systems with the changes of records. The calls can come before or after <c>AddRaftKv</c> or <c>AddRaftKvClient</c>.</summary>
public static class RaftKvSubscriptionServiceCollectionExtensions
{
    /// <summary>Adds a hosted service that delivers the changes of a record set in all present and future tenants.</summary>
    /// <remarks>It calls <c>SubscribeAsync</c> of <see cref="TenantDirectory"/>.</remarks>
    /// <param name="services">Services of the application.</param>
    /// <param name="name">Name of the subscription, 1 to 64 characters of A-Z a-z 0-9 _ . and -. A set has up to 16.</param>
    /// <param name="prefix">Prefix of the records.</param>
    /// <param name="type">Type of the records, from a <c>JsonSerializerContext</c>.</param>
    /// <param name="handler">Stores a batch with the services of a new scope. Its <see cref="CurrentTenant"/> is that of the batch.</param>
    /// <param name="options">Limits of the delivery, and the tenants that it leaves out.</param>
    /// <exception cref="ArgumentException">The name or the prefix is not allowed, or the set has a subscription with this name.</exception>
    public static IServiceCollection AddRaftKvSubscription<T>(
        this IServiceCollection services,
        string name,
        string prefix,
        JsonTypeInfo<T> type,
        Func<RecordBatch<T>, IServiceProvider, CancellationToken, Task> handler,
        SubscriptionOptions? options = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentNullException.ThrowIfNull(type);
        ArgumentNullException.ThrowIfNull(handler);
        StoredSubscriptions.CheckName(name);
        var added = new Added(name, new RecordKeys(prefix).Prefix);
        // Two handlers of one subscription would each get a part of the changes.
        if (services.Any(service => service.ServiceType == typeof(Added) && added.Equals(service.ImplementationInstance)))
            throw new ArgumentException($"The records '{prefix}' have two subscriptions with the name {name}.", nameof(name));
        TenantScope.Register(services, resolve: null);
        return services.AddSingleton(added).AddSingleton<IHostedService>(provider =>
        {
            var tenants = provider.GetRequiredService<TenantDirectory>();
            return new SubscriberService(stop => tenants.SubscribeAsync(name, prefix, type, HandleAsync, options, stop));

            async Task HandleAsync(RecordBatch<T> batch, CurrentTenant tenant, CancellationToken stop)
            {
                var scope = TenantScope.Create(provider, tenant);
                await using (scope.ConfigureAwait(false))
                    await handler(batch, scope.ServiceProvider, stop).ConfigureAwait(false);
            }
        });
    }

    private sealed record Added(string Name, string Prefix);

    private sealed class SubscriberService(Func<CancellationToken, Task> run) : BackgroundService
    {
        protected override Task ExecuteAsync(CancellationToken stoppingToken) => BuildHost.IsRunning ? Task.CompletedTask : run(stoppingToken);
    }
}
