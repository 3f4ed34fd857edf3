using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;

namespace RaftKv.Consensus.Raft;

/// <summary>
/// Processes the messages of the current leader. <see cref="MessageDispatcher"/> has made this replica a follower
/// before.
/// Invariant: entries are acknowledged only after they are durable (DurabilityTests).
/// Invariant: a tail of the log is removed only if an entry conflicts, and never at or below the commit index
/// (FollowerTests).
/// Invariant: the commit index does not pass the last entry that the current message verifies (FollowerTests).
/// Invariant: this replica acknowledges entries only if the leader has the same committed entries, by index and term.
/// If the leader's log contradicts a committed entry, this replica withdraws from the group (TranscriptTests:
/// committed_entry_*).
/// </summary>
internal sealed class Follower(RaftState state)
{
    // Sent acknowledgements for reuse.
    private readonly Stack<AppendAccepted> _reusable = [];

    // Log time of the snapshot that is being received.
    private long _snapshotTime;

    // Latest term whose leader has shown that its log contains all entries committed here.
    private ulong _matchedLeaderTerm;

    public long HeardAt { get; private set; } = long.MinValue / 2;

    /// <summary>Id of the leader that sent the latest message, in any term.</summary>
    public ulong HeardFrom { get; private set; }

    /// <summary>True if the leader has announced quiescence. The election timer is then stopped.</summary>
    public bool IsQuiescent { get; private set; }

    /// <summary>True while a snapshot replaces the log. The follower then ignores entries and starts no election.</summary>
    public bool IsInstallingSnapshot { get; set; }

    /// <summary>
    /// True if the leader of this term has shown that its log contains all entries committed here. Before that, its
    /// read indexes do not apply to this replica.
    /// </summary>
    public bool HasMatchedLeader => _matchedLeaderTerm == state.Term;

    private RaftLog Log => state.Log;

    public void OnLeaderHeard(ulong leader)
    {
        state.SetLeader(leader);
        HeardAt = state.Now;
        HeardFrom = leader;
        state.Timer.Restart(state.Now);
        if (leader != state.Timer.LostLeader || state.IsConnected(leader))
            state.Timer.OnLeaderFound();
    }

    public void OnAppendEntries(AppendEntries message)
    {
        if (IsInstallingSnapshot)
            return;
        var entries = message.Entries;
        var skip = 0;
        if (message.PreviousIndex <= Log.CommitIndex)
        {
            if (ContradictsCommitted(message.From, message.PreviousIndex, message.PreviousTerm))
                return;
            for (; skip < entries.Count && entries[skip].Index <= Log.CommitIndex; skip++)
            {
                if (ContradictsCommitted(message.From, entries[skip].Index, entries[skip].Term))
                    return;
            }
        }
        else if (!Log.Matches(message.PreviousIndex, message.PreviousTerm))
        {
            // Terms never decrease in a log. If the named entry has a lower term than our entry at the commit index,
            // so has the leader's entry there.
            if (message.PreviousTerm < Log.TermAt(Log.CommitIndex) && ContradictsCommitted(message.From, Log.CommitIndex, message.PreviousTerm))
                return;
            var hint = Log.FindMatchCandidate(Math.Min(message.PreviousIndex, Log.LastIndex), message.PreviousTerm);
            state.SendInTerm(new AppendRejected
            {
                From = state.Self, To = message.From, Term = state.Term, RejectedIndex = message.PreviousIndex,
                HintIndex = hint.Index, HintTerm = hint.Term, ReadRound = message.ReadRound,
            });
            return;
        }

        for (; skip < entries.Count; skip++)
            AppendFromLeader(entries[skip]);
        var verified = message.PreviousIndex + (ulong)entries.Count;
        if (verified >= Log.CommitIndex && (entries.Count > 0 || Log.Matches(message.PreviousIndex, message.PreviousTerm)))
            _matchedLeaderTerm = state.Term;
        state.CommitTo(Math.Min(message.CommitIndex, verified));
        Acknowledge(verified, message.ReadRound, message.From);
    }

