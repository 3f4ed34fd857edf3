using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Proposing;
using RaftKv.Consensus.Raft;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>Stores in a data group how far the wall clocks are from its log time, while this node leads. Used by the shard's thread only.</summary>
/// <remarks>Invariant: the dates of messages follow the wall clocks of a majority (<c>ClockTests</c>).</remarks>
internal sealed class WallLeadProposer(Replica replica, WallClocks clocks, OutageReporter outages) : IProposer
{
    /// <summary>Nanoseconds for which a difference must last. A late report looks like a wrong clock for a moment.</summary>
    private const long Patience = 4_000_000_000;

    private long _dueAt = long.MaxValue;
    private long _noticedLead;

    /// <summary>Monotonic time of the next attempt; <see cref="long.MaxValue"/> if none is planned.</summary>
    public long NextDeadline => NewLead is null ? long.MaxValue : _dueAt == long.MaxValue ? replica.Now : _dueAt;

    /// <summary>The lead that this node has to store; null if there is none.</summary>
    private long? NewLead => replica.Core.Role == RaftRole.Leader && clocks.LeadOver(replica.Time.Offset) is { } lead
        && !IsNear(lead, replica.Machine.WallLead) && replica.Group != NodeConfiguration.MetaGroup
        && replica.Machine.Level >= FeatureLevel.Of(CommandKind.SetWallLead) ? lead : null;

    public void ProposeIfDue(long now)
    {
        if (NewLead is not { } lead)
        {
            _dueAt = long.MaxValue;
        }
        else if (_dueAt == long.MaxValue || now > _dueAt + Patience || !IsNear(lead, _noticedLead))
        {
            (_dueAt, _noticedLead) = (now + Patience, lead);
        }
        else if (now >= _dueAt)
        {
            _dueAt = now + Patience;
            using var command = new PooledBuffer();
            SetWallLeadCommand.Encode(command, new GroupTime(0, lead).Shift);
            if (replica.Proposals.TryPropose(command.Span, this, default))
                outages.OnUnawaitedEntry();
        }
    }

    void IProposer.OnApplied(in ProposalTag tag, ReadOnlySpan<byte> result) => _dueAt = long.MaxValue;

    void IProposer.OnLost(in ProposalTag tag) => _dueAt = long.MaxValue;

    private static bool IsNear(long lead, long other) => Math.Abs(lead - other) < GroupTime.LargestIgnoredLead;
}
