using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;

namespace RaftKv.Consensus.Raft;

/// <summary>
/// Elections as seen by the candidate: first a pre-vote, which changes no term (thesis 9.6), then the vote (thesis
/// 3.4).
/// Invariant: vote requests are sent only after term, own vote and the last log entry are durable (RaftSafetyTests).
/// Otherwise:
/// 1. A candidate with entry 7 requests votes in term 5 and crashes before entry 7 is on its disk.
/// 2. It restarts with a log up to entry 6 and campaigns in term 5 again.
/// 3. Votes for the log up to entry 7 arrive and elect a leader that lacks entry 7.
/// Invariant: a candidate leads only after its own vote is durable (RaftSafetyTests). Otherwise it could lead the
/// same term twice.
/// Invariant: the target of a transfer that cannot lead refuses at once, so proposals do not wait (LeadershipTests).
/// Invariant: a node that stops campaigns late, so nodes that stop together do not raise the term, and a draining one leaves no majority
/// without a leader (LeadershipTests).
/// </summary>
internal sealed class Election
{
    private readonly RaftState _state;
    private readonly Dictionary<ulong, bool> _votes = [];
    private readonly Func<ulong, bool?> _voteOf;

    // Each replica's latest pre-vote request, which names the end of its log, and the time of its arrival.
    private readonly Dictionary<ulong, (PreVoteRequest Request, long At)> _requests = [];

    // Voters that campaign at the same time as this pre-candidate, and will give way to it.
    private readonly HashSet<ulong> _yielding = [];

    // Replicas that campaigned before this pre-candidate and have not answered it, each with the end of the wait for its answer.
    private readonly Dictionary<ulong, long> _rivals = [];
    private long _oldLeaseUntil;
    private bool _isTransfer;

    // Silences of the leader, each named by its start: the one during which the leader was asked, and the one during which it has answered.
    private long? _askedSilence;
    private long? _answeredSilence;

    // The last silence in which this replica wanted to campaign while its node was stopping, and the time from which it may.
    private (long Silence, long End)? _stoppingWait;

    public Election(RaftState state)
    {
        _state = state;
        _voteOf = node => _votes.TryGetValue(node, out var granted) ? granted : null;
    }

    private bool MayLeaderBeBusy => _state.LeaderId != 0 && _state.IsConnected(_state.LeaderId) && _state.Timer.LostLeader == 0
        && _state.Now - _state.Follower.HeardAt < _state.Options.BusyTimeout && _answeredSilence != _state.Follower.HeardAt;

    /// <summary>True if the granted votes and the outstanding ones of connected voters make a quorum.</summary>
    private bool CanWin => Quorums.Tally(_state.Configuration, voter => _voteOf(voter) ?? _state.IsConnected(voter)) == VoteResult.Won;

    /// <summary>True if a rival may have won its pre-vote without this replica. A second candidate could split the vote.</summary>
    private bool MayRivalBeCandidate => _rivals.Any(rival => _state.Now < rival.Value && _state.IsConnected(rival.Key))
        && Quorums.Tally(_state.Configuration, voter => voter != _state.Self && _state.IsConnected(voter)) == VoteResult.Won;

    /// <summary>
    /// The election timer has expired. A connected leader may be busy, or may have stepped down. So it gets a pre-vote request first,
    /// which it answers in the second case (BusyPeerTests).
    /// </summary>
    public void OnTimeout()
    {
        if (!MayLeaderBeBusy)
        {
            Campaign();
            return;
        }

        // The first request also wakes quiescent voters, so that they notice the silence too. Their answers do not count.
        foreach (var voter in OtherVoters())
        {
            if (voter != _state.LeaderId && _askedSilence != _state.Follower.HeardAt)
                RequestPreVote(voter);
        }

        _askedSilence = _state.Follower.HeardAt;
        _state.Timer.OnPreVoteSent(_state.Now, canWin: false);
        RequestPreVote(_state.LeaderId);
    }

    /// <summary>Starts a pre-vote, because the election timer has expired or the owner has requested an election.</summary>
    public void Campaign()
    {
        if (_state.Role == RaftRole.Leader || !_state.CanCampaign || MustLetOthersCampaign())
        {
            _state.Timer.OnPreVoteSent(_state.Now, canWin: false);
            return;
        }

        if (_state.Role != RaftRole.PreCandidate)
        {
            _yielding.Clear();
            FindRivals();
        }

        _state.BecomePreCandidate();
        _votes.Clear();
        _votes[_state.Self] = true;
        _state.Timer.OnPreVoteSent(_state.Now, CanWin);
        foreach (var voter in OtherVoters())
            RequestPreVote(voter);
        CountPreVotes();
    }

