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

    /// <summary>The absences in the catalogue while this node leads the meta group (<see cref="AbsentMemberKeeper"/>). Thread-safe.</summary>
    public AbsencesRecord Recorded { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); } = AbsencesRecord.None;

    /// <summary>Returns the longer of the observed and the recorded absence of a member; zero if it is connected. Thread-safe.</summary>
    /// <param name="member">Number of the member.</param>
    /// <param name="recorded">Defaults to <see cref="Recorded"/>.</param>
    public TimeSpan AbsenceOf(ulong member, AbsencesRecord? recorded = null)
    {
        if (runtime.IsConnected(member))
            return TimeSpan.Zero;
        var observed = _awaySince.TryGetValue(member, out var since) ? (runtime.Now - since) / 1_000_000 : 0;
        return TimeSpan.FromMilliseconds(Math.Max(observed, (recorded ?? Recorded).Find(member)?.Ms ?? 0));
    }

    public bool IsDue(KeeperRound round) => runtime.Members.Members.Any(m => runtime.IsConnected(m.Number) == _awaySince.ContainsKey(m.Number));

    public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        _awaySince = runtime.Members.Members.Where(m => !runtime.IsConnected(m.Number))
            .ToDictionary(m => m.Number, m => _awaySince.GetValueOrDefault(m.Number, round.Now));
        return Task.CompletedTask;
    }
}
