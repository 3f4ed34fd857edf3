using RaftKv.Engine;

namespace RaftKv.Consensus.Raft;

/// <summary>
/// Decides when a voter campaigns: after a random election timeout without a leader (thesis 3.4), or at once when the
/// connection to the leader is lost, and then again every few milliseconds until there is a new leader. The quick
/// retries are safe: the voting rules are the same, and a new leader waits for the end of the old leader's lease
/// (<see cref="GrantedLease"/>).
/// </summary>
internal sealed class ElectionTimer(RaftOptions options, SeededRandom random)
{
    private const long Millisecond = 1_000_000;

    /// <summary>
    /// Election timeouts for which the quick retries last. If there is still no leader, too few voters are reachable, or the others have a leader
    /// that this node does not reach. Retries would then only cost messages.
    /// </summary>
    private const int TimeoutsOfRetries = 10;

    private long _timeoutAt = long.MaxValue;
    private long _retryAt = long.MaxValue;
    private long _retryUntil;
    private int _failedElections;

    /// <summary>
    /// Id of the leader whose connection was lost; 0 if there is none, or if a leader has been found since.
    /// </summary>
    public ulong LostLeader { get; private set; }

    public long Deadline => Math.Min(_timeoutAt, _retryAt);

    private long LongestVote => Math.Max(options.ElectionTimeout, options.BusyTimeout / 2);

    private long Backoff => (LostLeader == 0 ? options.ElectionTimeout : options.HeartbeatInterval) << Math.Min(_failedElections, 10);

    public void Restart(long now) => _timeoutAt = now + options.ElectionTimeout + random.Below(options.ElectionTimeout);

    /// <summary>A leader is alive. Ends the quick retries.</summary>
    public void OnLeaderFound()
    {
        LostLeader = 0;
        _retryAt = long.MaxValue;
        _failedElections = 0;
    }

    /// <summary>
    /// The connection to the leader is lost: campaign at once. If several voters do so at the same time, all but one
    /// give way (<see cref="Voter"/>).
    /// </summary>
    public void OnLeaderLost(ulong leader, long now)
    {
        LostLeader = leader;
        _retryAt = now;
        _retryUntil = now + (TimeoutsOfRetries * options.ElectionTimeout);
    }

    /// <summary>A voter is connected again. If the leader is still lost, an election may succeed now.</summary>
    public void OnVoterConnected(long now)
    {
        if (LostLeader != 0)
            OnLeaderLost(LostLeader, now);
    }

    /// <summary>
    /// A pre-vote was started. Schedules the next one: after a few milliseconds if the leader's connection was lost,
    /// otherwise after an election timeout.
    /// </summary>
    public void OnPreVoteSent(long now)
    {
        Restart(now);
        _retryAt = LostLeader == 0 || now >= _retryUntil ? long.MaxValue : now + (5 * Millisecond) + random.Below(5 * Millisecond);
    }

    /// <summary>
    /// A vote is in progress, for this replica or for a candidate that it voted for. The wait grows with each
    /// failure: split votes repeat if all candidates retry at once, and busy voters need longer than an election timeout (BusyPeerTests).
    /// </summary>
    /// <param name="isTransfer">True for the target of a transfer and its voters. Such a vote does not split, so they wait longest.</param>
    public void OnVoteStarted(long now, bool isTransfer)
    {
        AwaitElection(now, isTransfer ? LongestVote : Math.Min(Backoff, LongestVote));
        _failedElections++;
    }

    /// <summary>This replica has ended its pre-vote in favour of another one.</summary>
    public void OnGaveWay(long now) => AwaitElection(now, Math.Min(Backoff, options.ElectionTimeout));

    private void AwaitElection(long now, long wait)
    {
        var timeout = Math.Max(wait, options.ElectionTimeout);
        _timeoutAt = now + timeout + random.Below(timeout);
        _retryAt = LostLeader == 0 ? long.MaxValue : now + wait + random.Below(wait);
    }
}
