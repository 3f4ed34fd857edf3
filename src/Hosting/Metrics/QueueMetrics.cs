using System.Diagnostics.Metrics;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Metrics;

/// <summary>
/// Measures dead letters and waiting times in the groups that this node leads. A pass reads one page at a time from the node's replicas, and
/// needs neither a worker nor a tenant's quota. Thread-safe.
/// </summary>
/// <remarks>Invariant: only a report starts a pass, and more reports do not shorten the pause after it (<c>QueueMetricsTests</c>).</remarks>
internal sealed class QueueMetrics(TenantParts tenants, Func<uint, bool> isLed, TimeProvider clock, CancellationToken stopping)
{
    /// <summary>The pause after a pass, as a multiple of its duration.</summary>
    private const int PauseFactor = 20;

    private static readonly TimeSpan ShortestPause = TimeSpan.FromSeconds(10), LongestPause = TimeSpan.FromMinutes(2);

    private readonly Lock _gate = new();
    private Task _pass = Task.CompletedTask;
    private (long Since, TimeSpan Length) _pause = (clock.GetTimestamp(), TimeSpan.Zero);
    private volatile List<Measurement<long>> _deadLetters = [], _ages = [];

    private IOperationExecutor Executor => tenants.Catalogue.Executor;

    /// <summary>Adds the instruments, which report the values of the last pass.</summary>
    public void AddTo(NodeMetrics metrics)
    {
        metrics.Observe("raftkv.queue.dead_letters", "{message}", "Dead letters of the queue.", () => Report(_deadLetters));
        metrics.Observe("raftkv.queue.oldest_due.age", "s", "Time for which the queue's oldest ready message has been due.", () => Report(_ages));

        List<Measurement<long>> Report(List<Measurement<long>> values)
        {
            _ = RefreshAsync();
            return values;
        }
    }

    /// <summary>Starts a pass if one is due. Returns the latest pass.</summary>
    public Task RefreshAsync()
    {
        lock (_gate)
        {
            if (_pass.IsCompleted && clock.GetElapsedTime(_pause.Since) >= _pause.Length
                && Executor.FeatureLevel >= FeatureLevel.Of(CommandKind.QueueMeasure))
                _pass = Task.Run(RunPassAsync, CancellationToken.None);
            return _pass;
        }
    }

    private async Task RunPassAsync()
    {
        var began = clock.GetTimestamp();
        QueueSeries deadLetters = new(static (a, b) => a + b), ages = new(Math.Max);
        try
        {
            await MeasureAsync(TenantRecord.Default, Executor.DefaultRoute, deadLetters, ages).ConfigureAwait(false);
            var records = tenants.Catalogue.ScanAsync(CatalogueKeys.TenantPrefix, TenantRecord.Read, ReadConsistency.Stale, stopping);
            await foreach (var entry in records.Where(entry => !TenantDatabase.IsName(entry.Name)).ConfigureAwait(false))
            {
                foreach (var partition in entry.Record.Partitions)
                    await MeasureAsync(entry.Name, partition.Route, deadLetters, ages).ConfigureAwait(false);
            }

            _deadLetters = deadLetters.ToMeasurements();
            _ages = ages.ToMeasurements();
        }
        catch (Exception e) when (e is RaftKvException or OperationCanceledException)
        {
            // The catalogue did not answer, or the node stops. The values of the last pass stay.
        }
        finally
        {
            var ticks = Math.Clamp(PauseFactor * clock.GetElapsedTime(began).Ticks, ShortestPause.Ticks, LongestPause.Ticks);
            _pause = (clock.GetTimestamp(), TimeSpan.FromTicks(ticks));
        }
    }

    private async Task MeasureAsync(string tenant, PartitionRoute route, QueueSeries deadLetters, QueueSeries ages)
    {
        try
        {
            for (byte[]? cursor = []; cursor is not null && isLed(route.Group);)
            {
                var answer = await tenants.Requests.SendAsync(
                    route, OperationKind.StaleRead, into => QueueMeasureCommand.Encode(into, Executor.TimeOf(route.Group).Now, cursor), stopping)
                    .ConfigureAwait(false);
                if (answer.Status != ResultStatus.Ok)
                    return;
                (var page, cursor) = QueueMeasureCommand.ReadResult(answer.Result);
                foreach (var queue in page.Select(found => QueueListing.DescribeQueue(found.Key, found.Counts)).OfType<QueueDescription>())
                {
                    deadLetters.Add(tenant, queue.Name, queue.Dead);
                    ages.Add(tenant, queue.Name, (long)queue.OldestWait.TotalSeconds);
                }
            }
        }
        catch (UnavailableException)
        {
            // A halted group does not hide the queues in other groups.
        }
    }
}