    public void OnHeartbeat(Heartbeat message)
    {
        if (IsContradicted(message))
            return;
        state.CommitTo(Math.Min(message.CommitIndex, Log.LastIndex));
        state.GrantedLease.ExtendTo(state.Now + message.LeaseDuration);
        IsQuiescent = message.Quiesce && message.LastIndex == Log.LastIndex && Log.CommitIndex == Log.LastIndex
            && state.Owner.StateRequest == StateRequest.None && !state.Owner.IsShortOfSpace;
        AnswerHeartbeat(message.From, message.SentAt, message.ReadRound);
    }

    public void OnSnapshotChunk(SnapshotChunk chunk)
    {
        if (IsInstallingSnapshot)
            return;
        if (chunk.SnapshotIndex <= Log.CommitIndex || Log.Matches(chunk.SnapshotIndex, chunk.SnapshotTerm))
        {
            if (ContradictsCommitted(chunk.From, chunk.SnapshotIndex, chunk.SnapshotTerm))
                return;
            // The log already contains the snapshot's last entry. Later entries must stay: they may have been
            // acknowledged.
            state.CommitTo(chunk.SnapshotIndex);
            if (state.Owner.StateRequest == StateRequest.None)
                Acknowledge(chunk.SnapshotIndex, 0, chunk.From);
            else
                state.Outbox.ReceiveChunk(chunk);
            return;
        }

        if (chunk.SnapshotTerm < Log.TermAt(Log.CommitIndex) && ContradictsCommitted(chunk.From, Log.CommitIndex, chunk.SnapshotTerm))
            return;

        _snapshotTime = chunk.SnapshotTime;
        state.Outbox.ReceiveChunk(chunk);
    }

    /// <summary>A snapshot has replaced the state and the durable log.</summary>
    public void OnSnapshotInstalled(ulong index, ulong term, Configuration configuration)
    {
        IsInstallingSnapshot = false;
        Log.Reset(index, term, _snapshotTime);
        state.Configurations.Reset(index, configuration);
        _matchedLeaderTerm = state.Term;
        if (state.LeaderId != 0)
            Acknowledge(index, 0, state.LeaderId);
    }

    /// <summary>
    /// Ends quiescence: restarts the election timer. The leader counts as alive if the connection to it is up.
    /// </summary>
    /// <returns>True if this replica was quiescent.</returns>
    public bool Wake()
    {
        if (!IsQuiescent)
            return false;
        IsQuiescent = false;
        state.Timer.Restart(state.Now);
        if (state.LeaderId != 0 && state.IsConnected(state.LeaderId))
            HeardAt = state.Now;
        return true;
    }

    /// <summary>
    /// Sends the leader the content of a heartbeat response without a heartbeat. Wakes a quiescent leader, unless this replica is quiescent too.
    /// </summary>
    public void ReportToLeader()
    {
        if (state.LeaderId != 0 && state.IsConnected(state.LeaderId))
            AnswerHeartbeat(state.LeaderId, long.MinValue, 0);
    }

    /// <summary>Takes back a sent acknowledgement, so that the next one needs no allocation.</summary>
    public void RecycleAcknowledgement(AppendAccepted sent) => _reusable.Push(sent);

    /// <param name="sentAt">Send time of the heartbeat; <see cref="long.MinValue"/> if there was none.</param>
    private void AnswerHeartbeat(ulong leader, long sentAt, ulong readRound)
    {
        var response = state.Outbox.Heartbeats.RentResponse();
        (response.From, response.To, response.Term) = (state.Self, leader, state.Term);
        (response.SentAtEcho, response.ReadRound, response.IsQuiesced) = (sentAt, readRound, IsQuiescent);
        response.CanLead = state.AcceptsLeadership;
        response.IsShortOfSpace = state.Owner.IsShortOfSpace;
        response.StateMark = state.Owner.StateMark;
        response.StateRequest = state.Owner.IsLeaderUpgraded ? state.Owner.StateRequest : StateRequest.None;
        response.LostVoters = !state.Owner.IsLeaderUpgraded ? (byte)0
            : state.Owner.IsWarmingUp || state.Owner.IsReplaying ? HeartbeatAcknowledged.WarmingUp
            : (byte)Math.Min(state.LostVoters, byte.MaxValue);
        state.SendInTerm(response);
    }

