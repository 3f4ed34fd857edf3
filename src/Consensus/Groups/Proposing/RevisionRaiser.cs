using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;

namespace RaftKv.Consensus.Groups.Proposing;

/// <summary>
/// Raises the revisions of a data group to the <see cref="RevisionClock"/> when the group starts. Its replicas cannot know whether their
/// directories are old copies, whose log has already been continued once. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: after a start of all replicas, a raise precedes each command that can give a revision (GrowingTokenTests). So a replica that has
/// applied such a command of a running leader needs no raise when it leads, and an ordinary failover has none.
/// </remarks>
internal sealed class RevisionRaiser(RaftCore core, StateMachine machine, ReplicaTime time, ShardContext context)
{
    private readonly ulong _floor = context.Configuration.RevisionFloor;
    private readonly bool _isDataGroup = machine.State.Group != NodeConfiguration.MetaGroup;
    private bool _hasSeenGroupRun;
    private ulong _raisedInTerm;

    public bool IsDue => _raisedInTerm != core.Term && (!_hasSeenGroupRun || machine.RaisedRevision <= _floor)
        && _isDataGroup && machine.Level >= RevisionClock.Level;

    /// <summary>
    /// The date by the wall clocks of a majority. While some are unknown, the log time makes up for one that is behind. This node's own clock
    /// counts only if nothing else tells the length of the stop.
    /// </summary>
    private long Date => context.WallClocks switch
    {
        { AreAllKnown: true } clocks => LogClock.TimeFrom(clocks.Reference, context.Now),
        { Reference: LogClock.Unknown } clocks when !clocks.Memory.StartOffsetOf(machine.State.Group).IsCertain => Math.Max(time.Now, clocks.Own),
        var clocks => Math.Max(time.Now, LogClock.TimeFrom(clocks.Reference, context.Now)),
    };

    /// <summary>True if a group holds its writes until it has the feature level for a raise.</summary>
    public static bool AwaitsUpgrade(StateMachine machine, ShardContext context) =>
        machine.Level < RevisionClock.Level && machine.State.Group != NodeConfiguration.MetaGroup && context.Host.AwaitsUpgrade;

    public void OnApplied(in LogEntry entry) => _hasSeenGroupRun = _hasSeenGroupRun
        || (entry.Term == core.Term && core.LeaderId != 0 && entry is { Kind: EntryKind.Command, Payload.Length: >= CommandEnvelope.Size }
            && CommandEnvelope.Kind(entry.Payload.Span) != CommandKind.NoteOutage);

    /// <summary>Proposes a raise if one is due. Returns false if no other command may be proposed now.</summary>
    public bool TryRaise()
    {
        if (!IsDue)
            return true;
        using var command = new PooledBuffer();
        RaiseRevisionsCommand.Encode(command, RevisionClock.Above(_floor, Date));
        if (core.Propose(command.Span, time.Now, context.Now, out _) != ProposeStatus.Accepted)
            return false;
        _raisedInTerm = core.Term;
        return true;
    }
}
