using System.Runtime.InteropServices;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Raft;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>
/// Log time never advances faster than true time plus its allowed rate, also across changes of leader. The exception is a leader that
/// starts the log time because no node has told it the time since its start, or since the last leader whose entries its log contains. Only
/// the change of the difference to true time matters, not the difference itself (docs/inside/time.md).
/// </summary>
internal sealed class LogTimeSafety(Cluster cluster)
{
    private const long Slack = 2000;

    // A follower hears the time late after its leader was suspended. Its clock keeps the drift of that interval.
    private const long SlackOfNewLeader = 20_000;

    // For each group: the last committing leader, and the difference of its log time to true time in microseconds. A leader that no longer
    // commits may be isolated with a drifting clock.
    private readonly Dictionary<uint, (ulong Term, ulong Commit, long Error, long At)> _leaders = [];

    // For each group: the last term in which a leader started the log time. Later commits of an earlier leader do not count for the new
    // one.
    private readonly Dictionary<uint, ulong> _begunIn = [];

    // Time at which each follower last heard the log time.
    private readonly Dictionary<Replica, long> _heardAt = [];

    // Replicas that know the log time, and the term of the leader that told them. They must not start it again, unless their log contains
    // entries of a later leader when they campaign.
    private readonly Dictionary<Replica, ulong> _knowing = [];

    /// <summary>Checks a replica after a turn.</summary>
    /// <param name="process">The process.</param>
    /// <param name="replica">The replica.</param>
    public void Check(Process process, Replica replica)
    {
        ref var began = ref CollectionsMarshal.GetValueRefOrAddDefault(process.BeganTimeIn, replica.Group, out _);
        if (began != replica.Time.StartedInTerm)
        {
            if (_knowing.ContainsKey(replica))
                throw new SimulationViolationException(
                    $"time: node {process.Machine.Number} begins the time of group {replica.Group} in term {replica.Core.Term} with the wall "
                    + $"clocks, although it knew it");
            // The leader started the log time, so earlier values do not apply.
            began = replica.Time.StartedInTerm;
            cluster.WallTime.OnBegun();
            _leaders.Remove(replica.Group);
            _begunIn[replica.Group] = Math.Max(began, _begunIn.GetValueOrDefault(replica.Group));
        }

        var offset = replica.View.LogTimeOffset;
        var core = replica.Core;
        if (replica.Time.Offset != LogClock.Unknown)
            _knowing[replica] = core.Owner.LogTimeTerm;
        else if (core.Role == RaftRole.Candidate && _knowing.GetValueOrDefault(replica) < core.TermOf(core.LastIndex))
            _knowing.Remove(replica);
        if (core.Role != RaftRole.Leader)
            _heardAt[replica] = replica.Time.SyncedAt;
        if (core.Term < _begunIn.GetValueOrDefault(replica.Group))
            return;
        if (offset == LogClock.Unknown || core.Role != RaftRole.Leader || core.CommitIndex < core.State.Leadership!.FirstIndex)
            return;
        var now = cluster.Scheduler.Now;
        var error = offset + (process.Machine.Clock.Now / Microsecond) - (MachineClock.TrueUnixMilliseconds(
            cluster.Scheduler) * 1000) - (now % Millisecond / Microsecond);
        if (_leaders.TryGetValue(replica.Group, out var last))
        {
            if (core.Term < last.Term || core.CommitIndex <= last.Commit)
                return;
            // A new leader continues from the time it heard last, which may be older than the previous leader's last commit. Its clock has
            // drifted since.
            var unheard = Math.Clamp(process.Machine.Clock.Now - _heardAt.GetValueOrDefault(replica), 0, now);
            var since = core.Term == last.Term ? last.At : Math.Min(last.At, now - unheard);
            var allowed = ((now - since) / Microsecond * (10_000 + (3 * cluster.Options.DriftPerMillion)) / 1_000_000)
                + (core.Term == last.Term ? Slack : SlackOfNewLeader);
            if (error - last.Error > allowed)
            {
                throw new SimulationViolationException(
                    $"time: node {process.Machine.Number} leads group {replica.Group} in term {core.Term} with a time that is "
                    + $"{(error - last.Error) / 1000} ms further ahead of true time than {Show(now - last.At)} before, in term {last.Term}");
            }
        }

        // The first entry of a term may be older than the log time that its leader has started since. Only later entries determine
        // expiries.
        if (core.CommitIndex > core.State.Leadership!.FirstIndex)
            _leaders[replica.Group] = (core.Term, core.CommitIndex, error, now);
    }
}