    /// <summary>
    /// Checks an entry of the leader's log against the committed entry here and withdraws if they differ. Entries
    /// that one of the logs no longer has cannot be compared, except by the order of terms.
    /// </summary>
    private bool ContradictsCommitted(ulong leader, ulong index, ulong term)
    {
        // Terms never decrease in a log, so the leader's entry at the start of this log would have a later term, too.
        if (index < Log.StartIndex && term > Log.TermAt(Log.StartIndex))
            index = Log.StartIndex;
        // An empty append that looks for lost entries names term 0 if the leader has compacted the entry before it.
        if (term == 0 || index < Log.StartIndex || index > Log.CommitIndex || Log.TermAt(index) == term)
            return false;
        state.Withdraw(new LogContradiction(leader, index, Log.TermAt(index), term));
        return true;
    }

    /// <summary>
    /// Withdraws if a heartbeat shows that one of the two logs lacks an entry that it must have. Not while a snapshot
    /// replaces this log.
    /// </summary>
    private bool IsContradicted(Heartbeat message)
    {
        if (IsInstallingSnapshot)
            return false;
        if (message.CommitIndex > Log.LastIndex)
        {
            // The leader sends a follower no higher commit index than that follower has acknowledged, so acknowledged
            // entries are missing here.
            state.Withdraw(new LogContradiction(message.From, message.CommitIndex, 0, message.Term));
            return true;
        }

        // A leader starts with all entries committed in earlier terms, and its log only grows. So its last index,
        // even from a late heartbeat, covers every entry of an earlier term that is committed here.
        var missing = Math.Max(message.LastIndex + 1, Log.StartIndex);
        if (missing > Log.CommitIndex || Log.TermAt(missing) >= message.Term)
            return false;
        state.Withdraw(new LogContradiction(message.From, missing, Log.TermAt(missing), 0));
        return true;
    }

    private void AppendFromLeader(LogEntry entry)
    {
        if (Log.Matches(entry.Index, entry.Term))
            return;
        if (entry.Index <= Log.LastIndex)
        {
            Sometimes.Reached(Log.Disk.Index < Log.LastIndex ? Sometimes.TailTruncatedWhileWritten : Sometimes.TailTruncated);
            Log.TruncateFrom(entry.Index);
            if (state.Configurations.TruncateFrom(entry.Index))
                Sometimes.Reached(Sometimes.ConfigurationTruncated);
        }

        Invariant.That(entry.Index == Log.LastIndex + 1, $"entry {entry.Index} does not follow {Log.LastIndex}");
        Log.Append(entry.Term, entry.Kind, entry.Timestamp, entry.Payload.Span);
        if (entry.Kind == EntryKind.Configuration)
            state.Configurations.Add(entry.Index, ConfigurationCodec.Read(entry));
    }

    private void Acknowledge(ulong match, ulong readRound, ulong leader)
    {
        if (!_reusable.TryPop(out var accepted))
            accepted = new AppendAccepted { From = 0, To = 0, Term = 0, MatchIndex = 0 };
        (accepted.From, accepted.To, accepted.Term) = (state.Self, leader, state.Term);
        (accepted.MatchIndex, accepted.ReadRound) = (match, readRound);
        if (match <= Log.Disk.Index)
            state.SendInTerm(accepted);
        else
            state.Outbox.SendAfterDurable(accepted);
    }
}
