using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Requests;
using RaftKv.Consensus.Raft;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// Finds the group's leader through other nodes while this replica hears of none. Requests of this node's callers go to
/// that leader meanwhile. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Three kinds of replicas need this: new ones, ones that the group has removed without their knowledge, and ones that
/// the group has removed and will add again, as the catalogue says. The last state can persist while the meta group has
/// no quorum. Such a replica does not count as new: otherwise a node whose groups have no leader would report that it
/// is ready.
/// Invariant: requests reach a leader that other nodes know (ForwardedOperationTests, simulation: GroupTests).
/// </remarks>
internal sealed class LeaderSearch(Replica replica, ShardContext context)
{
    /// <summary>Nanoseconds between two requests for hints.</summary>
    private const long HintInterval = 20_000_000;

    /// <summary>
    /// Election timeouts without a leader after which a replica that the catalogue names requests hints. Elections end
    /// sooner, and requests would delay them.
    /// </summary>
    private const int TimeoutsBeforeSearch = 4;

    /// <summary>
    /// The same after the connection to the leader broke. The voters then elect another one at once, unless they still
    /// reach the old one.
    /// </summary>
    private const int TimeoutsWhenCutOff = 1;

    private LeaderCache _leaderCache = new();
    private long _searchFrom = long.MaxValue;
    private long _requestHintsAt = long.MinValue;
    private ulong _lastLeader;

    /// <summary>The leader's node; 0 if unknown.</summary>
    public ulong Leader => _leaderCache.Leader;

    /// <summary>See <see cref="IGroupAccess.ForwardTarget"/>.</summary>
    public ulong ForwardTarget => _leaderCache.FindForwardTarget(context.IsConnected);

    /// <summary>
    /// The node that has this replica's vote, while no leader is known; otherwise 0. Writes follow the vote, and so arrive a round trip
    /// earlier. They never precede it, because large ones would delay the election.
    /// </summary>
    public ulong Candidate { get; private set; }

    /// <summary>See <see cref="LogClock.Offset"/>.</summary>
    public long LogTimeOffset => _leaderCache.LogTimeOffset;

    /// <summary>
    /// True if the group continues without this replica, according to the catalogue or other nodes. Its log time is out
    /// of date then.
    /// </summary>
    public bool IsLeftBehind { get; private set; }

    /// <summary>Replaces the cached leader, for instance by the one that was known before this replica existed.</summary>
    public void Reset(LeaderCache leaderCache) => _leaderCache = leaderCache;

    /// <summary>A node has declined a request and named the leader.</summary>
    public void OnHint(ulong peer, in LeaderHint hint)
    {
        if (hint.Leader != 0)
            replica.Core.OnLeaderReplaced(hint.Term, context.Now);
        if (!replica.View.IsNew && context.Now < _searchFrom)
            return;
        var before = ForwardTarget;
        _leaderCache.Update(peer, hint, replica.Node, context.Now);
        IsLeftBehind |= !replica.View.IsNew && Leader != 0;
        // While no new leader is known, requests stay with the old one: it still declines them, and a write that was
        // requeued without an answer could get an unknown outcome.
        if (ForwardTarget == before || ForwardTarget == 0 || replica.Leader != 0)
            return;
        // The old leader may be cut off from the other nodes and never answer.
        RetryUnlessSentTo(ForwardTarget);
    }

    /// <summary>
    /// A node has connected. If it leads, requests that another node was to relay are sent to it again: otherwise later
    /// writes, which go there directly, would overtake them.
    /// </summary>
    public void OnPeerConnected(ulong peer)
    {
        if (replica.Leader == 0 && peer == Leader)
            RetryUnlessSentTo(peer);
    }

    /// <summary>A connection broke. Requests that were sent over it go to the leader or a relay instead.</summary>
    public void OnPeerDisconnected(ulong peer)
    {
        _leaderCache.Forget(peer);
        RetryUnlessSentTo(replica.ForwardTarget == peer ? 0 : replica.ForwardTarget);
    }

    /// <summary>
    /// Checks whether the group continues without this replica, and requests hints from other nodes if requests wait
    /// for a leader. Updates <see cref="Candidate"/>.
    /// </summary>
    public void Update()
    {
        UpdateSearch();
        var isOpen = replica.ForwardTarget == 0 && replica.FeatureLevel >= ForwardCodec.CandidateLevel;
        var candidate = isOpen ? ReplicaId.NodeOf(replica.Core.SupportedCandidate) : 0;
        if (candidate == Candidate)
            return;
        Candidate = candidate;
        replica.Writes.RequeueUnlessSentTo(replica.WriteTarget);
    }

    private void UpdateSearch()
    {
        if (replica.Leader != 0)
        {
            (IsLeftBehind, _searchFrom, _lastLeader) = (false, long.MaxValue, replica.Leader);
            return;
        }

        if (context.Groups.Find(replica.Group) is not { } group)
            return;
        if (!replica.View.IsNew)
        {
            var isNamed = group.Replicas.Contains(replica.Node) || group.Learner == replica.Node;
            // Hints from an earlier search are out of date.
            if (!isNamed || _searchFrom == long.MaxValue)
                Reset(new LeaderCache());
            if (!isNamed)
                (IsLeftBehind, replica.View.IsNew) = (true, true);
        }

        var electionTimeout = context.Configuration.Raft.ElectionTimeout;
        var isCutOff = _lastLeader != 0 && _lastLeader != replica.Node && !context.IsConnected(_lastLeader);
        var timeouts = isCutOff ? TimeoutsWhenCutOff : TimeoutsBeforeSearch;
        _searchFrom = Math.Min(_searchFrom, context.Now + (timeouts * electionTimeout));
        if ((!replica.View.IsNew && context.Now < _searchFrom) || context.Now < _requestHintsAt)
            return;
        if (!replica.Writes.HasWaiting && !replica.Reads.HasNewReads)
            return;
        if (ForwardTarget != 0 && LogTimeOffset != LogClock.Unknown)
            return;
        _requestHintsAt = context.Now + (replica.View.IsNew ? HintInterval : electionTimeout);
        LeaderHint.RequestFrom(replica, group.Replicas.Union(group.Former));
    }

    private void RetryUnlessSentTo(ulong target)
    {
        replica.Writes.RequeueUnlessSentTo(target);
        replica.Reads.RequeueUnlessSentTo(target);
    }
}
