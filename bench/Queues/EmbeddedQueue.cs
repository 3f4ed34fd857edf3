using RaftKv.Bench.Peers.Embedded;
using RaftKv.Hosting.Collections;

namespace RaftKv.Bench.Queues;

/// <summary>RaftKv's work queue. Producers and workers are spread over the nodes, the followers first.</summary>
internal sealed class EmbeddedQueue(TenantQueue<string>[] handles, int workers) : IMeasuredQueue
{
    /// <summary>Opens a queue on each node.</summary>
    public static async Task<IMeasuredQueue> OpenAsync(RaftKvNodes nodes, string name, int workers)
    {
        await nodes.FindLeaderAsync();
        return new EmbeddedQueue([.. nodes.Tenants.Select(tenant => tenant.Queue(name))], workers);
    }

    /// <inheritdoc/>
    public async ValueTask EnqueueAsync(int producer, string message, CancellationToken cancellation) =>
        await handles[producer % handles.Length].EnqueueAsync(message, default, cancellation);

    /// <inheritdoc/>
    public Task ProcessAsync(Action<string> handler, CancellationToken stop)
    {
        return Task.WhenAll(Enumerable.Range(0, workers).CountBy(worker => worker % handles.Length)
            .Select(node => handles[node.Key].ProcessAsync(HandleAsync, concurrency: node.Value, stop)));

        Task HandleAsync(QueueMessage<string> message, CancellationToken _)
        {
            handler(message.Value);
            return Task.CompletedTask;
        }
    }

    /// <inheritdoc/>
    public async Task<bool> IsEmptyAsync(CancellationToken cancellation) => await handles[^1].CountAsync(cancellation) == 0;

    /// <inheritdoc/>
    public void Dispose()
    {
        // The handles own nothing.
    }
}
