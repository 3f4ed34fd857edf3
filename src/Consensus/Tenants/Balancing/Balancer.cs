using RaftKv.Consensus.Groups;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>Decides from the nodes' reports which partition moves or is split next. It has no clock and sends nothing. Not thread-safe.</summary>
/// <remarks>
/// Invariant: a steady load ends in no move, also with the noise of real measurements (BalancerProperties).
/// Invariant: a split, which cannot be undone, is decided only from measurements after the last move for load (BalancerTests).
/// </remarks>
/// <param name="nameOf">Returns the name of a node.</param>
internal sealed class Balancer(BalanceLimits limits, Func<ulong, string> nameOf)
{
    private readonly LoadHistory _history = new();
    private Dictionary<ulong, StateSize> _rooms = [];
    private int _shards;
    private int _samplesSinceMove;

    // True from a change of the cluster, or from the first move for load, until no further move helps.
    private bool _isRelieving = true;

    /// <summary>True if there are enough measurements for a decision.</summary>
    public bool IsReady => _history.IsComplete;

    /// <summary>Adds the reports of all nodes with replicas for one interval.</summary>
    public void Add(IReadOnlyList<LoadReport> reports, GroupMap map)
    {
        _history.Add(reports, map.DefaultRoute.Group);
        _rooms = reports.ToDictionary(report => report.Node, report => new StateSize(report.DiskRoom, report.MemoryRoom));
        _shards = reports.Sum(report => report.Shards);
        _samplesSinceMove++;
    }

    /// <summary>Drops the measurements, because the cluster has changed. An overload just below the tolerance would cause moves hours later.</summary>
    public void Forget()
    {
        _history.Clear();
        _isRelieving = true;
    }

    /// <summary>Returns the next step; null if the cluster is in balance. Call it while no partition moves.</summary>
    /// <param name="tenants">All tenants and databases, except the default tenant.</param>
    /// <param name="resting">Partitions that have moved a short time ago.</param>
    public BalanceStep? Next(GroupMap map, IEnumerable<(string Name, TenantRecord Record)> tenants, IReadOnlySet<uint> resting)
    {
        if (!IsReady)
            return null;
        var layout = new ClusterLayout(map, tenants, _history, _rooms, limits, nameOf);
        // A node that holds all data gains little from a move.
        var moves = layout.Meters.NodeCount > 1 ? new MovePlanner(layout, resting) : null;
        var relief = moves?.Relieve(_isRelieving ? Tolerance.Continue : Tolerance.Begin);
        _isRelieving = relief is not null;
        if (relief is not null)
        {
            _samplesSinceMove = 0;
            return Reserve(relief, map);
        }

        var split = _samplesSinceMove >= LoadHistory.Length ? new SplitPlanner(layout, _shards, limits).Next() : null;
        if (split is PlannedSplit)
        {
            Forget();
            return split;
        }

        return moves?.Spread() is { } spread ? Reserve(spread, map) : split ?? moves?.Explain();
    }

    /// <summary>Takes the room of a move from its nodes, until their next reports.</summary>
    private PlannedMove Reserve(PlannedMove planned, GroupMap map)
    {
        var copy = _history.LoadOf(planned.Move.Partition).Copy;
        foreach (var node in map.Find(planned.Move.To)!.Replicas)
        {
            var room = _rooms.GetValueOrDefault(node);
            _rooms[node] = new(room.DiskBytes - copy.DiskBytes, room.IndexBytes - copy.IndexBytes);
        }

        return planned;
    }
}
