using System.Diagnostics;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <content>Subscriptions to record sets in all tenants.</content>
public sealed partial class TenantDirectory
{
    /// <summary>Delivers the changes of a record set in all present and future tenants. In a host, use <c>AddRaftKvSubscription</c>.</summary>
    /// <remarks>
    /// The subscription is stored in each tenant, so changes wait for it while no instance runs this call. It begins with the present state.
    /// The instances take turns: a tenant has one batch at a time. After an exception of the handler, the records come again.
    /// A dropped tenant gets an empty last batch.
    /// </remarks>
    /// <param name="name">Name of the subscription, 1 to 64 characters of A-Z a-z 0-9 _ . and -. A set has up to 16.</param>
    /// <param name="prefix">Prefix of the records.</param>
    /// <param name="type">Type of the records, from a <c>JsonSerializerContext</c>.</param>
    /// <param name="handler">Returns when the receiver has stored a batch. Its token fires if another instance may take over.</param>
    /// <param name="options">Limits of the delivery, and the tenants that it leaves out.</param>
    /// <param name="cancellationToken">Ends the task without an exception, after the handlers. So does the stop of the node or client.</param>
    /// <exception cref="ArgumentException">The name or the prefix is not allowed.</exception>
    public Task SubscribeAsync<T>(
        string name,
        string prefix,
        JsonTypeInfo<T> type,
        Func<RecordBatch<T>, CancellationToken, Task> handler,
        SubscriptionOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(handler);
        return SubscribeAsync(name, prefix, type, (batch, _, stop) => handler(batch, stop), options, cancellationToken);
    }

    internal Task SubscribeAsync<T>(
        string name,
        string prefix,
        JsonTypeInfo<T> type,
        Func<RecordBatch<T>, CurrentTenant, CancellationToken, Task> handler,
        SubscriptionOptions? options,
        CancellationToken cancellationToken)
    {
        StoredSubscriptions.CheckName(name);
        ArgumentNullException.ThrowIfNull(type);
        return RunAsync(new RecordKeys(prefix));

        async Task RunAsync(RecordKeys keys)
        {
            // The subscriber outlasts its caller's span.
            Activity.Current = null;
            RequestMetrics.SuppressSpans();
            using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, Context.Stopping);
            using var subscriber = new Subscriber(name, keys, options ?? new(), Context, tenant => Open(tenant).Client, HandleAsync)
            {
                IsDropped = async (tenant, token) => await Parts.Catalogue.FindTenantAsync(tenant, token).ConfigureAwait(false) is null,
            };
            await Parts.Clients.Restored.WaitAsync(stop.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await subscriber.RunAsync(
                [Follow(keys.Definitions, isPrefix: false, stop.Token), Follow(keys.PrefixBytes, isPrefix: true, stop.Token)], stop.Token)
                .ConfigureAwait(false);
        }

        Task HandleAsync(RecordStore store, RawBatch raw, CancellationToken stop)
        {
            var (records, tenant) = (new RecordType<T>(store, type), new CurrentTenant { Name = store.Client.Name!, Tenant = new(store.Client) });
            var batch = new RecordBatch<T>
            {
                Tenant = tenant.Name,
                Prefix = prefix,
                Subscription = name,
                Records = [.. raw.Records.Select(records.Read)],
                DeletedKeys = raw.DeletedKeys,
                Version = raw.Version,
                DropBelowVersion = raw.DropBelowVersion,
            };
            return handler(batch, tenant, stop);
        }
    }
}
