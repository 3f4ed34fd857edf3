using Microsoft.Extensions.Logging;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <summary>
/// The work that a node does for the callers of its work queues. A queue has a receiver while callers wait, and a renewer while they have
/// messages. Thread-safe.
/// </summary>
internal sealed class NodeQueues(ClientContext context)
{
    private readonly Lock _gate = new();
    private readonly Dictionary<StoredQueue, QueueReceiver> _receivers = [];
    private readonly Dictionary<StoredQueue, QueueRenewer> _renewers = [];

    /// <summary>Raised by <see cref="RefreshAsync"/>.</summary>
    public event Action? TimeAdvanced;

    public TimeProvider Time => context.Clock.Application;

    public ILogger Logger => context.Logger;

    /// <summary>Records retries and discards of dead letters; null if there is no log.</summary>
    public AuditTrail? Audit { get; set; }

    public CancellationToken Stopping => context.Stopping;

    /// <summary>Returns the object that the clients of all tenants share.</summary>
    public static NodeQueues Of(ClientContext context) => context.Share(() => new NodeQueues(context));

    public static UnavailableException Stopped() => new("This node has stopped. Its messages go to other workers after their lease time.");

    /// <summary>Waits for a message and takes it.</summary>
    public Task<QueueDelivery> ReceiveAsync(StoredQueue queue, CancellationToken cancellationToken)
    {
        lock (_gate)
        {
            if (!_receivers.TryGetValue(queue, out var receiver))
            {
                _receivers.Add(queue, receiver = new QueueReceiver(queue, _gate, () => _receivers.Remove(queue)));
                Start(receiver.RunAsync);
            }

            return receiver.ReceiveAsync(cancellationToken);
        }
    }

    /// <summary>Waits until the messages that were taken for cancelled callers are back in the queue.</summary>
    public Task AwaitTakeAsync(StoredQueue queue)
    {
        lock (_gate)
            return _receivers.GetValueOrDefault(queue)?.Taken ?? Task.CompletedTask;
    }

    /// <summary>Renews messages from now on, until they end or are lost.</summary>
    public void Renew(StoredQueue queue, List<QueueDelivery> deliveries)
    {
        lock (_gate)
        {
            if (!_renewers.TryGetValue(queue, out var renewer))
            {
                _renewers.Add(queue, renewer = new QueueRenewer(queue, _gate, () => _renewers.Remove(queue)));
                var timer = renewer.StartTimer();
                Start(() => renewer.RunAsync(timer));
            }

            renewer.Deliveries.UnionWith(deliveries);
        }
    }

    public void StopRenewing(QueueDelivery delivery)
    {
        lock (_gate)
            _renewers.GetValueOrDefault(delivery.Queue)?.Deliveries.Remove(delivery);
    }

    /// <summary>Wakes the receivers of a group's queues and renews their messages, after the clock of a test has advanced its log time.</summary>
    public Task RefreshAsync(uint group)
    {
        TimeAdvanced?.Invoke();
        List<QueueRenewer> renewers;
        lock (_gate)
        {
            foreach (var (_, receiver) in _receivers.Where(pair => IsInGroup(pair.Key)))
                receiver.Wake();
            renewers = [.. _renewers.Where(pair => IsInGroup(pair.Key)).Select(static pair => pair.Value)];
        }

        return Task.WhenAll(renewers.Select(static renewer => renewer.RenewAsync()));

        bool IsInGroup(StoredQueue queue) => queue.Client.RouteOf(queue.DueKey).Group == group;
    }

    /// <summary>The work serves all callers, so it does not get the execution context of the first one.</summary>
    private static void Start(Func<Task> work) => ThreadPool.UnsafeQueueUserWorkItem(static work => _ = work(), work, preferLocal: false);
}
