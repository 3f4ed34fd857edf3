using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using Xunit;
using static RaftKv.Tests.Unit.State.QueueDriver;

namespace RaftKv.Tests.Unit.State;

/// <content>Transactions over several groups that add messages.</content>
public sealed partial class QueueReceiptTests
{
    [Fact]
    public void A_vote_that_adds_delays_only_the_uses_of_its_id_and_of_the_whole_queue()
    {
        var vote = Vote(Post("c", id: "x"));
        Assert.All(
            [Take(1), Add("d"), Add("d", id: "y"), Cancel("y"), AsVote(Post("d", id: "y")), AsVote(CompletionOf(0))],
            command => Assert.False(Waits(command)));
        Assert.All(
            [Add("d", id: "x"), Exchange(Take(0), [], [Add("d", id: "x")]), Cancel("x"), Clear, AsVote(Post("d", id: "x")), AsVote(Cancel("y"))],
            command => Assert.True(Waits(command)));
        Assert.All([Post("d", id: "x"), Add("d"), Cancel("y"), Count], command => Vote(command, ResultStatus.Conflict));
        Assert.True(QueuePeekCommand.HasReservedNumbers(_group.Run(Peek)));
        End(vote, TransactionEnding.Committed);
        Vote(Post("d", id: "x"), ResultStatus.ConditionFailed);
        Vote(Post("d", id: "x", mode: PostMode.Held), ResultStatus.ConditionFailed);
        Vote(Cancel("x"), ResultStatus.Ok, Post("d", id: "x"));
        Assert.True(Waits(AsVote(Post("e"))));
        Vote(Post("e"), ResultStatus.Conflict);

        bool Waits(Action<PooledBuffer> command) => _group.Machine.ShouldDelayCommand(ScopeOf(command), []);

        Action<PooledBuffer> AsVote(Action<PooledBuffer> command) =>
            into => PrepareTransactionCommand.Encode(into, vote, [], mayWait: true, 1_000, [(Partition, BatchOf(command))]);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Committed_messages_begin_in_the_order_of_their_votes_however_the_ends_come(int seed)
    {
        var (random, numbers) = (new Random(seed), new HashSet<string>());
        var model = new List<(string Value, VoteId? Vote)>();
        _group.Run(Clear);
        for (var step = 0; step < 600 || model.Count > 0; step++)
        {
            var (value, picked) = ($"{step}", model.Count == 0 ? default : model[random.Next(model.Count)]);
            switch (random.Next(step < 600 ? 0 : 2, 12))
            {
                case 0:
                    _group.Run(Add(value, id: value));
                    model.Add((value, null));
                    break;
                case 1:
                    var vote = Vote(Post(value, id: value), ResultStatus.Ok, Post($"{value}b", id: $"{value}b"));
                    model.AddRange((value, vote), ($"{value}b", vote));
                    break;
                case < 6 when picked.Vote is { } ended:
                    var commits = random.Next(3) > 0;
                    End(ended, commits ? TransactionEnding.Committed : TransactionEnding.Aborted);
                    model = [.. model.Where(m => commits || m.Vote != ended).Select(m => (m.Value, m.Vote == ended ? null : m.Vote))];
                    break;
                case 2 when model.Remove(picked):
                    Assert.Equal(1, _group.Run(Cancel(picked.Value)).Number);
                    break;
                case 6:
                    _group.MoveBySnapshot();
                    break;
                default:
                    var (wait, _, taken) = QueueTakeCommand.ReadResult(_group.Run(Take(2)));
                    Assert.Equal(model.TakeWhile(m => m.Vote is null).Take(2).Select(m => m.Value), taken.Select(m => Text(m.Value)));
                    model.RemoveRange(0, taken.Count);
                    Assert.Equal(model is [(_, null), ..], wait == 0);
                    Assert.All(taken, m => Assert.True(numbers.Add(Text(m.Number))));
                    Assert.All(taken, m => Assert.Equal(ResultStatus.Ok, _group.Run(Complete(Text(m.Number), m.State.Token)).Status));
                    break;
            }

            Assert.Equal(model.Where(m => m.Vote is null).Select(m => m.Value), _group.Browse("q").Select(m => Text(m.Value)));
        }

        Assert.Equal(0, _group.Run(CountCommand.Encode).Number);
    }

    [Fact]
    public void An_abort_wakes_the_workers_and_a_delayed_message_keeps_no_other_from_them()
    {
        Vote(Post("later", delay: 10_000));
        var vote = Vote(Post("c"));
        _group.Run(Add("d"));
        End(vote, TransactionEnding.Aborted);
        Assert.True(_group.State.TryGetHeader(new Space(Partition, Keyspace.User), "q:due"u8, out var header));
        Assert.Equal(_group.Index, header.Revision);
        Assert.Contains("d", TakeAfterLease());
    }

    [Fact]
    public void A_commit_keeps_the_revived_message_that_has_taken_its_number()
    {
        _group.Run(Clear);
        // Queues that one entry creates give their messages the same numbers.
        _group.Run(into => CommandSample.EncodeBatch(into, Add("c"), AddDead, AddDead));
        var vote = Vote(Post("e", delay: 1));
        Assert.Equal(2, QueueTakeCommand.ReadResult(_group.Run(Revive(9))).Moved);
        End(vote, TransactionEnding.Committed);
        Assert.Equal(["c", "dead", "dead", "e"], TakeAfterLease().Order(StringComparer.Ordinal));

        static void AddDead(PooledBuffer into) => QueueAddCommand.Encode(into, QueueKeys.Encode("d"u8), "dead"u8, 0, []);
    }

    [Fact]
    public void Votes_reserve_the_room_of_their_messages_and_no_ceiling_stops_their_common_end()
    {
        _group.Run(into => SetPartitionCommand.Encode(into, new PartitionQuota(41 << 20, 1)));
        var post = Post(new string('v', 1 << 20));
        var votes = Enumerable.Range(0, 40).Select(_ => Vote(post)).ToList();
        Vote(post, ResultStatus.QuotaExceeded);
        _group.Run(into =>
        {
            EndTransactionsCommand.Encode(into);
            votes.ForEach(vote => EndTransactionsCommand.Add(into, vote, TransactionEnding.Committed));
        });
        Assert.Equal(42, _group.CountMessages("q"));
    }

    [Fact]
    public void A_vote_that_adds_and_a_range_around_its_queue_exclude_each_other()
    {
        _group.Run(Clear);
        var vote = Vote(Post("c"));
        Vote(Range, ResultStatus.Conflict);
        End(vote, TransactionEnding.Aborted);
        Vote(Range);
        Vote(Post("c"), ResultStatus.Conflict);

        static void Range(PooledBuffer into)
        {
            using var none = new ExpectedKeys();
            RangeRequireCommand.Encode(into, default, "q"u8, "r"u8, none);
        }
    }

    [Theory]
    [InlineData(false, "cde")]
    [InlineData(true, "ced")]
    public void A_restore_adds_the_messages_that_its_backup_has_taken_from_votes(bool isDated, string order)
    {
        _group.Run(Clear);
        Vote(Post("c"), ResultStatus.Ok, Post("d", isDated ? QueuePostCommand.DelayUntil(_group.Time + 1) : 0, "x"));
        _group.Run(Add("e"));
        _group.MoveBySnapshot();
        using PooledBuffer released = new(), key = new(), value = new();
        default(PartitionQuota).Write(released);
        released.WriteBytes([]);
        RecordTransfer.Read(_group.State, Partition, 0, [new([.. "q:due"u8], false)], tellsRemoved: false, released);
        for (; _group.State.TryGetNextKey(Keyspace.Prepared, key.Span.ToArray(), exclusive: true, key); value.Clear())
        {
            _group.State.Read(Keyspace.Prepared, key.Span, value, out var header);
            if (TransactionRecord.Read(_group.State.Group, key.Span, header, value.Span) is { Transaction: null } write)
                TransferredRecords.Write(released, write.Key, write.Header, write.Value, write.IsElement);
        }

        _group.Partition++;
        var clock = isDated ? _group.Time : 0;
        _group.Time += isDated ? 500 : 0;
        _group.Run(into => BeginImportCommand.Encode(into, BeginImportCommand.Backup, 1, 1, clock));
        _group.Run(into => ActivateCommand.Encode(into, BeginImportCommand.Backup, 1, 1UL << 40, [], released.Span));
        Assert.Equal((2, 0), (_group.Run(CountCommand.Encode).Number, _group.Run(Add("twin", id: "x")).Number));
        Assert.Equal(order, string.Concat(TakeAfterLease()));
    }
}
