using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Proposing;

/// <summary>
/// Stops the lease clock of locks for each outage: a time in which the group is not known to have worked. A group works while its leader
/// accepts renewals, hears a quorum, and commits its entries. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: a report precedes all other commands after an outage, and is the first command of each term. If one leader could not commit
/// its report, the next report includes that outage (LockOutageTests).
/// Invariant: a group with locks is never quiescent, so a time without heartbeats is always an outage (LockOutageTests).
/// Invariant: a new leader proposes nothing while it must await its <see cref="InheritedEntries"/> (LockOutageTests).
/// </remarks>
internal sealed class OutageReporter(
    RaftCore core, StateMachine machine, InheritedEntries inherited, ReplicaTime logTime, DiskHealth health, ShardContext context)
{
    /// <summary>Election timeouts that a commit may take. Otherwise the large writes of one tenant would keep the locks of others alive.</summary>
    private const int TimeoutsPerCommit = 3;

    private static readonly byte[] Renewal = EncodeRenewal();

    private readonly long _tolerated = context.Configuration.Raft.ElectionTimeout;

    // Log time until which all outages are known to be in the committed log. The first report of a term counts from it.
    private long _reportedUntil;
    private ulong _reportedInTerm;

    // Monotonic times of this node's leadership.
    private long _observedAt, _workedAt;
    private long? _outageSince;
    private (ulong Index, long At) _progress;

    // The latest run of entries in this term for which no owner waits: the index before it, and its last index.
    private (ulong After, ulong Last) _unawaited;

    // The last entry at the latest search for locks, and the result.
    private (ulong Index, bool IsFree) _search;

    private bool MayHaveLocks => machine.LeaseClock is not null && _search != (core.LastIndex, true);

    private ulong LastAwaitedIndex => core.LastIndex == _unawaited.Last ? _unawaited.After : core.LastIndex;

    private bool IsStalled => context.Now - _workedAt > _tolerated;

    /// <summary>Call before the core's tick, which sends heartbeats and may end the leadership.</summary>
    public void Tick(bool isHalted)
    {
        if (core.Role == RaftRole.Leader && _reportedInTerm == core.Term)
        {
            Observe(isHalted);
            SearchLocksIfIdle();
            var answered = Math.Min(core.QuorumContactAt, _progress.At);
            if (answered != long.MinValue && !core.HasUnreportedWait)
                RecordWorked(core.Term, ToLogTime(answered));
        }
        else
        {
            core.Owner.HasUnreportedWait = false;
        }

        core.Owner.MustStayAwake = MayHaveLocks;
    }

    /// <summary>Notes a heartbeat of the leader. One with uncommitted entries proves nothing: a renewal among them can still be lost.</summary>
    public void OnHeartbeat(Heartbeat heartbeat)
    {
        if (heartbeat.CommitIndex >= heartbeat.LastIndex)
            RecordWorked(heartbeat.Term, heartbeat.LogTime);
    }

    /// <summary>Notes that the group was quiescent until a monotonic time. A leader of version 0.4 or earlier allows that beside locks.</summary>
    public void OnQuiescentUntil(long time)
    {
        if (machine.Level < KeepClaimsCommand.Level)
            RecordWorked(core.Term, ToLogTime(time));
    }

    /// <summary>
    /// Notes that the last entry is a report or a removal of expired keys. No owner waits for it, so its delay is no outage. Otherwise each
    /// slow report would cause the next one, and each slow attempt to remove a lock would postpone that lock's end (OutageReporterTests).
    /// </summary>
    public void OnUnawaitedEntry() => _unawaited = (core.LastIndex - 1 == _unawaited.Last ? _unawaited.After : core.LastIndex - 1, core.LastIndex);

    /// <summary>Reports an outage that has ended. The time until the report is a part of it, so an idle leader must not wait for a command.</summary>
    public void ReportIfEnded()
    {
        if (_reportedInTerm != core.Term || (_outageSince is not null && AcceptsRenewals(isHalted: false)))
            TryReport(isHalted: false);
    }

    /// <summary>Proposes a report if one is due. Returns false if no other command may be proposed now.</summary>
    public bool TryReport(bool isHalted)
    {
        if (_reportedInTerm != core.Term)
            return TryBeginTerm(isHalted);
        if (_observedAt != context.Now || _outageSince is not null)
            Observe(isHalted);
        if (_outageSince is not { } since)
            return true;
        // A report covers only the time since the previous entry. But a leader that refuses renewals may need a command to recover.
        if ((IsStalled && AcceptsRenewals(isHalted)) || !Propose((context.Now - since) / 1_000_000))
            return false;
        core.OnWaitReported();
        SetOutage(IsStalled ? context.Now : null);
        return true;
    }

    private static byte[] EncodeRenewal()
    {
        using var command = new PooledBuffer();
        RenewLocksCommand.EncodeEmpty(command);
        return command.Span.ToArray();
    }

    private bool TryBeginTerm(bool isHalted)
    {
        // A halted group must still accept an operator's command.
        if (!isHalted && inherited.MustBeAwaited)
            return false;
        _unawaited = default;
        // After a restart of this node only the time of the last entry is known.
        var time = Math.Max(0, logTime.Now - Math.Max(_reportedUntil, isHalted ? machine.LedUntil : inherited.LedUntil));
        if (machine.LeaseClock is not null && !Propose(time))
            return false;
        _reportedInTerm = core.Term;
        Reset();
        return true;
    }

    private void Observe(bool isHalted)
    {
        _observedAt = context.Now;
        if (!MayHaveLocks)
        {
            Reset();
            return;
        }

        if (IsStalled)
            SetOutage(_outageSince ?? _workedAt);
        // Below this level nothing keeps the claim of an owner that waits for an answer, so the group works only while it answers.
        var index = machine.Level >= KeepClaimsCommand.Level ? core.CommitIndex : core.AppliedIndex;
        var timeouts = index >= core.CommitIndex ? TimeoutsPerCommit : 1;
        if (index != _progress.Index || index >= LastAwaitedIndex)
            _progress = (index, context.Now);
        if (AcceptsRenewals(isHalted) && core.TransferTarget == 0)
            _workedAt = Math.Max(_workedAt, Math.Min(core.QuorumHeardAt, _progress.At + ((timeouts - 1) * _tolerated)));
    }

    private bool AcceptsRenewals(bool isHalted) =>
        !isHalted && !RevisionRaiser.AwaitsUpgrade(machine, context) && health.RefusalOfProposal(machine.State.Group, Renewal) is null;

    private void Reset()
    {
        (_workedAt, _progress.At) = (context.Now, context.Now);
        SetOutage(null);
    }

    private void SetOutage(long? since) => (_outageSince, core.Owner.HasUnreportedWait) = (since, since is not null);

    private void SearchLocksIfIdle()
    {
        if (_search.Index != core.LastIndex && machine is { IsInSlices: false, LeaseClock: not null } && machine.Applied.Index == core.LastIndex
            && logTime.Now - core.LastTimestamp > _tolerated / 1_000_000)
            _search = (core.LastIndex, !machine.MayHaveLocks());
    }

    private long ToLogTime(long time) => logTime.Now - ((context.Now - time) / 1_000_000);

    private void RecordWorked(ulong term, long time)
    {
        if (machine.LeaseClock is { } clock && clock.Term == term)
            _reportedUntil = Math.Max(_reportedUntil, time);
    }

    private bool Propose(long milliseconds)
    {
        using var command = new PooledBuffer();
        NoteOutageCommand.Encode(command, milliseconds);
        if (core.Propose(command.Span, logTime.Now, context.Now, out _) != ProposeStatus.Accepted)
            return false;
        OnUnawaitedEntry();
        Sometimes.Reached(Sometimes.LeaseClockStood);
        return true;
    }
}
