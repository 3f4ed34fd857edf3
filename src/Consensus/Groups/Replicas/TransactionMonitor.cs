using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Raft;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// Starts the recovery of transactions whose coordinator has not ended them, while this node leads. Also retries
/// requests that wait for a transaction. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: within seconds a group ends and forgets the transactions of a node that died under load
/// (TransactionMonitorTests).
/// Invariant: a request waits only for transactions that were there when it came. Waiting requests are retried in the
/// order of their age. Reads are retried between the end of one transaction and the start of the next
/// (TransactionWaitTests).
/// </remarks>
internal sealed class TransactionMonitor(Replica replica, ShardContext context)
{
    /// <summary>
    /// Nanoseconds after which a prepared transaction is recovered. Its coordinator learns the outcome when it asks.
    /// </summary>
    private const long RecoverAfter = 1_000_000_000;

    /// <summary>Nanoseconds after which the votes that wait for a prepared transaction may be cancelled: its recovery has not ended it.</summary>
    private const long InDoubtAfter = 2 * RecoverAfter;

    /// <summary>
    /// Nanoseconds after which a committed transaction is forgotten, unless its session has confirmed earlier that all
    /// groups have ended it. The recovery makes sure of that first.
    /// </summary>
    private const long ForgetAfter = 3_000_000_000;

    private const long CheckInterval = 100_000_000;

    /// <summary>Nanoseconds after the loss of a peer at which all prepared transactions are overdue, because it may have coordinated them.</summary>
    private const long AfterLoss = 30_000_000;

    /// <summary>
    /// Maximum number of committed transactions that are recovered and forgotten at once. A node that dies under load
    /// leaves thousands, and each costs a few entries.
    /// </summary>
    private const int MaxForgetting = 100;

    private readonly HashSet<VoteId> _recovering = [];
    private readonly HashSet<VoteId> _forgetting = [];

    // When each transaction was first seen, by the current check and by the one before.
    private Dictionary<VoteId, long> _seen = [];
    private Dictionary<VoteId, long> _seenBefore = [];

    // When a peer was last lost, and when the transactions become overdue for that reason.
    private long _lostAt = long.MinValue, _overdueAt = long.MaxValue;

    /// <summary>Monotonic time of the next check.</summary>
    public long NextDeadline { get; private set; } = long.MaxValue;

    private TransactionGate Gate => replica.Gate;

    public void OnApplied(in LogEntry entry)
    {
        Gate.OnApplied(entry.Payload.Span, entry.Index);
        if (Gate.ShouldRetryWaiting)
            ScheduleCheck();
    }

    /// <summary>Retries the requests that wait for a transaction, if one has ended or a request has stopped waiting.</summary>
    public void RetryWaiting()
    {
        if (!Gate.ShouldRetryWaiting)
            return;
        Gate.ResetWaiting();
        // Reads first: they lock no keys, and the gate then reserves the keys that they still need.
        replica.Reads.RetryHeld();
        replica.HeldWrites.Retry();
    }

    /// <summary>This node has gained or lost leadership.</summary>
    public void OnLeadershipChanged()
    {
        Gate.OnLeadershipChanged();
        ScheduleCheck();
        if (_lostAt > context.Now - RecoverAfter)
            ScheduleEarlyRecovery();
    }

    public void OnPeerDisconnected()
    {
        _lostAt = context.Now;
        ScheduleEarlyRecovery();
    }

    /// <summary>Checks the transactions if a check is due.</summary>
    public void Tick(long now)
    {
        if (now >= NextDeadline)
            CheckOverdue(now);
    }

    private void ScheduleCheck() => NextDeadline = Math.Min(NextDeadline, context.Now + CheckInterval);

    private void ScheduleEarlyRecovery()
    {
        if (replica.Core.Role == RaftRole.Leader)
            NextDeadline = Math.Min(NextDeadline, _overdueAt = context.Now + AfterLoss);
    }

    private void CheckOverdue(long now)
    {
        var isEarly = now >= _overdueAt;
        NextDeadline = _overdueAt = isEarly ? long.MaxValue : _overdueAt;
        if (replica.Core.Role != RaftRole.Leader)
        {
            _seen.Clear();
            return;
        }

        (_seen, _seenBefore) = (_seenBefore, _seen);
        _seen.Clear();
        foreach (var transaction in replica.Machine.Prepared)
        {
            if (isEarly)
                _seenBefore[transaction.Vote] = Math.Min(_seenBefore.GetValueOrDefault(transaction.Vote, now), now - RecoverAfter);
            if (IsOverdue(transaction.Vote, now, RecoverAfter) && _recovering.Add(transaction.Vote))
                StartRecovery(transaction, isCommitted: false, _recovering);
        }

        Gate.WaitingVotes.SetInDoubt(replica.Machine.Prepared.Where(t => now - _seen[t.Vote] >= InDoubtAfter));
        foreach (var transaction in replica.Machine.Committed)
        {
            if (IsOverdue(transaction.Vote, now, ForgetAfter) && _forgetting.Count < MaxForgetting && _forgetting.Add(transaction.Vote))
                StartRecovery(transaction, isCommitted: true, _forgetting);
        }

        if (_seen.Count > 0)
            ScheduleCheck();
    }

    private bool IsOverdue(VoteId vote, long now, long patience)
    {
        var since = _seenBefore.GetValueOrDefault(vote, now);
        _seen.Add(vote, since);
        return now - since >= patience;
    }

    private void StartRecovery(PreparedTransaction transaction, bool isCommitted, HashSet<VoteId> underWay) =>
        new TransactionRecovery(context, transaction, isCommitted, () => context.Inbox.Post(() => underWay.Remove(transaction.Vote)))
        {
            GroupsVersion = replica.Machine.IsFenced(transaction) ? context.Groups.Version : 0,
        }.Start();
}
