using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Shards;

/// <summary>
/// Reports the memory of a shard to the node's budget, and fits the shard's caches into the memory that is left. The first shard also tells
/// the peers and the operator of a shortage. Used by the shard's thread.
/// </summary>
internal sealed partial class MemoryMonitor(int shard, ReplicaContext context, IStateStore store, ClockExchange reports, ILogger logger)
{
    /// <summary>Nanoseconds between two measurements, and the same for an idle shard on a node with enough memory.</summary>
    private const long Interval = 50_000_000, IdleInterval = 1_000_000_000;

    /// <summary>Nanoseconds between two measurements of the tenants, of which there can be thousands.</summary>
    private const long TenantInterval = 250_000_000;

    /// <summary>A smaller change of the indexes waits for the next measurement.</summary>
    private const long FewBytes = 16 << 10;

    private readonly NodeMemory _memory = context.Configuration.Memory;
    private readonly MemoryBudget _budget = context.Configuration.Memory.Budget;
    private readonly long[] _reported = new long[MemoryBudget.Parts.Count];
    private long _nextMeasurement = long.MinValue;
    private long _nextTenantMeasurement;
    private Dictionary<uint, long>? _tenantSizes;
    private MemoryShortage? _announced;
    private (bool IsTight, bool AreResultsScarce, MemoryShortage? Shortage) _seen;

    // Memory of the indexes at the last measurement, and the most since this class has requested a checkpoint.
    private long _measuredIndexBytes, _mostIndexBytes;

    /// <summary>When <see cref="Update"/> must be called next.</summary>
    public long NextDeadline { get; private set; } = long.MaxValue;

    /// <inheritdoc cref="Turns.ShardContext.ReportIndexes"/>
    public void ReportIndexes()
    {
        var bytes = store.IndexBytes;
        if (Math.Abs(bytes - _reported[(int)MemoryPart.Indexes]) < FewBytes)
            return;
        Report(MemoryPart.Indexes, bytes);
        if (Math.Abs(bytes - _measuredIndexBytes) >= _budget.Limit / 256 / context.Configuration.Shards)
            MeasureSoon();
    }

    /// <summary>Causes another turn, which begins with a measurement.</summary>
    public void MeasureSoon() => NextDeadline = _nextMeasurement = context.Now;

    /// <summary>Measures the shard if that is due.</summary>
    public void Update(LogQueue log)
    {
        if (context.Now < _nextMeasurement)
            return;
        _nextMeasurement = context.Now + Interval;
        Measure();
        Report(MemoryPart.Log, log.Bytes);
        FitCaches();
        if (!_budget.IsTight)
            _tenantSizes = null;
        else if (_tenantSizes is null || context.Now >= _nextTenantMeasurement)
            _tenantSizes = MeasureTenants();
        _budget.Update(shard, _tenantSizes);
        NextDeadline = context.Now + (_tenantSizes is null && !_memory.AreResultsScarce ? IdleInterval : Interval);
        if (shard == 0)
            Announce(_budget.Shortage);
        WakeOtherShards();
        SaveRemovals();
        LimitFrozenIndexes();
        foreach (var replica in context.Replicas)
            replica.Results.Update();
    }

    /// <summary>A shortage needs the tenants of all shards, and the first one announces it. An idle shard would take a second for that.</summary>
    private void WakeOtherShards()
    {
        var state = (_budget.IsTight, _memory.AreResultsScarce, _budget.Shortage);
        if (state != _seen && context.Configuration.Shards > 1)
            _memory.MeasureAll?.Invoke();
        _seen = state;
    }

    /// <summary>Other shards may use the memory of removed data. A start must not load that data beside their later checkpoints.</summary>
    private void SaveRemovals()
    {
        _mostIndexBytes = Math.Max(_mostIndexBytes, _measuredIndexBytes);
        if (_mostIndexBytes - _measuredIndexBytes < _budget.Limit / 8 / context.Configuration.Shards)
            return;
        _mostIndexBytes = _measuredIndexBytes;
        context.Checkpoints.Request();
    }

    /// <summary>Writes copy the parts of an index that a backup or a snapshot still reads. These end before the copies fill the heap.</summary>
    private void LimitFrozenIndexes()
    {
        var bytes = store.FrozenIndexBytes;
        if (bytes < _budget.Limit / 16 / context.Configuration.Shards
            || (_budget.DataBytes + _budget.BytesOf(MemoryPart.Backups) <= _budget.CopyCeiling && _budget.Heap?.IsFullWithoutGarbage() != true))
            return;
        LogFrozenEnded(bytes >> 20);
        // Snapshots end last, because their groups lack a replica.
        var hasCuts = context.Replicas.Any(static replica => replica.Machine.Cuts.Open.Count + replica.Machine.Cuts.KeptCount > 0);
        foreach (var replica in context.Replicas)
        {
            if (hasCuts)
                replica.Cuts.FreeMemory();
            else
                replica.PostponeSnapshot();
        }
    }

