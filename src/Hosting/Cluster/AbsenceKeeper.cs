using RaftKv.Consensus.Groups.Node;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Notes since when members are unreachable. <see cref="PlacementKeeper"/> cannot do that itself: during a long run, it would miss that a
/// member was back for a while.
/// </summary>
internal sealed class AbsenceKeeper(NodeRuntime runtime) : IKeeper
{
    // Replaced, never changed, because other threads read it.
    private volatile Dictionary<ulong, long> _awaySince = [];

    /// <summary>Returns the nanoseconds for which a member has been unreachable; 0 if it is connected. Thread-safe.</summary>
    public long AbsenceOf(ulong member) => !runtime.IsConnected(member) && _awaySince.TryGetValue(member, out var since) ? runtime.Now - since : 0;

    public bool IsDue(KeeperRound round) => runtime.Members.Members.Any(m => runtime.IsConnected(m.Number) == _awaySince.ContainsKey(m.Number));

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        _awaySince = runtime.Members.Members.Where(m => !runtime.IsConnected(m.Number))
            .ToDictionary(m => m.Number, m => _awaySince.GetValueOrDefault(m.Number, round.Now));
        return Task.CompletedTask;
    }
}
