using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Raft;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>
/// Committed entries stay (reliability properties 2 to 4): an index has the same committed term on every node (log matching), every later
/// leader has the entry (leader completeness), and an entry of the leader's own term commits only after a quorum of the current
/// configuration has synced it.
/// </summary>
internal sealed class CommitSafety(Cluster cluster)
{
    private readonly Dictionary<uint, List<Committed>> _committed = [];
    private readonly Dictionary<(ulong Node, uint Group), Seen> _seen = [];

    /// <param name="Term">Term of the entry.</param>
    /// <param name="In">Term in which it was committed, or a later one.</param>
    private readonly record struct Committed(ulong Term, ulong In);

    private sealed record Seen(Replica Replica, ulong Term, ulong Commit, bool Led, Configuration Configuration);

    /// <summary>Checks a replica after a turn.</summary>
    public void Check(Process process, Replica replica)
    {
        var core = replica.Core;
        var key = (process.Machine.Number, replica.Group);
        var leads = core.Role == RaftRole.Leader;
        var before = _seen.GetValueOrDefault(key);
        if (before is not null && before.Replica == replica && before.Term == core.Term && before.Commit == core.CommitIndex && before.Led == leads
            && ReferenceEquals(before.Configuration, core.Configuration))
            return;
        _seen[key] = new Seen(replica, core.Term, core.CommitIndex, leads, core.Configuration);
        var committed = CommittedOf(replica.Group);
        if (leads && (before is null || before.Replica != replica || before.Term != core.Term || !before.Led))
            CheckCompleteness(process, replica, committed);
        if (before?.Replica == replica && core.CommitIndex < before.Commit)
            throw new SimulationViolationException(
                $"group {replica.Group}: node {process.Machine.Number}'s commit index went from {before.Commit} back to {core.CommitIndex}");
        CheckMatching(process, replica, committed);
        if (core.CommitIndex > (ulong)committed.Count && !(process.Machine.IsDamaged && KnowsOnlyItsStart(replica)))
            Commit(process, replica, committed, before?.Replica == replica ? before.Configuration : core.Configuration);
    }

    /// <summary>True at the limit of docs/inside/log.md: behind damage, a log begins after an entry that was never committed.</summary>
    public bool BeginsBehindUncommittedEntry(Replica replica)
    {
        var (start, committed) = (replica.Core.CommitIndex, CommittedOf(replica.Group));
        return KnowsOnlyItsStart(replica) && (start > (ulong)committed.Count || committed[(int)start - 1].Term != replica.Core.TermOf(start));
    }

    // A replica without a state takes the start of its log for committed.
    private static bool KnowsOnlyItsStart(Replica replica) =>
        replica.Core.CommitIndex == replica.Core.FirstIndex - 1 && replica.Machine.Applied.Index < replica.Core.CommitIndex;

    private List<Committed> CommittedOf(uint group)
    {
        if (!_committed.TryGetValue(group, out var known))
            _committed.Add(group, known = []);
        return known;
    }

    private static void CheckCompleteness(Process process, Replica replica, List<Committed> committed)
    {
        var core = replica.Core;
        for (var index = Math.Max(core.FirstIndex - 1, 1); index <= (ulong)committed.Count; index++)
        {
            // A leader of an earlier term can be elected late, by delayed votes.
            var (term, committedIn) = committed[(int)index - 1];
            if (committedIn < core.Term && core.TermOf(index) != term)
                throw new SimulationViolationException(
                    $"leader completeness: node {process.Machine.Number} leads group {replica.Group} in term {core.Term} without entry {index} of "
                    + $"term {term}, which is committed (it has term {core.TermOf(index)} there, its log ends at {core.LastIndex})");
        }
    }

    private static void CheckMatching(Process process, Replica replica, List<Committed> committed)
    {
        var core = replica.Core;
        var index = Math.Min(core.CommitIndex, (ulong)committed.Count);
        if (index >= core.FirstIndex && index > 0 && core.TermOf(index) != committed[(int)index - 1].Term)
            throw new SimulationViolationException(
                $"log matching: group {replica.Group}, entry {index} is committed with term {committed[(int)index - 1].Term}; node "
                + $"{process.Machine.Number} takes its own of term {core.TermOf(index)} for committed");
    }

    private void Commit(Process process, Replica replica, List<Committed> committed, Configuration configurationBefore)
    {
        var core = replica.Core;
        var term = core.TermOf(core.CommitIndex);
        for (var index = (ulong)committed.Count + 1; index <= core.CommitIndex; index++)
            committed.Add(new Committed(index >= core.FirstIndex ? core.TermOf(index) : term, core.Term));

        // A follower can be the first to report it, if the leader ended right after the commit.
        if (core.Role != RaftRole.Leader)
            return;
        if (term != core.Term)
            throw new SimulationViolationException(
                $"group {replica.Group}: node {process.Machine.Number}, leader of term {core.Term}, committed by counting entry "
                + $"{core.CommitIndex} of term {term}");
        long Holds(ulong voter)
        {
            var machine = cluster.MachineOf(voter);
            // Each node drops the replicas of a removed group when it learns of the removal.
            var isRemoved = machine.Process?.Node.Runtime.Groups is { } groups && replica.Group <= groups.HighestNumber && replica.Group != 0
                && groups.Find(replica.Group) is null;
            return machine.IsDamaged || isRemoved || machine.Ledger.Group(replica.Group).Covers(core.CommitIndex, term) ? 1 : 0;
        }

        // The configuration may have changed in the same turn, since a joint one is left at once. Either the previous or the current one
        // must have agreed.
        if (Quorums.HighestReached(core.Configuration, Holds) < 1 && Quorums.HighestReached(configurationBefore, Holds) < 1)
            throw new SimulationViolationException(
                $"commit by quorum: node {process.Machine.Number} committed entry {core.CommitIndex} of term {term} in group {replica.Group} "
                + $"under {core.Configuration}, but only the disks of "
                + $"{string.Join(", ", cluster.Machines.Where(m => Holds(m.Number) == 1).Select(m => m.Name))} hold it");
    }
}
