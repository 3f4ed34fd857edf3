using RaftKv.Consensus.Groups.Node;
using RaftKv.Hosting.Node;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Adds up the absences of members in the catalogue while this node leads the meta group, and removes a member that has been away for long and
/// holds nothing. One object serves one leadership.
/// </summary>
/// <remarks>
/// The record has durations of the monotonic clock, and no dates. So a wall clock that jumps adds nothing to them, and neither does the time in
/// which the cluster is switched off or has no leader.
/// Invariant: an absence survives restarts, ends with a connection, and grows only under a leader: <c>AbsentMemberTests</c>.
/// Invariant: a member with a replica or a vote is never removed: <c>AbsentMemberTests</c>.
/// </remarks>
internal sealed class AbsentMemberKeeper(MemberDirectory members, AbsenceKeeper absences, OpenNode node, TimeSpan lostAfter) : IKeeper
{
    /// <summary>Absence after which a member is removed, unless <see cref="RaftKvOptions.ReplaceLostNodesAfter"/> is longer.</summary>
    public static readonly TimeSpan RemovalTime = TimeSpan.FromDays(1);

    /// <summary>Milliseconds between two writes of a growing absence. A change of the leader loses at most this time.</summary>
    private const long WriteInterval = 60_000;

    /// <summary>Maximum milliseconds that one round adds. A longer gap means that this process or its machine was suspended.</summary>
    private const long MaxRound = 5_000;

    /// <summary>Milliseconds for which this leader itself must have missed a member before it removes it. After a start, members are late.</summary>
    private const long MinObserved = 60_000;

    private readonly NodeRuntime _runtime = node.Runtime;
    private readonly long _lostMs = (long)lostAfter.TotalMilliseconds;
    private readonly long _removalMs = (long)Math.Max(RemovalTime.TotalMilliseconds, lostAfter.TotalMilliseconds);

    // The disconnected members, each with the milliseconds that this leader has observed.
    private readonly Dictionary<ulong, long> _observed = [];

    // Absences from before this leadership that no connection has ended since; null until the record was read.
    private Dictionary<ulong, Absence>? _inherited;
    private AbsencesRecord _stored = AbsencesRecord.None;
    private long? _lastRound;

    public bool IsDue(KeeperRound round)
    {
        var now = round.Now / 1_000_000;
        var elapsed = Math.Min(now - (_lastRound ?? now), MaxRound);
        _lastRound = now;
        foreach (var member in _runtime.Members.Members)
        {
            if (_runtime.IsConnected(member.Number))
            {
                _observed.Remove(member.Number);
                _inherited?.Remove(member.Number);
            }
            else
            {
                _observed[member.Number] = _observed.TryGetValue(member.Number, out var before) ? before + elapsed : 0;
            }
        }

        // A node that is alone has no absences, and need not read them.
        return _inherited is null ? _runtime.Members.Members.Count > 1
            : (_observed.Count > 0 || _stored.Members.Count > 0) && (ShouldWrite() || ListRemovable().Any());
    }

    public async Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
    {
        if (_inherited is null)
        {
            absences.Recorded = _stored = await members.Records.ReadAbsencesAsync(cancellationToken).ConfigureAwait(false);
            _inherited = _stored.Members.Where(m => !_runtime.IsConnected(m.Number)).ToDictionary(m => m.Number);
            cancellationToken.Register(() => absences.Recorded = AbsencesRecord.None);
        }

        if (ShouldWrite())
        {
            cancellationToken.ThrowIfCancellationRequested();
            var next = absences.Recorded = _stored with { Members = [.. ListAbsences()] };
            await members.Records.WriteAbsencesAsync(next, cancellationToken).ConfigureAwait(false);
            _stored = next;
        }

        foreach (var absence in ListRemovable().ToList())
            await members.RemoveAbsentAsync(absence, cancellationToken).ConfigureAwait(false);
    }

    private IEnumerable<Absence> ListAbsences() =>
        from member in _runtime.Members.Members
        where _observed.ContainsKey(member.Number)
        let before = _inherited!.GetValueOrDefault(member.Number) ?? new Absence(member.Number)
        select before with
        {
            Ms = before.Ms + _observed[member.Number],
            Incarnation = node.Peers?.IncarnationOf(member.Number) is > 0 and var known ? known : before.Incarnation,
        };

    /// <summary>True if a recorded absence has ended, or an absence has grown enough or made its member lost.</summary>
    private bool ShouldWrite()
    {
        var current = ListAbsences().ToList();
        return _stored.Members.Any(stored => !current.Exists(now => now.Number == stored.Number && now.Ms >= stored.Ms))
            || current.Exists(now => (_stored.Find(now.Number)?.Ms ?? 0) is var stored
                && ((stored <= _removalMs && now.Ms - stored >= WriteInterval) || (stored <= _lostMs && now.Ms > _lostMs)));
    }

    private IEnumerable<Absence> ListRemovable() => ListAbsences().Where(a => a.Ms > _removalMs && _observed[a.Number] >= MinObserved
        && !_runtime.Groups.Groups.Any(g => g.HasCopyOn(a.Number)) && !Majorities.Votes(a.Number, _runtime.Meta.Configuration));
}