    /// <summary>
    /// The leader transfers its leadership to this replica. There is no pre-vote, and voters ignore the lease of that
    /// leader. A replica that cannot lead refuses at once, because the leader accepts no proposals until the transfer
    /// ends.
    /// </summary>
    public void OnTimeoutNow(ulong leader)
    {
        if (_state.AcceptsLeadership)
        {
            RequestVotes(transfer: true);
            return;
        }

        Sometimes.Reached(Sometimes.TransferRefused);
        _state.SendInTerm(new HeartbeatAcknowledged { From = _state.Self, To = leader, Term = _state.Term, SentAtEcho = long.MinValue });
    }

    /// <summary>
    /// Another replica campaigns. If all connected voters do so and will give way to this one, their requests count as pre-votes.
    /// That saves half a round trip after the death of a leader.
    /// </summary>
    public void OnPreVoteRequest(PreVoteRequest request)
    {
        _requests[request.From] = (request, _state.Now);
        if (_state.Role != RaftRole.PreCandidate || request.Term != _state.Term + 1 || _state.Voter.HasPriority(request))
            return;
        _yielding.Add(request.From);
        if (OtherVoters().Any(voter => _state.IsConnected(voter) && !_yielding.Contains(voter)))
            return;
        foreach (var voter in _yielding)
            _votes[voter] = _state.IsConnected(voter);
        CountPreVotes();
    }

    /// <summary>Returns the last index of a replica that has campaigned for the current term, if this log contains that entry.</summary>
    public ulong? FindLogEnd(ulong replica) =>
        _requests.TryGetValue(replica, out var latest) && latest.Request is var request && request.Term == _state.Term
            && _state.Log.Matches(request.LastIndex, request.LastTerm) ? request.LastIndex : null;

    public void OnPeerConnected(ulong node)
    {
        // Without a known leader the retries continue, because the node may have restarted.
        if (node == ReplicaId.NodeOf(_state.Timer.LostLeader) && _state.LeaderId != 0)
            _state.Timer.OnLeaderFound();
        else
            _state.Timer.OnVoterConnected(_state.Now);
        var voter = _state.Configuration.MemberOn(node);
        if (_state.Role != RaftRole.Candidate || !_state.Configuration.IsVoter(voter))
            return;
        RequestVote(voter);
        CountVotes();
    }

    public void OnPeerDisconnected(ulong node)
    {
        if (_state.Role == RaftRole.Candidate)
            CountVotes();
        // The candidate for which this replica waits counts as its leader.
        var lost = node == ReplicaId.NodeOf(_state.Timer.Awaited) ? _state.Timer.Awaited : _state.Follower.HeardFrom;
        if (node != ReplicaId.NodeOf(lost) || (_state.LeaderId != 0 && _state.LeaderId != lost))
            return;
        _state.Follower.Wake();
        _state.Timer.OnLeaderLost(lost, _state.Now);
    }

    public void OnPreVoteResponse(PreVoteResponse response)
    {
        if (response.From == _state.LeaderId && _askedSilence == _state.Follower.HeardAt)
        {
            // A leader refuses, and its next heartbeat ends the silence. A former leader refuses only if it has a longer log or a new leader.
            _answeredSilence = _askedSilence;
            if (response.IsGranted)
                Campaign();
        }

        if (_state.Role != RaftRole.PreCandidate || (response.IsGranted && response.Term != _state.Term + 1))
            return;
        _votes[response.From] = response.IsGranted;
        _rivals.Remove(response.From);
        if (!response.IsGranted)
            _yielding.Remove(response.From);
        CountPreVotes();
    }

    public void OnVoteResponse(VoteResponse response)
    {
        if (_state.Role != RaftRole.Candidate || response.Term != _state.Term)
        {
            OnLateVote(response);
            return;
        }

        _votes[response.From] = response.IsGranted;
        if (response.IsGranted)
            _oldLeaseUntil = Math.Max(_oldLeaseUntil, _state.Now + response.LeaseRemaining);
        CountVotes();
    }