    private void Measure()
    {
        long sessions = 0, results = 0, cuts = 0;
        foreach (var replica in context.Replicas)
        {
            sessions += replica.Machine.SessionBytes;
            results += replica.Machine.RetainedResultBytes + replica.Machine.PreparedBytes + replica.PeerRequests.WaitingBytes;
            cuts += replica.Cuts.KeptBytes;
        }

        _measuredIndexBytes = store.IndexBytes;
        Report(MemoryPart.Indexes, _measuredIndexBytes);
        Report(MemoryPart.Sessions, sessions);
        Report(MemoryPart.Requests, results + context.Inbox.FrameBytes + context.Outbox.WaitingBytes + context.LongCommands.MemoryBytes);
        Report(MemoryPart.Backups, cuts + store.FrozenIndexBytes);
        Report(MemoryPart.Pages, store.PageBytes);
        Report(MemoryPart.Entries, context.CachedLog.Bytes);
        Report(MemoryPart.History, context.Histories.Used);
    }

    private void Report(MemoryPart part, long bytes)
    {
        _budget.Add(part, bytes - _reported[(int)part]);
        _reported[(int)part] = bytes;
    }

    private void FitCaches()
    {
        var configuration = context.Configuration;
        var history = context.Histories.IsWatched || context.Histories.WasWatched
            ? configuration.ChangeHistoryBytes : Math.Min(configuration.ChangeHistoryBytes, configuration.UnwatchedHistoryBytes);
        var full = new CacheSizes(
            configuration.StorePageBytes,
            configuration.Raft.MaxCachedBytes * context.Replicas.Count,
            history / configuration.Shards,
            PooledArrays.MaxKeptBytes / configuration.Shards);
        var sizes = _budget.FitCaches(full, store.PageBytes);
        var room = _budget.RoomForPages() / configuration.Shards;
        if (room <= 0)
            sizes = sizes.BesideFullHeap();
        store.PageLimit = Math.Min(sizes.Pages, Math.Max(CacheSizes.Smallest.Pages, room));
        context.CachedLog.Limit = sizes.Entries;
        context.Histories.SetLimit(sizes.History);
        if (shard == 0 && configuration.LimitsPools)
            PooledArrays.SetLimit(sizes.Pools * configuration.Shards);
    }

    private Dictionary<uint, long> MeasureTenants()
    {
        _nextTenantMeasurement = context.Now + TenantInterval;
        var sizes = new Dictionary<uint, long>();
        foreach (var replica in context.Replicas.Where(static r => r.Group != NodeConfiguration.MetaGroup))
        {
            var state = replica.Machine.State;
            foreach (var partition in state.Partitions)
            {
                var tenant = context.Host.Weights.Of(partition).Tenant;
                sizes[tenant] = sizes.GetValueOrDefault(tenant)
                    + state.IndexBytesOf(new Space(partition, Keyspace.User)) + state.IndexBytesOf(new Space(partition, Keyspace.Elements));
            }
        }

        return sizes;
    }

    private void Announce(MemoryShortage? shortage)
    {
        if (shortage == _announced)
            return;
        reports.SendReports();
        if (shortage is null)
            LogEnded();
        else if (shortage.IsFull)
            LogFull(_budget.DataBytes >> 20, _budget.Limit >> 20);
        else if (_announced is not { IsFull: false })
            LogShort(_budget.DataBytes >> 20, _budget.Limit >> 20);
        _announced = shortage;
    }

    [LoggerMessage(410, LogLevel.Warning, "indexes and sessions take {data} MiB of the memory budget of {budget} MiB: the largest tenants "
        + "can add no data. Remove data, or give the node more memory (memoryBytes)")]
    private partial void LogShort(long data, long budget);

    [LoggerMessage(411, LogLevel.Error, "indexes and sessions take {data} MiB of the memory budget of {budget} MiB: no tenant "
        + "can add data. Remove data, or give the node more memory (memoryBytes)")]
    private partial void LogFull(long data, long budget);

    [LoggerMessage(412, LogLevel.Information, "the node has memory for the writes of all tenants again")]
    private partial void LogEnded();

    [LoggerMessage(419, LogLevel.Warning, "running backups and snapshots end, because the node has no memory for {mebibytes} MiB of their indexes. "
        + "Remove data, write less meanwhile, or give the process more memory")]
    private partial void LogFrozenEnded(long mebibytes);
}
