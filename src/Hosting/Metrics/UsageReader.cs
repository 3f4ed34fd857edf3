using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Metrics;

/// <summary>
/// Reads the values that need operations: usage of tenants, numbers of keys and transactions in doubt, in the groups that this node leads.
/// Instruments cannot wait for operations. So <see cref="Latest"/> returns the values of the last read, and starts another one if they are
/// old. Thread-safe.
/// </summary>
internal sealed class UsageReader(
    TenantDescriptions tenants, TransactionDirectory transactions, BusyTenants busy, QueueMetrics queues, NodeRuntime runtime, ulong self,
    CancellationToken stopping)
{
    /// <summary>Age in nanoseconds at which values are old.</summary>
    private const long Lifetime = 1_000_000_000;

    /// <summary>Time for the shards to count their keys. After it, the numbers of the last read stay.</summary>
    private static readonly TimeSpan CountTime = TimeSpan.FromSeconds(5);

    private readonly Lock _gate = new();
    private Task _reading = Task.CompletedTask;
    private long _readAt = long.MinValue / 2;
    private volatile NodeUsage _latest = new([], 0, new KeyCounts());

    /// <summary>Values of the last read.</summary>
    public NodeUsage Latest
    {
        get
        {
            if (runtime.Now - Volatile.Read(ref _readAt) > Lifetime)
                _ = RefreshAsync();
            return _latest;
        }
    }

    /// <summary>Reads the values, or waits for the read that is under way. The queues are read too, if that is due.</summary>
    public Task RefreshAsync()
    {
        lock (_gate)
        {
            if (_reading.IsCompleted)
            {
                Volatile.Write(ref _readAt, runtime.Now);
                _reading = Task.Run(ReadAsync, CancellationToken.None);
            }

            return Task.WhenAll(_reading, queues.RefreshAsync());
        }
    }

    /// <summary>Returns the tenants with their own series. The others are added up, without their quotas.</summary>
    internal static IReadOnlyList<TenantUsage> Summarize(IEnumerable<TenantUsage> tenants)
    {
        // A tenant whose name is that of the others belongs to them.
        var ranked = tenants.OrderBy(t => t.Name == BusyTenants.Other).ThenByDescending(t => t.UsedPart).ThenByDescending(t => t.Bytes).ToList();
        if (ranked.Count <= BusyTenants.Most)
            return ranked;
        var others = ranked.Skip(BusyTenants.Most).Aggregate((a, b) => a + b);
        return [.. ranked.Take(BusyTenants.Most), others with { Name = BusyTenants.Other, MaxKeys = 0, MaxBytes = 0, MaxElements = 0 }];
    }

    private async Task ReadAsync()
    {
        // Once for each report, like the values.
        busy.Rank();
        try
        {
            var led = runtime.Views.Where(v => v.Leader == self).Select(v => v.Group).ToHashSet();
            var usage = await tenants.ReadLocalUsageAsync(led.Contains, stopping).ConfigureAwait(false);
            var data = led.Where(group => group != NodeConfiguration.MetaGroup).ToHashSet();
            var inDoubt = await Task.WhenAll(data.Select(group => transactions.CountInDoubtAsync(group, stopping))).ConfigureAwait(false);
            // Published before the count, which waits for every shard.
            _latest = new NodeUsage(Summarize(usage), inDoubt.Sum(), _latest.Counts);
            if (await runtime.CountKeysAsync(data, CountTime).WaitAsync(stopping).ConfigureAwait(false) is { } counts)
                _latest = _latest with { Counts = counts };
        }
        catch (Exception e) when (e is RaftKvException or OperationCanceledException)
        {
            // The catalogue did not answer, or the node stops. The next report tries again.
        }
    }
}

/// <summary>Usage in the groups that a node leads, and the numbers of their transactions in doubt and their keys.</summary>
internal sealed record NodeUsage(IReadOnlyList<TenantUsage> Tenants, int InDoubt, KeyCounts Counts);
