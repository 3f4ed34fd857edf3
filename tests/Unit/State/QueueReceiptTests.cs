using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.QueueDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Transactions over several groups that complete the messages a and b.</summary>
public sealed partial class QueueReceiptTests : IDisposable
{
    private const uint Partition = 5;

    private readonly CommandDriver _group = new();
    private readonly List<TakenMessage> _taken;
    private readonly ulong _session;
    private ulong _sequence;

    public QueueReceiptTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _session = _group.OpenSession();
        _group.Partition = Partition;
        _group.Run(into => SetPartitionCommand.Encode(into, default));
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
        Assert.True(_group.Machine.IsQueueInTransaction(ScopeOf(Count), _group.Index));
        _group.Run(Settle(Settlement.DeadLetter, Text(_taken[0].Number), _taken[0].State.Token));
        _group.Run(Add("c"));
        Assert.Equal(["c"], TakeAfterLease());
        End(a, TransactionEnding.Committed);
        End(b, TransactionEnding.Aborted);
        Assert.False(_group.Machine.IsQueueInTransaction(ScopeOf(Count), _group.Index));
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

    [Fact]
    public void A_transaction_that_counts_and_one_that_completes_exclude_each_other()
    {
        var counting = Vote(Count);
        Vote(CompletionOf(0), ResultStatus.Conflict);
        End(counting, TransactionEnding.Committed);
        Vote(CompletionOf(0));
        Vote(Count, ResultStatus.Conflict);
        var repeated = _group.Query(into => ReadTransactionCommand.Encode(into, _group.Index, _group.Time, [(Partition, BatchOf(Count))]));
        Assert.Equal(ResultStatus.Conflict, new CommandResult(repeated).Status);
        Assert.All([Count, Clear, HashDriver.Rename("q:due", "x")], command => Assert.True(_group.Machine.ShouldDelayCommand(ScopeOf(command), [])));
    }

    [Fact]
    public void At_a_full_quota_a_vote_gets_the_room_of_its_message_and_does_not_hold_the_queue()
    {
        _group.Run(Add(new string('v', 2_000)));
        _taken.AddRange(QueueTakeCommand.ReadResult(_group.Run(Take(1))).Messages);
        _group.Run(into => SetPartitionCommand.Encode(into, new PartitionQuota(2_300, 2)));
        Assert.Equal(ResultStatus.QuotaExceeded, _group.Run(Put(200)).Status);
        Vote(CompletionOf(2), ResultStatus.QuotaExceeded, Put(2_200));
        var vote = Vote(CompletionOf(2), ResultStatus.Ok, Put(2_000));
        Assert.False(_group.Machine.ShouldDelayCommand(ScopeOf(Take(1)), []));
        End(vote, TransactionEnding.Committed);
        Assert.Equal((2, 2), (_group.CountMessages("q"), _group.Run(CountCommand.Encode).Number));

        static Action<PooledBuffer> Put(int length) => into => PutCommand.Encode(into, "result"u8, new byte[length]);
    }

    private static void Count(PooledBuffer into) => SortedSetGetCommand.Encode(into, "q:due"u8);

    private static ReadOnlyMemory<byte> BatchOf(params Action<PooledBuffer>[] commands) =>
        Encoded(into => CommandSample.EncodeBatch(into, commands)).AsMemory(CommandEnvelope.Size);

    private static CommandScope ScopeOf(Action<PooledBuffer> command)
    {
        var scope = new CommandScope();
        var bytes = Encoded(command);
        CommandEnvelope.SetPartition(bytes, Partition);
        scope.Read(bytes);
        return scope;
    }

    private Action<PooledBuffer> CompletionOf(int message) => Complete(Text(_taken[message].Number), _taken[message].State.Token);

    private List<string> TakeAfterLease()
    {
        _group.Time += 2 * Lease;
        return QueueTakeCommand.ReadResult(_group.Run(Take(9))).Messages.ConvertAll(m => Text(m.Value));
    }

    private VoteId Vote(Action<PooledBuffer> command, ResultStatus expected = ResultStatus.Ok, params Action<PooledBuffer>[] more)
    {
        var vote = new VoteId(_group.State.Group, _session, ++_sequence);
        var part = (Partition, BatchOf([command, .. more]));
        var result = _group.Apply(into => PrepareTransactionCommand.Encode(into, vote, [], mayWait: false, 1_000, [part]), _session, _sequence);
        Assert.Equal(expected, new CommandResult(result).Status);
        return vote;
    }

    private void End(VoteId vote, TransactionEnding ending) => _group.Run(into =>
    {
        EndTransactionsCommand.Encode(into);
        EndTransactionsCommand.Add(into, vote, ending);
    });
}