    /// <summary>Counts a granted vote of an earlier election of this replica. The vote has no other effect.</summary>
    public void OnLateVote(VoteResponse response) => _state.LateVotes += response.IsGranted && _state.LeaderId == 0 ? 1 : 0;

    /// <summary>Writes are durable. They may include the vote for itself.</summary>
    public void OnDurable()
    {
        if (_state.Role != RaftRole.Candidate || _state.Log.Disk.Term != _state.Term || _state.Log.Disk.Vote != _state.Self)
            return;
        _votes[_state.Self] = true;
        CountVotes();
    }

    private void RequestPreVote(ulong voter) => _state.Outbox.Send(new PreVoteRequest
    {
        From = _state.Self, To = voter, Term = _state.Term + 1, LastIndex = _state.Log.LastIndex, LastTerm = _state.Log.LastTerm,
    });

    private void FindRivals()
    {
        _rivals.Clear();
        foreach (var voter in OtherVoters())
        {
            if (_requests.TryGetValue(voter, out var latest) && latest.Request.Term == _state.Term + 1)
                _rivals[voter] = latest.At + _state.Options.ElectionTimeout;
        }
    }

    private void CountPreVotes()
    {
        // After a lost pre-vote the election timer starts the next one. No term has changed, and voters may decide
        // otherwise next time.
        if (Quorums.Tally(_state.Configuration, _voteOf) == VoteResult.Won && _state.CanCampaign && !MustLetOthersCampaign() && !MayRivalBeCandidate)
            RequestVotes(transfer: false);
    }

    /// <summary>
    /// A stopping replica leaves the election to the others for a while. It may have the only log that can win, and its node may drain for long.
    /// </summary>
    private bool MustLetOthersCampaign()
    {
        if (!_state.Owner.IsStopping || !OtherVoters().Any())
            return false;
        if (_stoppingWait?.Silence != _state.Follower.HeardAt)
            _stoppingWait = (_state.Follower.HeardAt, _state.Now + _state.Options.ElectionTimeout);
        return _state.Now < _stoppingWait.Value.End;
    }

    private void RequestVotes(bool transfer)
    {
        ForgetOldRequests();
        _state.BecomeCandidate();
        if (transfer)
            _state.TransferTerm = _state.Term;
        _state.Timer.OnVoteStarted(_state.Self, _state.Term, _state.Now, transfer);
        _isTransfer = transfer;
        _votes.Clear();
        // A candidate votes for itself, so its own granted lease counts like that of another voter.
        _oldLeaseUntil = transfer ? long.MinValue : _state.GrantedLease.Until;
        foreach (var voter in OtherVoters())
            RequestVote(voter);
    }

    // A leader may have extended those logs since. A follower rejects no entries that it has, so it would receive them all again.
    private void ForgetOldRequests()
    {
        var oldest = Math.Max(_state.Follower.HeardAt, _state.Now - _state.Options.ElectionTimeout);
        foreach (var (replica, latest) in _requests)
        {
            if (latest.At < oldest)
                _requests.Remove(replica);
        }
    }

    private void RequestVote(ulong voter) => _state.Outbox.SendAfterDurable(new VoteRequest
    {
        From = _state.Self, To = voter, Term = _state.Term, LastIndex = _state.Log.LastIndex, LastTerm = _state.Log.LastTerm,
        IsLeadershipTransfer = _isTransfer,
    });

    private void CountVotes()
    {
        // Without a connected quorum no other election could succeed, and a voter that restarts can still decide this one.
        if (!CanWin && Quorums.Tally(_state.Configuration, voter => _state.IsConnected(voter)) == VoteResult.Won)
            _state.Timer.OnElectionFailed(_state.Term, _state.Now);
        var result = Quorums.Tally(_state.Configuration, _voteOf);
        if (result == VoteResult.Won && _votes.GetValueOrDefault(_state.Self))
            _state.BecomeLeader(_oldLeaseUntil);
        else if (result == VoteResult.Lost)
        {
            Sometimes.Reached(Sometimes.ElectionLost);
            _state.BecomeFollower(_state.Term, 0);
        }
    }

    private IEnumerable<ulong> OtherVoters() =>
        _state.Configuration.Members().Where(replica => replica != _state.Self && _state.Configuration.IsVoter(replica));
}
