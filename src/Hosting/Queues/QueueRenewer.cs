using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>Renews the messages that this node has taken from one queue: all together, three times in each lease.</summary>
/// <param name="queue">The queue.</param>
/// <param name="gate">Protects <see cref="Deliveries"/>.</param>
/// <param name="unregister">Called under the gate when the renewer ends.</param>
internal sealed class QueueRenewer(StoredQueue queue, Lock gate, Action unregister)
{
    public HashSet<QueueDelivery> Deliveries { get; } = [];

    private TimeSpan Interval => queue.Options.LeaseTime / 3;

    /// <summary>Starts the timer at once, so that a busy thread pool does not postpone the first renewal.</summary>
    public PeriodicTimer StartTimer() => new(Interval, queue.Node.Time);

    /// <summary>Runs until no message is left. If the node stops, the messages are lost.</summary>
    /// <param name="timer">The result of <see cref="StartTimer"/>. This method disposes it.</param>
    public async Task RunAsync(PeriodicTimer timer)
    {
        try
        {
            while (await timer.WaitForNextTickAsync(queue.Node.Stopping).ConfigureAwait(false) && !TryEnd(isForced: false))
                await RenewAsync().ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            TryEnd(isForced: true);
        }
        finally
        {
            timer.Dispose();
        }
    }

    public Task RenewAsync()
    {
        QueueDelivery[] held, lost;
        lock (gate)
        {
            lost = [.. Deliveries.Where(static delivery => delivery.IsLost)];
            Deliveries.ExceptWith(lost);
            held = [.. Deliveries];
        }

        foreach (var delivery in lost)
            delivery.MarkLost();
        if (lost.Length > 0)
            QueueLog.NotRenewed(queue, lost.Length, "Their lease has ended, and other workers can get them.");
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
        RequestMetrics.SuppressSpans();
        var askedAt = queue.Node.Time.GetTimestamp();
        try
        {
            var command = queue.EncodeSettle(Settlement.Renew, queue.Options.LeaseTime, null, deliveries);
            var result = await queue.SendAsync(command, Interval, queue.Node.Stopping).ConfigureAwait(false);
            for (var i = 0; i < deliveries.Length; i++)
                deliveries[i].OnRenewed(new CommandResult(result).Body[i] != 0, askedAt);
        }
        catch (Exception e) when (e.IsObstacle() || e is ObjectDisposedException or OperationCanceledException)
        {
            if (Obstacles.Of(e) == Obstacle.NoTenant)
                Array.ForEach(deliveries, static delivery => delivery.MarkLost());
            // The next renewal may succeed. Otherwise the leases end by their timers.
            if (!queue.Node.Stopping.IsCancellationRequested)
                QueueLog.NotRenewed(queue, deliveries.Length, e.Message);
        }
    }
}
