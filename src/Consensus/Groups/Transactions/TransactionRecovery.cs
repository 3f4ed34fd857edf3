using RaftKv.Engine;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>Finds the outcome of a transaction that a group of this node still holds, and ends the transaction there.</summary>
/// <remarks>
/// The home group asks all other groups for their votes; any other group asks the home. A group that is asked and has
/// not voted never will. The home then sends the outcome to the other groups.
/// If the group has committed the transaction already, the recovery makes it forget the transaction: the home group
/// after all others have ended it, another group after the home has forgotten it. The recovery stops when a group does
/// not answer. The group's leader starts it again.
/// Invariant: the first outcome in the home's log is final. The other groups learn "committed" only after the home has
/// committed (TransactionProperties).
/// Invariant: no group forgets a commit that another one still needs, because the home can be given up (TransactionMonitorTests).
/// Invariant: a group that holds a transaction never assumes its outcome (CommitProtocolTests, simulation).
/// </remarks>
internal sealed class TransactionRecovery : Operation
{
    /// <summary>Nanoseconds for one request. The time doubles after each expiry, because the group may be slow instead of unreachable.</summary>
    private const long FirstStepTimeout = 2_000_000_000, LongestStepTimeout = 8_000_000_000;

    private readonly INodeAccess _node;
    private readonly PreparedTransaction _transaction;
    private readonly Action _ended;
    private readonly IReadOnlyList<VoteId> _otherVotes;
    private Step _step;
    private long _stepTimeout = FirstStepTimeout;
    private int _next;
    private bool _isCommitted;

    /// <summary>Creates a recovery; <see cref="Start"/> runs it.</summary>
    /// <param name="node">Access to the groups.</param>
    /// <param name="transaction">The group's record of the transaction.</param>
    /// <param name="isCommitted">True if the group has committed the transaction and is to forget it.</param>
    /// <param name="ended">Called once, on a shard's thread.</param>
    public TransactionRecovery(INodeAccess node, PreparedTransaction transaction, bool isCommitted, Action ended)
    {
        (_node, _transaction, _isCommitted, _ended) = (node, transaction, isCommitted, ended);
        _otherVotes = transaction.IsHome ? transaction.Others : [transaction.Transaction];
        _step = isCommitted ? Step.EndInOthers : Step.AskOutcome;
    }

    private enum Step : byte
    {
        AskOutcome,
        EndInGroup,
        EndInOthers,
        Forget,
    }

    /// <summary>
    /// For a transaction with a fence, the version of the list of groups before the first request; else 0. The node asks no group that is lost
    /// in that list, so its commit may pass a fence of that version.
    /// </summary>
    public ulong GroupsVersion { get; init; }

    public void Start()
    {
        Sometimes.Reached(Sometimes.TransactionSettled);
        Submit();
    }

    protected internal override void OnCompleted()
    {
        if (Status == OperationStatus.OutcomeUnknown && _stepTimeout < LongestStepTimeout)
        {
            _stepTimeout *= 2;
        }
        else if (Status != OperationStatus.Completed || !TryAdvance())
        {
            Command.Dispose();
            Result.Dispose();
            _ended();
            return;
        }

        Submit();
    }

    private void Submit()
    {
        // A removed group needs no outcome.
        while (_step == Step.EndInOthers && IsRemoved(_otherVotes[_next].Group))
            MoveToNext();
        var vote = _step is Step.AskOutcome or Step.EndInOthers ? _otherVotes[_next] : _transaction.Vote;
        Command.Clear();
        if (_step == Step.AskOutcome)
        {
            SettleTransactionCommand.Encode(Command, vote, aborts: false);
        }
        else if (_step == Step.EndInGroup && _isCommitted && GroupsVersion != 0)
        {
            EndTransactionsCommand.EncodeCommit(Command, vote, GroupsVersion);
        }
        else
        {
            EndTransactionsCommand.Encode(Command);
            var outcome = _isCommitted ? TransactionEnding.Committed : TransactionEnding.Aborted;
            EndTransactionsCommand.Add(Command, vote, _step == Step.Forget ? TransactionEnding.Forgotten : outcome);
        }

        if (_step != Step.AskOutcome || !IsRemoved(vote.Group))
        {
            (Kind, Route, Deadline) = (OperationKind.Write, new PartitionRoute(vote.Group, 0), _node.Now + _stepTimeout);
            _node.SubmitToNode(this);
            return;
        }

        // A removed group held no keys and votes for no transaction.
        OnOutcome(TransactionOutcome.Forgotten);
        Submit();
    }

    private bool TryAdvance()
    {
        switch (_step)
        {
            case Step.AskOutcome:
                return OnOutcome(SettleTransactionCommand.ReadResult(new CommandResult(Result.Span)));
            // The coordinator may have aborted the transaction meanwhile. The home's log decides, and the other groups
            // must not get another outcome.
            case Step.EndInGroup when _transaction is { IsHome: true, Others.Count: > 0 }
                && EndTransactionsCommand.IsCommitted(new CommandResult(Result.Span)):
                (_step, _next) = (Step.EndInOthers, 0);
                return true;
            // The home keeps its record of the commit until all groups have ended the transaction.
            case Step.EndInOthers when EndTransactionsCommand.IsFenced(new CommandResult(Result.Span), 0):
            case Step.EndInOthers when !_transaction.IsHome && !EndTransactionsCommand.IsNotCommitted(new CommandResult(Result.Span), 0):
                return false;
            case Step.EndInOthers:
                MoveToNext();
                return true;
            default:
                return false;
        }
    }

    private void MoveToNext()
    {
        if (++_next == _otherVotes.Count)
            _step = Step.Forget;
    }

    /// <summary>Handles a group's answer. Returns false if nothing remains to be done for now.</summary>
    private bool OnOutcome(TransactionOutcome outcome)
    {
        if (outcome == TransactionOutcome.NotSettled)
            return false;
        if (_transaction.IsHome)
        {
            // A group that has committed the transaction knows from the coordinator that all groups have voted for it.
            _isCommitted = outcome is TransactionOutcome.Prepared or TransactionOutcome.Committed;
            if (_isCommitted && ++_next < _otherVotes.Count)
                return true;
        }
        else
        {
            // The home group has not decided. Its own leader recovers the transaction there.
            if (outcome == TransactionOutcome.Prepared)
                return false;
            _isCommitted = outcome == TransactionOutcome.Committed;
        }

        _step = Step.EndInGroup;
        return true;
    }

    private bool IsRemoved(uint group) =>
        group != NodeConfiguration.MetaGroup && group <= _node.Groups.HighestNumber && _node.Groups.Find(group) is null;
}
