using RaftKv.Consensus.Groups.Proposing;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// Compares the state hashes of a group's replicas within seconds of a change, and before a state is sent, while this
/// node leads. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// 1. An entry makes each replica remember its state hash at that index. 2. Followers report the hash in their
/// heartbeat acknowledgements. 3. The next such entry names the hash that a quorum has.
/// A comparison behind a snapshot's index is enough, because hashes that have differed once never become equal again.
/// Invariant: a replica with another hash halts, the leader included (StateComparisonTests, StateHashTests).
/// Invariant: a state is sent only after a quorum had the leader's hash behind its index, unless no quorum can report
/// one (StateRepairTests).
/// </remarks>
internal sealed class StateComparer(Replica replica) : IProposer
{
    /// <summary>Nanoseconds between two comparisons of a group that changes all the time.</summary>
    private const long Interval = 5_000_000_000;

    /// <summary>Nanoseconds in which followers apply the entry and report their hashes.</summary>
    private const long ReportTime = 500_000_000;

    /// <summary>Nanoseconds after which hashes that no quorum has reported are replaced by newer ones.</summary>
    private const long Patience = 30_000_000_000;

    private readonly Dictionary<ulong, StateMark> _reported = [];
    private bool _isUnderWay;
    private long _steppedAt = -Patience;
    private long _proposedAt = -Patience;

    // Index of the state that waits to be sent; 0 for none.
    private ulong _requestedIndex;

    /// <summary>
    /// Monotonic time of the next step. <see cref="long.MaxValue"/> if there is nothing to compare or another node
    /// leads.
    /// </summary>
    public long NextDeadline =>
        _isUnderWay || replica.Core.Role != RaftRole.Leader || !(replica.Machine.HasToCompareStates || HasRequest) ? long.MaxValue
        : _steppedAt + (HasRequest || replica.Machine.StateMark.Index > replica.Machine.ChangedAt ? ReportTime : Interval);

    private bool HasRequest => _requestedIndex > 0 && replica.Machine.StateMark.Index <= _requestedIndex;

    /// <summary>Stores the hash that a follower has reported.</summary>
    public void OnReported(HeartbeatAcknowledged message) => _reported[message.From] = message.StateMark;

    /// <summary>Compares the replicas at once, because the state of this index waits to be sent.</summary>
    public void Request(ulong index)
    {
        if (replica.Machine.Level == FeatureLevel.First)
            return;
        _requestedIndex = index;
        _steppedAt = replica.Now - ReportTime;
    }

    /// <summary>True if this leader may send its state of an index to a follower.</summary>
    public bool MaySend(ulong index, ulong peer)
    {
        var mark = replica.Machine.StateMark;
        if (replica.Machine.Level == FeatureLevel.First || (mark.Index > index && HasQuorum(mark, mark.Hash)))
            return true;
        // A group of three must go on while one node is down and another one needs a snapshot. A follower whose state
        // differs can wait: its log is complete.
        return replica.Core.StatusOf(peer).StateRequest != StateRequest.Differs
            && Quorums.Tally(replica.Core.Configuration, voter => voter == replica.Core.Self || IsReporting(voter)) == VoteResult.Lost;
    }

    public void ProposeIfDue(long now)
    {
        if (NextDeadline > now)
            return;
        _steppedAt = now;
        var agreed = FindAgreedMark(replica.Machine.StateMark);
        if (agreed is null && !HasRequest && now - _proposedAt < Patience)
            return;
        using var command = new PooledBuffer();
        CompareStatesCommand.Encode(command, agreed ?? default);
        _isUnderWay = replica.Proposals.TryPropose(command.Span, this, default);
        // No hashes will follow a refused entry, so the next step does not wait for them.
        if (_isUnderWay)
            _proposedAt = now;
    }

    void IProposer.OnApplied(in ProposalTag tag, ReadOnlySpan<byte> result) => _isUnderWay = false;

    void IProposer.OnLost(in ProposalTag tag) => (_isUnderWay, _proposedAt) = (false, -Patience);

    /// <summary>
    /// Returns the mark with the hash that a quorum has; null while there is none and a voter may still report. If all
    /// have reported, the correct state is unknown. Then the most frequent hash counts, or else the leader's, because
    /// clients were answered from its state.
    /// </summary>
    private StateMark? FindAgreedMark(StateMark mark)
    {
        if (mark.Index == 0)
            return null;
        var voters = replica.Core.Configuration.Voters.Union(replica.Core.Configuration.Outgoing).ToList();
        var hashes = voters.Select(voter => HashOf(voter, mark)).OfType<ulong>().GroupBy(hash => hash)
            .OrderByDescending(same => same.Count()).ThenByDescending(same => same.Key == mark.Hash).Select(same => same.Key).ToList();
        foreach (var hash in hashes)
        {
            if (HasQuorum(mark, hash))
                return mark with { Hash = hash };
        }

        var isComplete = !voters.Exists(voter => HashOf(voter, mark) is null && HasState(voter));
        return isComplete ? mark with { Hash = hashes.FirstOrDefault(mark.Hash) } : null;
    }

    private bool HasQuorum(StateMark mark, ulong hash) =>
        Quorums.Tally(replica.Core.Configuration, voter => HashOf(voter, mark) == hash) == VoteResult.Won;

    private ulong? HashOf(ulong voter, StateMark mark) =>
        voter == replica.Core.Self ? mark.Hash
        : _reported.TryGetValue(voter, out var reported) && reported.Index == mark.Index ? reported.Hash
        : null;

    /// <summary>False if a voter needs the state before it can have a hash.</summary>
    private bool HasState(ulong voter) => replica.Core.StatusOf(voter) is { StateRequest: StateRequest.None, IsWaitingForSnapshot: false };

    /// <summary>True if a voter is going to report its next hash soon: it is connected and applies entries.</summary>
    private bool IsReporting(ulong voter) =>
        HasState(voter) && replica.IsConnected(ReplicaId.NodeOf(voter)) && replica.Core.StatusOf(voter).CanLead != false;
}
