using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.QueueDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Transactions over several groups that complete the messages a and b.</summary>
public sealed class QueueReceiptTests : IDisposable
{
    private readonly CommandDriver _group = new();
    private readonly List<TakenMessage> _taken;
    private readonly ulong _session;
    private ulong _sequence;

    public QueueReceiptTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _session = _group.OpenSession();
        _group.Run(Add("a"));
        _group.Run(Add("b"));
        _taken = QueueTakeCommand.ReadResult(_group.Run(Take(2))).Messages;
    }

    public void Dispose() => _group.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_vote_holds_its_message_and_no_other(bool restarts)
    {
        var (a, b) = (Vote(CompletionOf(0)), Vote(CompletionOf(1)));
        if (restarts)
            _group.MoveBySnapshot();
        Vote(CompletionOf(0), ResultStatus.Conflict);
        Assert.True(_group.Machine.ShouldDelayCommand(ScopeOf(CompletionOf(0)), []));
        Assert.False(_group.Machine.ShouldDelayCommand(ScopeOf(Take(1)), []));
        Assert.True(_group.Machine.IsQueueInTransaction(ScopeOf(Peek), _group.Index));
        _group.Run(Settle(Settlement.DeadLetter, Text(_taken[0].Number), _taken[0].State.Token));
        _group.Run(Add("c"));
        Assert.Equal(["c"], TakeAfterLease());
        End(a, TransactionEnding.Committed);
        End(b, TransactionEnding.Aborted);
        Assert.False(_group.Machine.IsQueueInTransaction(ScopeOf(Peek), _group.Index));
        Assert.Equal((2, 1), (_group.CountMessages("q"), _group.Run(CountCommand.Encode).Number));
        Assert.Equal(["b", "c"], TakeAfterLease());
        Vote(CompletionOf(1), ResultStatus.MessageLost);
    }

    [Theory]
    [InlineData(TransactionEnding.Committed, 2)]
    [InlineData(TransactionEnding.Aborted, 1)]
    public void A_receipt_waits_for_a_transaction_that_holds_the_queue(TransactionEnding ending, int left)
    {
        var adding = Vote(Add("c"));
        End(Vote(CompletionOf(0)), TransactionEnding.Committed);
        Vote(CompletionOf(0), ResultStatus.MessageLost);
        End(adding, ending);
        Assert.Equal((left, 1), (_group.CountMessages("q"), _group.Run(CountCommand.Encode).Number));
        Assert.DoesNotContain("a", TakeAfterLease());
    }

    [Fact]
    public void A_take_drops_a_message_whose_receipt_comes_from_a_backup()
    {
        _group.Run(into => PutCommand.Encode(into, QueueReceipts.KeyOf("q:due"u8, _taken[0].Number), []));
        Assert.Equal(["b"], TakeAfterLease());
        Assert.Equal((1, 1), (_group.CountMessages("q"), _group.Run(CountCommand.Encode).Number));
    }

    private static CommandScope ScopeOf(Action<PooledBuffer> command)
    {
        var scope = new CommandScope();
        scope.Read(Encoded(command));
        return scope;
    }

    private Action<PooledBuffer> CompletionOf(int message) => Complete(Text(_taken[message].Number), _taken[message].State.Token);

    private List<string> TakeAfterLease()
    {
        _group.Time += 2 * Lease;
        return QueueTakeCommand.ReadResult(_group.Run(Take(9))).Messages.ConvertAll(m => Text(m.Value));
    }

    private VoteId Vote(Action<PooledBuffer> command, ResultStatus expected = ResultStatus.Ok)
    {
        var vote = new VoteId(_group.State.Group, _session, ++_sequence);
        var batch = Encoded(into => CommandSample.EncodeBatch(into, command)).AsMemory(CommandEnvelope.Size);
        var result = _group.Apply(into => PrepareTransactionCommand.Encode(into, vote, [], mayWait: false, 1_000, [(0, batch)]), _session, _sequence);
        Assert.Equal(expected, new CommandResult(result).Status);
        return vote;
    }

    private void End(VoteId vote, TransactionEnding ending) => _group.Run(into =>
    {
        EndTransactionsCommand.Encode(into);
        EndTransactionsCommand.Add(into, vote, ending);
    });
}
