using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Measures the load of the groups that this node leads, and writes lasting changes to the catalogue. The cluster
/// balances replicas and leaderships by them.
/// </summary>
internal sealed class LoadKeeper(GroupCatalogue catalogue, Catalogue records, NodeRuntime runtime, ulong self) : IKeeper
{
    /// <summary>Nanoseconds between two measurements.</summary>
    private const long Interval = 10_000_000_000;

    /// <summary>Number of consecutive measurements that must differ from the catalogue before it is changed. A short burst has no effect.</summary>
    private const int MeasurementsForChange = 3;

    // For each group: its work at the last measurement, and the number of consecutive measurements that differ from the catalogue.
    private Dictionary<uint, (long Work, int Off)> _seen = [];
    private long _measuredAt = runtime.Now;

    public bool IsDue(KeeperRound round) => round.Now - _measuredAt >= Interval;

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        var passed = runtime.Now - _measuredAt;
        _measuredAt += passed;
        var (seen, changed) = (new Dictionary<uint, (long Work, int Off)>(), new Dictionary<uint, int>());
        foreach (var view in runtime.Views.Where(v => v.HasReplica && v.Leader == self))
        {
            if (runtime.Groups.Find(view.Group) is not { } group)
                continue;
            var work = view.Work;
            var off = 0;
            if (_seen.TryGetValue(view.Group, out var before)
                && GroupLoad.Next(group.Load, view.Bytes, (work - before.Work) * 1e9 / passed) is var load
                && load != group.Load)
            {
                off = before.Off + 1;
                if (off >= MeasurementsForChange)
                    changed.Add(group.Number, load);
            }

            seen.Add(view.Group, (work, off));
        }

        _seen = seen;
        // A single node has no peer to share the load with.
        return changed.Count > 0 && runtime.Members.Members.Count > 1 ? ChangeAsync(changed, cancellationToken) : Task.CompletedTask;
    }

    private async Task ChangeAsync(Dictionary<uint, int> loads, CancellationToken cancellationToken)
    {
        // A restore fills its groups one after the other, and has planned with their present nodes.
        if (await records.HasLocalRecordAsync(RestoreRecord.Prefix, cancellationToken).ConfigureAwait(false))
            return;
        await catalogue.ChangeAsync(
            map =>
                map.Groups.Where(g => loads.TryGetValue(g.Number, out var load) && load != g.Load)
                    .Select(g => g with { Load = loads[g.Number] }).ToList() is { Count: > 0 } changed
                    ? map.With(changed)
                    : map,
            cancellationToken).ConfigureAwait(false);
    }
}
