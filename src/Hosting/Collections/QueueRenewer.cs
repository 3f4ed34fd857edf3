using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Collections;

/// <summary>Renews the messages that this node has taken from one queue: all together, three times in each lease.</summary>
/// <param name="queue">The queue.</param>
/// <param name="gate">Protects <see cref="Deliveries"/>.</param>
/// <param name="unregister">Called under the gate when the renewer ends.</param>
internal sealed class QueueRenewer(StoredQueue queue, Lock gate, Action unregister)
{
    public HashSet<QueueDelivery> Deliveries { get; } = [];

    private TimeSpan Interval => queue.Options.LeaseTime / 3;

    /// <summary>Runs until no message is left. If the node stops, the messages are lost.</summary>
    public async Task RunAsync()
    {
        try
        {
            using var timer = new PeriodicTimer(Interval, queue.Node.Time);
            while (await timer.WaitForNextTickAsync(queue.Node.Stopping).ConfigureAwait(false) && !TryEnd(isForced: false))
                await RenewAsync().ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            TryEnd(isForced: true);
        }
    }

    public Task RenewAsync()
    {
        QueueDelivery[] held;
        lock (gate)
        {
            foreach (var lost in Deliveries.Where(static delivery => delivery.IsLost).ToList())
            {
                lost.MarkLost();
                Deliveries.Remove(lost);
            }

            held = [.. Deliveries];
        }

        return Task.WhenAll(held.Chunk(QueueSettleCommand.MaxRenewals).Select(RenewAsync));
    }

    private bool TryEnd(bool isForced)
    {
        lock (gate)
        {
            if (Deliveries.Count > 0 && !isForced)
                return false;
            foreach (var delivery in Deliveries)
                delivery.MarkLost();
            unregister();
            return true;
        }
    }

    private async Task RenewAsync(QueueDelivery[] deliveries)
    {
        var askedAt = queue.Node.Time.GetTimestamp();
        try
        {
            var command = queue.EncodeSettle(Settlement.Renew, queue.Options.LeaseTime, null, deliveries);
            var result = await queue.SendAsync(command, Interval, queue.Node.Stopping).ConfigureAwait(false);
            for (var i = 0; i < deliveries.Length; i++)
                deliveries[i].OnRenewed(new CommandResult(result).Body[i] != 0, askedAt);
        }
        catch (Exception e) when (e is RaftKvException or ObjectDisposedException or OperationCanceledException)
        {
            // The next renewal may succeed. Otherwise the leases end by their timers.
            return;
        }
    }
}
