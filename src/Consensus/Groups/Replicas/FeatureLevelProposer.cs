using RaftKv.Consensus.Groups.Proposing;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Control;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// Raises the group to the cluster's feature level by one entry (<see cref="SetFeatureLevelCommand"/>), while this node
/// leads. Used by the shard's thread only.
/// </summary>
internal sealed class FeatureLevelProposer(Replica replica, IShardHost host) : IProposer
{
    private const long RetryAfter = 5_000_000;

    private bool _isUnderWay;
    private long _notBefore;

    /// <summary>
    /// Monotonic time of the next attempt. <see cref="long.MaxValue"/> if the group has the cluster's level or another
    /// node leads.
    /// </summary>
    public long NextDeadline =>
        _isUnderWay || replica.Core.Role != RaftRole.Leader || replica.Machine.Level >= host.FeatureLevel ? long.MaxValue : _notBefore;

    public void ProposeIfDue(long now)
    {
        if (NextDeadline > now)
            return;
        using var command = new PooledBuffer();
        var level = host.FeatureLevel;
        SetFeatureLevelCommand.Encode(command, level, beginsAtDate: level == SetFeatureLevelCommand.DatedLevel && replica.Proposals.IsNewDataGroup);
        _isUnderWay = replica.Proposals.TryPropose(command.Span, this, default);
        _notBefore = now + RetryAfter;
    }

    void IProposer.OnApplied(in ProposalTag tag, ReadOnlySpan<byte> result) => _isUnderWay = false;

    void IProposer.OnLost(in ProposalTag tag) => _isUnderWay = false;
}
