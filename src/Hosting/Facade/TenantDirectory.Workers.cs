using System.Text.Json.Serialization.Metadata;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;

namespace RaftKv.Hosting.Tenants;

/// <content>Workers for all tenants. They use only <see cref="Open"/> and <see cref="ReadChangedAsync"/>.</content>
public sealed partial class TenantDirectory
{
    internal ClientContext Context => Open(TenantRecord.Default).Client.Context;

    /// <summary>Handles the texts of a queue in all present and future tenants, the default one too, until the token fires.</summary>
    /// <remarks>
    /// Each message is handled as by <see cref="TenantQueue{T}.ProcessAsync"/>. A free worker goes to the tenant that has the fewest. A tenant
    /// that is throttled, full or unavailable waits alone. Below feature level 4 the workers log the reason, and wait.
    /// </remarks>
    /// <param name="queue">Name of the queue in each tenant.</param>
    /// <param name="handler">Handles a message of a tenant.</param>
    /// <param name="options">Limits of the workers, and the tenants that they leave out.</param>
    /// <param name="cancellationToken">Ends the task without an exception, after the handlers.</param>
    /// <exception cref="ArgumentException">The name is not allowed.</exception>
    /// <exception cref="UnavailableException">This node has stopped.</exception>
    public Task ProcessAsync(
        string queue,
        Func<QueueMessage<string>, CurrentTenant, CancellationToken, Task> handler,
        WorkerPoolOptions? options = null,
        CancellationToken cancellationToken = default) =>
        ProcessAsync(queue, TextValueSerializer.Instance, handler, options, cancellationToken);

    /// <summary>Handles the JSON messages of a queue in all tenants. See the overload for texts.</summary>
    public Task ProcessAsync<T>(
        string queue,
        JsonTypeInfo<T> type,
        Func<QueueMessage<T>, CurrentTenant, CancellationToken, Task> handler,
        WorkerPoolOptions? options = null,
        CancellationToken cancellationToken = default) =>
        ProcessAsync(queue, Context.SerializerOf(type), handler, options, cancellationToken);

    /// <summary>Handles the messages of a queue in all tenants, with a serializer of the application. See the overload for texts.</summary>
    public Task ProcessAsync<T>(
        string queue,
        IValueSerializer<T> serializer,
        Func<QueueMessage<T>, CurrentTenant, CancellationToken, Task> handler,
        WorkerPoolOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(handler);
        options ??= new WorkerPoolOptions();
        var sample = Open(TenantRecord.Default).Queue(queue, serializer).Stored;
        return new WorkerPool<T>(sample, options, ReadChangedAsync, name =>
        {
            return (Open(name).Queue(queue, serializer, options.Queue), HandleAsync);

            Task HandleAsync(QueueMessage<T> message, CancellationToken stop) =>
                handler(message, new CurrentTenant { Name = name, Tenant = new(message.Delivery.Source) }, stop);
        }).RunAsync(cancellationToken);
    }

    /// <inheritdoc cref="TenantFeeds.ReadAsync"/>
    internal Task<ChangedTenants> ReadChangedAsync(byte[] key, long position, CancellationToken cancellationToken) =>
        Parts.Feeds.ReadAsync(key, position, cancellationToken);
}
