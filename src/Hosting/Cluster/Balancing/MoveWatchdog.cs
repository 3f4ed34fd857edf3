using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Cluster.Balancing;

/// <summary>
/// Takes back a move or split that the cluster has decided, if it meets a shortage, makes no progress, or is no longer allowed. It cancels the
/// move as an operator would, and records the reason, which also lets the partition rest. Runs on the leader of the meta group.
/// </summary>
/// <remarks>
/// Invariant: the tenant's record tells whose move it is, so any leader takes back the moves of an earlier one (<c>MoveWatchdogTests</c>).
/// Invariant: a move that an operator or the ring has asked for is never taken back (<c>MoveWatchdogTests</c>).
/// Invariant: a move is reported as taken back only after its old group has confirmed that (<c>MoveWatchdogTests</c>).
/// </remarks>
internal sealed partial class MoveWatchdog(
    TenantParts tenants, PartitionKeeper keeper, LoadReports reports, NodeRuntime runtime, BalanceLimits limits, ILogger logger) : IKeeper
{
    // The moves under way, by partition. Replaced in each round.
    private volatile Dictionary<uint, WatchedMove> _watched = [];

    private Catalogue Catalogue => tenants.Catalogue;

    public bool IsDue(KeeperRound round) => runtime.FeatureLevel >= BalanceLimits.Level && (round.HasCatalogueChanged || _watched.Count > 0);

    /// <summary>True if the move of a partition has made no progress for <see cref="BalanceLimits.Stall"/>. Thread-safe.</summary>
    public bool IsStalled(uint partition) =>
        _watched.TryGetValue(partition, out var move) && runtime.Now - move.ProgressAt >= limits.Stall.Ticks * TimeSpan.NanosecondsPerTick;

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var moves = (await tenants.Moves.ReadMovesLocallyAsync(cancellationToken).ConfigureAwait(false)).FindAll(move => !move.IsDone);
        _watched = moves.ToDictionary(move => move.Partition, move => Observe(move.Partition, round.Now));
        foreach (var move in moves.Where(move => !move.IsCancelled && !_watched[move.Partition].IsTakenBack))
        {
            if (await Catalogue.ReadAsync(TenantRecord.KeyOf(move.Tenant), TenantRecord.Read, ReadConsistency.Stale, cancellationToken)
                .ConfigureAwait(false) is { } tenant
                && PartitionMoves.IsAutomatic(move, tenant.Record)
                && (FindTrouble(move) ?? await FindVetoAsync(move, tenant.Record, cancellationToken).ConfigureAwait(false)) is { } reason)
                await TakeBackAsync(move, tenant, reason, cancellationToken).ConfigureAwait(false);
        }
    }

    [LoggerMessage(942, LogLevel.Warning, "{action}")]
    private static partial void LogTakenBack(ILogger logger, string action);

    private WatchedMove Observe(uint partition, long now)
    {
        var progress = keeper.FindMover(partition)?.Progress ?? 0;
        var known = _watched.GetValueOrDefault(partition) ?? new(progress, now);
        return progress > known.Progress ? known with { Progress = progress, ProgressAt = now } : known;
    }

    /// <summary>Describes the shortage or the stall that a move has met; null if there is none.</summary>
    private string? FindTrouble(PartitionMoveRecord move)
    {
        // A majority commits the records without the node that is short, so the mover alone would not notice it.
        foreach (var node in move.Targets.SelectMany(target => runtime.Groups.Find(target.Group)?.ListHolders() ?? []))
        {
            if (reports.Find(node) is { } report && (report.DiskRoom < 0 || report.MemoryRoom < 0))
                return $"node {runtime.Members.NameOf(node)} is short of {(report.DiskRoom < 0 ? "disk space" : "memory")}";
        }

        return keeper.FindMover(move.Partition)?.Shortage is { } refusal
            ? $"a node is short of {(refusal.Kind == RefusalKind.DiskFull ? "disk space" : "memory")}"
            : IsStalled(move.Partition) ? "it makes no progress" : null;
    }

    /// <summary>Describes what an operator has changed that would have prevented a move; null if there is nothing.</summary>
    private async Task<string?> FindVetoAsync(PartitionMoveRecord move, TenantRecord record, CancellationToken cancellationToken)
    {
        if (move.Halves.Count > 0 && PartitionSplits.IsOverruled(record))
            return "an operator has pinned the tenant or lowered its maximum of partitions";
        return TenantDatabase.IsName(move.Tenant)
            && await Catalogue.ReadLocalRecordAsync(TenantDatabase.TenantOf(move.Tenant), cancellationToken).ConfigureAwait(false) is { HasPin: true }
            ? "an operator has pinned its tenant"
            : reports.DescribeManualNode();
    }

    /// <summary>Makes one attempt. If a record has changed meanwhile, the next round decides again.</summary>
    private async Task TakeBackAsync(PartitionMoveRecord move, Stored<TenantRecord> tenant, string reason, CancellationToken cancellationToken)
    {
        var key = PartitionMoveRecord.KeyOf(move.Partition);
        var stored = await Catalogue.ReadAsync(BalanceRecord.Key, BalanceRecord.Read, cancellationToken).ConfigureAwait(false);
        var (present, revision) = await Catalogue.FindMoveAsync(key, cancellationToken).ConfigureAwait(false);
        if (present is not { IsDone: false, IsCancelled: false } || !PartitionMoves.IsAutomatic(present, tenant.Record)
            || keeper.FindMover(move.Partition) is { IsReleased: true })
            return;
        var cancelled = present.Cancel(tenant.Record);
        var name = LoadedPartition.NameOf(move.Tenant, tenant.Record, tenant.Record.IndexOf(move.Partition));
        var subject = $"the {(present.Halves.Count > 0 ? "split" : "move")} of {name}";
        var time = DateTimeOffset.FromUnixTimeMilliseconds(runtime.TimeOf(NodeConfiguration.MetaGroup).Now);
        var attempt = new RecordedAction(time, move.Tenant, $"the cluster tries to take back {subject}, because {reason}", move.Partition);
        var update = new CatalogueUpdate().Require(tenant.Key, tenant.Revision)
            .Require(key, revision).Put(key, cancelled.Write())
            .Require(BalanceRecord.Key, stored?.Revision ?? 0)
            .Put(BalanceRecord.Key, (stored?.Record ?? BalanceRecord.Empty).With(attempt).Write());
        var order = await Catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false);
        if (order == 0)
            return;
        _watched = new(_watched) { [move.Partition] = _watched[move.Partition] with { IsTakenBack = true } };
        LogTakenBack(logger, attempt.Text);
        // The keeper does this too, but only after its next report. Until then the copy would grow.
        var outcome = await tenants.Moves.TryKeepAsync(cancelled, order, cancellationToken).ConfigureAwait(false)
            ? $"{subject} is taken back, because {reason}"
            : $"{subject} goes on although {reason}, because its old group has handed it over already";
        LogTakenBack(logger, outcome);
        await Catalogue.UpdateAsync(RecordOutcomeAsync, cancellationToken).ConfigureAwait(false);

        async Task<bool> RecordOutcomeAsync(CatalogueUpdate change)
        {
            if (await Catalogue.ReadAsync(BalanceRecord.Key, BalanceRecord.Read, cancellationToken).ConfigureAwait(false) is not { } latest)
                return false;
            change.Require(BalanceRecord.Key, latest.Revision).Put(BalanceRecord.Key, latest.Record.WithOutcome(attempt, outcome).Write());
            return true;
        }
    }

    /// <param name="Progress">The highest <see cref="PartitionMover.Progress"/> of its attempts on this node.</param>
    /// <param name="ProgressAt">Time at which it has last grown.</param>
    /// <param name="IsTakenBack">True after a cancellation. If the move goes on, its partition was released, and another one cannot help.</param>
    private sealed record WatchedMove(long Progress, long ProgressAt, bool IsTakenBack = false);
}
