using RaftKv.Consensus.Groups;

namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>Decides from the nodes' reports which partition moves or is split next. It has no clock and sends nothing. Not thread-safe.</summary>
/// <remarks>
/// Invariant: a steady load ends in no move, also with the noise of real measurements (BalancerProperties).
/// Invariant: a split, which cannot be undone, is decided only from measurements after the end of the last move (BalancerTests).
/// </remarks>
/// <param name="nameOf">Returns the name of a node.</param>
internal sealed class Balancer(BalanceLimits limits, Func<ulong, string> nameOf)
{
    private readonly LoadHistory _history = new();
    private readonly NodeRooms _rooms = new();
    private int _shards;
    private int _samplesSinceMove;

    // Samples since the last one after which no move would have helped.
    private int _overloadedSamples;

    // True from a change of the cluster, or from the first move for load, until no further move helps.
    private bool _isRelieving = true;

    /// <summary>True if there are enough measurements for a decision.</summary>
    public bool IsReady => _history.IsComplete;

    /// <summary>Adds the reports of all nodes with replicas for one interval.</summary>
    public void Add(IReadOnlyList<LoadReport> reports, GroupMap map)
    {
        _history.Add(reports, map.DefaultRoute.Group);
        _rooms.Add(reports);
        // The shards of a node that is only a learner cannot lead the halves of a split.
        var learners = map.Groups.Select(group => group.Learner).Except(map.Groups.SelectMany(group => group.Replicas)).ToHashSet();
        _shards = reports.Where(report => !learners.Contains(report.Node)).Sum(report => report.Shards);
        _samplesSinceMove++;
        _overloadedSamples++;
    }

    /// <summary>Takes the room from the nodes that have lost some since the last call of <see cref="Add"/>.</summary>
    public void LimitRooms(List<LoadReport> reports) => reports.ForEach(_rooms.Limit);

    /// <summary>Drops the measurements, because the cluster has changed.</summary>
    /// <remarks>The next plan is thorough: an overload just below the tolerance could otherwise begin moves hours later.</remarks>
    public void Forget()
    {
        _history.Clear();
        _isRelieving = true;
    }

    /// <summary>Notes that a partition is moving, for whatever reason.</summary>
    public void OnMoving() => _samplesSinceMove = 0;

    /// <summary>Notes that a planned move or split has begun.</summary>
    public void OnBegun(BalanceStep step, GroupMap map)
    {
        OnMoving();
        if (step is not PlannedMove { Move: var move })
        {
            Forget();
            return;
        }

        foreach (var node in map.Find(move.To)?.ListHolders() ?? [])
            _rooms.Reserve(node, _history.LoadOf(move.Partition).Copy);
    }

    /// <summary>Returns the next step; null if the cluster is in balance. Call it while no partition moves.</summary>
    /// <param name="tenants">All tenants and databases, except the default tenant.</param>
    /// <param name="resting">Partitions that have moved a short time ago, or whose move or split was taken back.</param>
    /// <param name="guarded">Ids of the tenants whose guards are known to forbid a split.</param>
    public BalanceStep? Next(
        GroupMap map, IEnumerable<(string Name, TenantRecord Record)> tenants, IReadOnlySet<uint> resting, IReadOnlySet<uint>? guarded = null)
    {
        if (!IsReady)
            return null;
        var layout = new ClusterLayout(map, tenants, _history, _rooms, limits, nameOf);
        // A node that holds all data gains little from a move.
        var moves = layout.Meters.NodeCount > 1 ? new MovePlanner(layout, resting) : null;
        var relief = moves?.Relieve(_isRelieving ? Tolerance.Continue : Tolerance.Begin);
        _overloadedSamples = relief is null ? 0 : _overloadedSamples;
        // Noise can lift a load just above the tolerance, but not for two whole histories.
        if (!_isRelieving && relief is not null && _overloadedSamples <= LoadHistory.Length && moves!.Relieve(Tolerance.Clear) is null)
            return null;
        _isRelieving = relief is not null;
        if (relief is not null)
            return relief;
        var splits = new SplitPlanner(layout, _shards, resting, guarded ?? new HashSet<uint>(), limits).Plan().ToList();
        var isCalm = _samplesSinceMove >= LoadHistory.Length;
        if (splits.Find(step => step is PlannedSplit) is { } split)
            return isCalm ? split : null;
        if (moves?.Spread() is { } spread)
            return spread;
        return splits.Where(_ => isCalm).Append(moves?.Explain()).OfType<BalanceWait>().MaxBy(wait => wait.NeedsAttention);
    }
}
