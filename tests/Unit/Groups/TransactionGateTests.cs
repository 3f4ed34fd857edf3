using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>
/// Commands right behind a transaction whose part was refused here. The keys that it holds nevertheless must not
/// change: that would halt the group.
/// </summary>
public sealed class TransactionGateTests : IDisposable
{
    private readonly ShardFixture _node = new();
    private readonly ulong _session;

    public TransactionGateTests()
    {
        _node.Run(1_000);
        _session = new CommandResult(_node.Answer(OpenSessionCommand.Encode)).Revision;
    }

    public void Dispose() => _node.Dispose();

    [Fact]
    public void A_lock_can_be_renewed_right_after_its_guard_refused_a_transaction()
    {
        _node.Answer(into => AcquireLockCommand.Encode(into, "lock"u8, "x"u8, 60_000, wait: false, LockValue.SharedPermits, LockValue.SharedPermits));
        _node.Answer(into => SetGuardCommand.Encode(into, "orders/"u8, "lock"u8));
        _node.Ask(Prepare(into => PutCommand.Encode(into, "orders/1"u8, "1"u8)));
        var renewal = _node.Ask(into => RenewLockCommand.Encode(into, "lock"u8, "x"u8, 60_000));
        _node.Run(20);
        Assert.Null(_node.Replica.Halt);
        Assert.Equal(ResultStatus.Ok, new CommandResult(renewal.Result.Span).Status);
    }

    /// <summary>The write was refused before any key was read, so the transaction holds only the partition.</summary>
    [Fact]
    public void A_partition_held_by_a_transaction_without_a_key_is_not_cleared()
    {
        var prepared = _node.Ask(Prepare(into => PutCommand.Encode(into, "k"u8, "1"u8, expiry: Expiry.WithLease(LeaseMark.Of("elsewhere"u8, 5)))));
        _node.Run(5);
        Assert.Equal(ResultStatus.Ok, new CommandResult(prepared.Result.Span).Status);
        var clear = _node.Ask(ClearCommand.Encode);
        _node.Run(20);
        Assert.Null(_node.Replica.Halt);
        Assert.True(clear.CompletedAt < 0, "all keys were removed while a transaction counted on them");
    }

    /// <summary>
    /// The first write waits for one of its keys. No transaction holds the other key, which the second write changes.
    /// </summary>
    [Fact]
    public void A_write_waits_behind_an_earlier_waiting_write_of_the_same_key()
    {
        _node.Ask(Prepare(into => PutCommand.Encode(into, "a"u8, "1"u8)));
        _node.Run(5);
        var both = _node.Ask(into =>
        {
            using var a = new PooledBuffer();
            using var b = new PooledBuffer();
            PutCommand.Encode(a, "a"u8, "2"u8);
            PutCommand.Encode(b, "b"u8, "2"u8);
            var batch = new BatchBuilder(into);
            batch.Add(a.Span);
            batch.Add(b.Span);
        });
        var later = _node.Write("b", "3");
        var other = _node.Write("c", "3");
        _node.Run(20);
        Assert.True(both.CompletedAt < 0 && later.CompletedAt < 0 && other.CompletedAt >= 0);
    }

    [Fact]
    public void A_peek_waits_for_earlier_additions_and_a_poll_for_none()
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Answer(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _node.Answer(Prepare(QueueDriver.Post("a")));
        var (peek, poll) = (_node.Query(QueueDriver.Peek), _node.Query(QueueDriver.Poll));
        _node.Run(5);
        Assert.True(peek.CompletedAt < 0 && poll.CompletedAt >= 0);
        Assert.Equal(ResultStatus.Ok, new CommandResult(_node.Answer(Prepare(QueueDriver.Post("b"), 2))).Status);
        _node.Ask(into => EndTransactionsCommand.EncodeCommit(into, new VoteId(1, _session, 1), version: 1));
        _node.Run(20);
        Assert.True(peek.CompletedAt >= 0);
        Assert.Equal(0, new CommandResult(peek.Result.Span).Number);
    }

    [Fact]
    public void A_count_and_a_removal_of_a_queue_wait_for_earlier_completions_and_not_for_later_ones()
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Answer(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        var exchange = QueueDriver.Exchange(QueueDriver.Take(3), [], Enumerable.Repeat(QueueDriver.Add("v"), 3));
        var completions = QueueExchangeCommand.ReadResult(new CommandResult(_node.Answer(exchange)), out _).Messages
            .Select((m, i) => Prepare(QueueDriver.Complete(QueueDriver.Text(m.Number), m.State.Token), (ulong)i + 1)).ToList();
        _node.Answer(completions[0]);
        var (count, peek) = (_node.Query(into => SortedSetGetCommand.Encode(into, "q:due"u8)), _node.Query(QueueDriver.Peek));
        _node.Run(5);
        Assert.True(count.CompletedAt < 0 && peek.CompletedAt >= 0);
        _node.Answer(completions[1]);
        var clear = _node.Ask(QueueDriver.Clear);
        Commit(1);
        Assert.Equal(2, new CollectionResult(new CommandResult(count.Result.Span)).Count);
        Assert.Equal(ResultStatus.Conflict, new CommandResult(_node.Answer(completions[2])).Status);
        Assert.True(clear.CompletedAt < 0);
        Commit(2);
        Assert.Equal(ResultStatus.Ok, new CommandResult(clear.Result.Span).Status);

        void Commit(ulong sequence)
        {
            _node.Ask(into =>
            {
                EndTransactionsCommand.Encode(into);
                EndTransactionsCommand.Add(into, new VoteId(1, _session, sequence), TransactionEnding.Committed);
            });
            _node.Run(20);
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_write_does_not_follow_a_commit_that_a_fence_stops(bool isFenceApplied)
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Answer(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _node.Answer(Prepare(into => PutCommand.Encode(into, "a"u8, "1"u8)));
        _node.DiskHangs = !isFenceApplied;
        _node.Ask(into => FenceTransactionCommand.Encode(into, new VoteId(2, 3, 4), version: 7));
        _node.Run(5);
        var vote = new VoteId(1, _session, 1);
        var late = _node.Ask(into => EndTransactionsCommand.EncodeCommit(into, vote, version: 6));
        var write = _node.Write("a", "2");
        _node.Run(5);
        _node.DiskAnswers();
        _node.Run(20);
        Assert.Null(_node.Replica.Halt);
        Assert.True(EndTransactionsCommand.IsFenced(new CommandResult(late.Result.Span), 0) && write.CompletedAt < 0);
        _node.Ask(into => EndTransactionsCommand.EncodeCommit(into, vote, version: 7));
        _node.Run(20);
        Assert.True(write.CompletedAt >= 0);
    }

    private Action<PooledBuffer> Prepare(Action<PooledBuffer> encode, ulong sequence = 1)
    {
        using var command = new PooledBuffer();
        encode(command);
        using var batch = new PooledBuffer();
        new BatchBuilder(batch).Add(command.Span);
        var parts = new (uint, ReadOnlyMemory<byte>)[] { (0, batch.Span[CommandEnvelope.Size..].ToArray()) };
        return into =>
        {
            PrepareTransactionCommand.Encode(into, new VoteId(2, 3, 4), [], mayWait: false, 1_000, parts);
            CommandEnvelope.SetIdentity(into.WritableSpan, _session, sequence, 0);
        };
    }
}
