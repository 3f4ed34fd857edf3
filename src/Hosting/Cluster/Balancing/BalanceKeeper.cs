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
/// Records the moves and splits that the <see cref="Balancer"/> decides, with their reasons. Runs on the leader of the meta group, where the
/// <see cref="PartitionKeeper"/> carries them out like an operator's.
/// </summary>
/// <remarks>Invariant: nothing begins while a partition or a replica moves, or a node with a replica is away (<c>BalanceKeeperTests</c>).</remarks>
internal sealed partial class BalanceKeeper(TenantParts tenants, LoadReports reports, NodeRuntime runtime, BalanceLimits limits, ILogger logger)
    : IKeeper
{
    private readonly Balancer _balancer = new(limits, node => runtime.Members.NameOf(node));
    private long _sampleAt = runtime.Now + ToNanoseconds(limits.Interval);

    // Time of the next step while one move follows another.
    private long _stepAt = long.MaxValue;
    private int _missedSamples;

    private Catalogue Catalogue => tenants.Catalogue;

    private DateTimeOffset Now => DateTimeOffset.FromUnixTimeMilliseconds(runtime.TimeOf(NodeConfiguration.MetaGroup).Now);

    public bool IsDue(KeeperRound round) => runtime.FeatureLevel >= BalanceLimits.Level && round.Now >= Math.Min(_sampleAt, _stepAt);

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var isSampleDue = round.Now >= _sampleAt;
        if (isSampleDue)
            _sampleAt = round.Now + ToNanoseconds(limits.Interval);
        _stepAt = long.MaxValue;
        var stored = await Catalogue.ReadAsync(BalanceRecord.Key, BalanceRecord.Read, ReadConsistency.Stale, cancellationToken).ConfigureAwait(false);
        var (record, update) = (stored?.Record ?? BalanceRecord.Empty, new CatalogueUpdate().Require(BalanceRecord.Key, stored?.Revision ?? 0));
        switch (await DecideAsync(record, isSampleDue, round.Now, cancellationToken).ConfigureAwait(false))
        {
            case PlannedMove { Move: var move, Text: var text }:
                _stepAt = round.Now + ToNanoseconds(limits.Pace);
                update.Put(BalanceRecord.Key, record.With(new(Now, move.Tenant, text, move.Partition)).Write());
                if (await tenants.Moves.TryPlaceAsync(move, update, cancellationToken).ConfigureAwait(false))
                    LogAction(logger, text);
                break;
            case PlannedSplit split:
                update.Put(BalanceRecord.Key, record.With(new(Now, split.Tenant, split.Text)).Write());
                if (await tenants.Splits.TryRequestAsync(split, update, cancellationToken).ConfigureAwait(false))
                    LogAction(logger, split.Text);
                break;
            case var step:
                var wait = step is BalanceWait found ? new RecordedWait(found.Text, found.NeedsAttention, found.Command) : null;
                if (wait?.Text == record.Wait?.Text)
                    break;
                update.Put(BalanceRecord.Key, (record with { Wait = wait }).Write());
                if (await Catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false) != 0 && wait is not null)
                    LogWait(logger, wait.NeedsAttention ? LogLevel.Warning : LogLevel.Information, wait.Text);
                break;
        }
    }

    private static long ToNanoseconds(TimeSpan time) => time.Ticks * TimeSpan.NanosecondsPerTick;

    [LoggerMessage(940, LogLevel.Information, "{action}")]
    private static partial void LogAction(ILogger logger, string action);

    [LoggerMessage(EventId = 941, Message = "automatic moves and splits wait: {reason}")]
    private static partial void LogWait(ILogger logger, LogLevel level, string reason);

    private async Task<BalanceStep?> DecideAsync(BalanceRecord record, bool isSampleDue, long now, CancellationToken cancellationToken)
    {
        var (map, members) = (runtime.Groups, runtime.Members);
        var groups = map.Groups.Where(group => !group.IsGivenUp(members)).ToList();
        var holders = groups.SelectMany(group => group.Replicas).Distinct().Order().ToList();
        var found = holders.Select(reports.Find).OfType<LoadReport>().ToList();
        _missedSamples = found.Count == holders.Count ? 0 : _missedSamples + 1;
        var moves = (await tenants.Moves.ReadMovesLocallyAsync(cancellationToken).ConfigureAwait(false)).FindAll(move => !move.IsDone);
        var obstacle = FindObstacle(groups, holders);
        // The halves of a split have no measurements yet.
        if (obstacle is not null || _missedSamples > 0 || moves.Exists(move => move.Halves.Count > 0))
            _balancer.Forget();
        else if (isSampleDue)
            _balancer.Add(found, map);
        if (obstacle is not null || !_balancer.IsReady)
            return obstacle;
        if (moves is [var first, ..])
        {
            _stepAt = now + ToNanoseconds(limits.Pace);
            return new BalanceWait($"a partition of tenant {first.Tenant} is still moving");
        }

        var all = await Catalogue.ScanAsync(CatalogueKeys.TenantPrefix, TenantRecord.Read, ReadConsistency.Stale, cancellationToken)
            .Select(entry => (entry.Name, entry.Record)).ToListAsync(cancellationToken).ConfigureAwait(false);
        return _balancer.Next(map, all, record.FindResting(Now, limits.Rest));
    }

    /// <summary>Returns the reason why measurements would mislead now, or why no move should add to the cluster's work.</summary>
    private BalanceWait? FindObstacle(List<DataGroup> groups, List<ulong> holders)
    {
        var members = runtime.Members;
        if (members.Members.FirstOrDefault(member => reports.Find(member.Number) is { IsManual: true }) is { } manual)
            return new($"node {manual.Name} runs with --manual-placement (ManualPlacement)");
        if (holders.Find(node => !runtime.IsConnected(node)) is not 0 and var away)
            return new($"node {members.NameOf(away)} is not connected");
        if (groups.Exists(group => group.Former.Count > 0))
            return new("replicas are moving to other nodes");
        // A new leader has all reports after two intervals.
        return _missedSamples > 2 && holders.Find(node => reports.Find(node) is null) is not 0 and var silent
            ? new($"node {members.NameOf(silent)} does not report its load")
            : null;
    }
}
