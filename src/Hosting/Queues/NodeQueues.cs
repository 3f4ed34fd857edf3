using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <summary>
/// The work that a node does for the callers of its work queues. A queue has a channel while callers wait, and a renewer while they have
/// messages. Thread-safe.
/// </summary>
internal sealed class NodeQueues(ClientContext context)
{
    private readonly Lock _gate = new();
    private readonly ConcurrentDictionary<StoredQueue, QueueChannel> _channels =
        new(EqualityComparer<StoredQueue>.Create(static (a, b) => a!.HasSameKeys(b!), static queue => queue.GetHashCode()));

    private readonly Dictionary<StoredQueue, QueueRenewer> _renewers = [];

    /// <summary>Raised by <see cref="RefreshAsync"/>.</summary>
    public event Action? TimeAdvanced;

    public TimeProvider Time => context.Clock.Application;

    public ILogger Logger => context.Logger;

    /// <summary>Records retries and discards of dead letters; null if there is no log.</summary>
    public AuditTrail? Audit { get; set; }

    public CancellationToken Stopping => context.Stopping;

    public WorkerGate Workers { get; } = new();

    /// <summary>Returns the object that the clients of all tenants share.</summary>
    public static NodeQueues Of(ClientContext context) => context.Share(() => new NodeQueues(context));

    public static UnavailableException Stopped() => new("This node has stopped. Its messages go to other workers after their lease time.");

    /// <summary>Waits for a message and takes it.</summary>
    public Task<QueueDelivery> ReceiveAsync(StoredQueue queue, CancellationToken cancellationToken)
    {
        using var scope = EnterChannel(queue, out var channel);
        return channel.GetReceiver(queue).ReceiveAsync(cancellationToken);
    }

    /// <summary>Returns the receiver of a queue, which lives until <see cref="QueueReceiver.RemoveUserAsync"/>.</summary>
    public QueueReceiver UseReceiver(StoredQueue queue)
    {
        using var scope = EnterChannel(queue, out var channel);
        var receiver = channel.GetReceiver(queue);
        receiver.AddUser();
        return receiver;
    }

    /// <summary>Adds or completes a message.</summary>
    public ValueTask<bool> SendAsync(QueueItem item, CancellationToken cancellationToken)
    {
        using var scope = EnterChannel(item.Queue, out var channel);
        return channel.SendAsync(item, cancellationToken);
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
        // Sorted, so that a simulation is repeatable.
        foreach (var (_, channel) in _channels.Where(pair => IsInGroup(pair.Key))
            .OrderBy(static pair => $"{pair.Key.Client.Name} {pair.Key.Prefix}", StringComparer.Ordinal))
        {
            lock (channel.Gate)
            {
                foreach (var receiver in channel.Receivers)
                    receiver.Wake();
            }
        }

        List<QueueRenewer> renewers;
        lock (_gate)
            renewers = [.. _renewers.Where(pair => IsInGroup(pair.Key)).Select(static pair => pair.Value)];
        return Task.WhenAll(renewers.Select(static renewer => renewer.RenewAsync()));

        bool IsInGroup(StoredQueue queue) => queue.Client.RouteOf(queue.DueKey).Group == group;
    }

    /// <summary>The work serves all callers, so it does not get the execution context of the first one.</summary>
    public static void Start(Func<Task> work) => Ambient.Post(static work => _ = work(), work);

    private Lock.Scope EnterChannel(StoredQueue queue, out QueueChannel channel)
    {
        while (true)
        {
            channel = _channels.GetOrAdd(queue, static (key, all) => new QueueChannel(key.Client.Order, () => all.TryRemove(key, out _)), _channels);
            var scope = channel.Gate.EnterScope();
            if (!channel.IsClosed)
                return scope;
            scope.Dispose();
        }
    }
}
