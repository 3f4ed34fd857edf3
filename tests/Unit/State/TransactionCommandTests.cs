using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>One group's part of a transaction over several groups, entry by entry.</summary>
public sealed class TransactionCommandTests : IDisposable
{
    private static readonly VoteId Elsewhere = new(8, 3, 4);

    private readonly CommandDriver _group = new(7) { Partition = 5 };
    private readonly ulong _session;
    private ulong _sequence;
    private ulong _acknowledgedBelow;

    public TransactionCommandTests()
    {
        _group.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(0, 3)));
        Put("a", "1");
        Put("b", "2");
        _session = _group.OpenSession();
    }

    public void Dispose() => _group.Dispose();

    [Theory]
    [InlineData(3, ResultStatus.LimitExceeded)]
    [InlineData(4, ResultStatus.Ok)]
    public void A_vote_takes_as_many_pops_as_a_batch_from_level_4(int level, ResultStatus status)
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        _group.Apply(into =>
        {
            ListPushCommand.Encode(into, "l"u8, ListEnd.Last, "v"u8);
            for (var i = 0; i < 20_000; i++)
                ListPushCommand.AddValue(into, "v"u8);
        });
        using var pop = new PooledBuffer();
        ListPopCommand.Encode(pop, "l"u8, ListEnd.First);
        var vote = Prepare(batch =>
        {
            for (var i = 0; i < 10_000; i++)
                batch.Add(pop.Span);
        });
        Assert.Equal(status, vote.Status);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Prepared_changes_are_invisible_before_the_outcome(bool isCommitted)
    {
        var vote = PrepareAll();
        Assert.False(_group.Machine.Reader.TryRead(5, "a"u8, new PooledBuffer(), out _, out _));
        Assert.True(IsHeld("a") && IsHeld("b") && IsHeld("c"));
        // Other keys stay available.
        Assert.False(IsHeld("d"));
        _group.MoveBySnapshot();
        Assert.True(IsHeld("a"));
        _group.Restart();
        End(vote, isCommitted ? TransactionEnding.Committed : TransactionEnding.Aborted);
        Assert.Equal(isCommitted ? ("11", null, "new") : ("1", "2", null), (Get("a"), Get("b"), Get("c")));
        Assert.False(IsHeld("a"));
        // A repeated, late command.
        End(vote, TransactionEnding.Committed);
        Assert.Equal(isCommitted ? "11" : "1", Get("a"));
        Assert.True(_group.Machine.Reader.TryRead(5, "a"u8, new PooledBuffer(), out _, out _));
    }

    /// <summary>
    /// The records have the revisions of the vote, and other writes have followed. Watches therefore use the revision of the
    /// entry that ends the transaction.
    /// </summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_watch_reports_a_transaction_at_once_when_it_commits(bool isCommitted)
    {
        CommandResult Watch(ulong from) => new(_group.Query(into => WatchCommand.Encode(into, from, 1 << 20, isWhole: false, [])));
        WatchCommand.ReadResult(Watch(0), out var start);
        var vote = PrepareAll();
        Put("d", "meanwhile");
        End(vote, isCommitted ? TransactionEnding.Committed : TransactionEnding.Aborted);
        var told = new List<string>();
        var last = start;
        for (var entries = WatchCommand.ReadResult(Watch(start), out _); entries.MoveNext(); last = entries.Revision)
        {
            Assert.True(entries.Revision > last);
            var names = "";
            for (var keys = new ChangedKeys(entries.Changes); keys.MoveNext();)
                names += $"{keys.Kind} {Encoding.UTF8.GetString(keys.Key)} ";
            told.Add(names);
        }

        Assert.Equal(isCommitted ? ["Put d ", "Put a Deleted b Put c "] : ["Put d "], told);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_group_records_a_committed_transaction_until_all_groups_know_it(bool isHome)
    {
        var vote = PrepareAll(isHome);
        Assert.Equal(TransactionOutcome.Prepared, Settle(vote));
        End(vote, TransactionEnding.Committed);
        Assert.Equal(TransactionOutcome.Committed, Settle(vote));
        _group.MoveBySnapshot();
        var known = Assert.Single(_group.Machine.Committed);
        Assert.Equal((vote, isHome ? vote : Elsewhere), (known.Vote, known.Transaction));
        Assert.Equal(isHome ? [Elsewhere] : [], known.Others);
        End(vote, TransactionEnding.Forgotten);
        Assert.Empty(_group.Machine.Committed);
        // The session still has the outcome.
        Assert.Equal(TransactionOutcome.Committed, Settle(vote));
    }

    /// <summary>A session is evicted after an hour without a request, when another group may still need the outcome.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_record_of_a_committed_transaction_outlives_the_session_of_its_vote(bool isHome)
    {
        var vote = PrepareAll(isHome);
        End(vote, TransactionEnding.Committed);
        _group.Time += 2 * 3_600_000;
        Put("a", "later");
        // The session is evicted.
        Assert.Equal(ResultStatus.UnknownSession, Prepare(b => b.Add(PutOf("a", "9"))).Status);
        Assert.Equal(TransactionOutcome.Committed, Settle(vote));
        _group.Restart();
        Assert.Equal(TransactionOutcome.Committed, Settle(vote));
        End(vote, TransactionEnding.Forgotten);
        Assert.Equal(TransactionOutcome.Forgotten, Settle(vote));
    }

    [Fact]
    public void A_group_removes_records_that_the_session_has_acknowledged()
    {
        End(PrepareAll(isHome: true), TransactionEnding.Committed);
        Assert.Equal(ResultStatus.Ok, Prepare(b => b.Add(PutOf("a", "9"))).Status);
        Assert.Single(_group.Machine.Committed);
        _acknowledgedBelow = _sequence + 1;
        Prepare(b => b.Add(PutOf("b", "9")));
        Assert.Empty(_group.Machine.Committed);
    }

    /// <summary>The store has the changes that would need too much memory.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(100)]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_prepared_transaction_above_the_memory_limit_is_stored(int keys)
    {
        var value = new string('v', 200_000 / keys);
        _group.Apply(into => SetPartitionCommand.Encode(into, default));
        for (var i = 0; i < 4; i++)
            Prepare(b => b.Add(PutOf($"filler{i}", new string('f', 16_770_000))));
        var answer = Prepare(b =>
        {
            for (var i = 0; i < keys; i++)
                b.Add(PutOf($"large{i}", value));
        });
        Assert.Equal(ResultStatus.Ok, answer.Status);
        Assert.Null(Get("large0"));
        _group.Restart();
        End(new VoteId(7, _session, _sequence), TransactionEnding.Committed);
        Assert.Equal((value, value), (Get("large0"), Get($"large{keys - 1}")));
    }

    /// <summary>A group must be able to end every transaction that it has voted for.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_transaction_with_the_maximum_number_of_keys_can_end(bool existed)
    {
        _group.Apply(into => SetPartitionCommand.Encode(into, default));
        for (var round = existed ? 0 : 1; round < 2; round++)
        {
            var number = round;
            var answer = Prepare(b =>
            {
                for (var i = 0; i < 131_000; i++)
                    b.Add(PutOf($"many{i}", $"{number}"));
            });
            Assert.Equal(ResultStatus.Ok, answer.Status);
            Assert.Equal(ResultStatus.Ok, End(answer.Vote, TransactionEnding.Committed).Status);
        }

        Assert.Equal(("1", "1"), (Get("many0"), Get("many130999")));
    }

    /// <summary>Reading the outcome makes it final: no later vote is given.</summary>
    [Fact]
    public void A_vote_that_was_missing_when_the_outcome_was_requested_is_never_given()
    {
        var vote = new VoteId(7, _session, _sequence + 1);
        Assert.Equal(TransactionOutcome.Aborted, Settle(vote));
        Assert.Equal(ResultStatus.Cancelled, Prepare(b => b.Add(PutOf("a", "9"))).Status);
        Assert.Equal(("1", false), (Get("a"), IsHeld("a")));
    }

    [Fact]
    public void Voting_again_for_an_ended_transaction_is_refused()
    {
        var vote = PrepareAll(isHome: true);
        Assert.Equal(TransactionOutcome.Aborted, Settle(vote, aborts: true));
        Assert.Equal(TransactionOutcome.Aborted, Settle(vote));
        End(vote, TransactionEnding.Committed);
        Assert.Equal("1", Get("a"));
        // The request is repeated, because its first result was lost.
        _sequence--;
        Assert.Equal(ResultStatus.Cancelled, Prepare(b => b.Add(PutOf("a", "9"))).Status);
        Assert.False(IsHeld("a"));
    }

    [Fact]
    public void An_evicted_session_cannot_vote()
    {
        var vote = new VoteId(7, 999, 1);
        Assert.Equal(TransactionOutcome.Forgotten, Settle(vote));
        Assert.Equal(TransactionOutcome.NotSettled, Settle(new VoteId(7, _session, 60_000)));
    }

    [Fact]
    public void A_vote_against_a_transaction_holds_no_keys()
    {
        // A third key is within the quota, a fourth is not.
        Assert.Equal(ResultStatus.QuotaExceeded, Prepare(b => { b.Add(PutOf("c", "3")); b.Add(PutOf("d", "4")); }).Status);
        Assert.Equal(ResultStatus.ConditionFailed, Prepare(b => b.AddCondition("a"u8, 999)).Status);
        Assert.False(IsHeld("a") || IsHeld("c"));
        Assert.Equal(ResultStatus.Ok, Put("c", "3"));
    }

    [Fact]
    public void A_prepared_transaction_reserves_its_quota()
    {
        var vote = Prepare(b => b.Add(PutOf("c", "3"))).Vote;
        Assert.Equal(ResultStatus.QuotaExceeded, Put("d", "4"));
        End(vote, TransactionEnding.Aborted);
        Assert.Equal(ResultStatus.Ok, Put("d", "4"));
    }

    /// <summary>The partition is full. The space of removed keys becomes free when the transaction commits.</summary>
    [Theory]
    [InlineData(TransactionEnding.Committed)]
    [InlineData(TransactionEnding.Aborted)]
    public void Keys_that_a_prepared_transaction_removes_count_until_it_commits(TransactionEnding ending)
    {
        Put("c", "3");
        var vote = Prepare(b => b.Add(Encode(into => DeleteCommand.Encode(into, "a"u8)))).Vote;
        var other = Prepare(b => b.Add(Encode(into => DeleteCommand.Encode(into, "b"u8)))).Vote;
        Assert.Equal(ResultStatus.QuotaExceeded, Put("d", "4"));
        Assert.Equal(ResultStatus.QuotaExceeded, Prepare(b => b.Add(PutOf("d", "4"))).Status);
        _group.Restart();
        Assert.Equal(ResultStatus.QuotaExceeded, Put("d", "4"));
        End(vote, ending);
        Assert.Equal(ending == TransactionEnding.Committed ? ResultStatus.Ok : ResultStatus.QuotaExceeded, Put("d", "4"));
        // The other transaction has no outcome yet.
        Assert.Equal(ResultStatus.QuotaExceeded, Put("e", "5"));
        End(other, TransactionEnding.Committed);
        Assert.Equal(ResultStatus.Ok, Put("e", "5"));
    }

    /// <summary>A transaction that removes as many keys as it adds needs no free quota, and gives none to others.</summary>
    [Fact]
    public void A_transaction_can_use_the_quota_of_the_keys_that_it_removes()
    {
        Put("c", "3");
        var (status, vote) = Prepare(b =>
        {
            b.Add(Encode(into => DeleteCommand.Encode(into, "a"u8)));
            b.Add(PutOf("d", "4"));
        });
        Assert.Equal((ResultStatus.Ok, ResultStatus.QuotaExceeded), (status, Put("e", "5")));
        End(vote, TransactionEnding.Committed);
        Assert.Equal((ResultStatus.QuotaExceeded, "4"), (Put("e", "5"), Get("d")));
    }

    [Fact]
    public void Two_transactions_can_read_a_key_and_none_can_write_it_meanwhile()
    {
        var readers = new[] { ReadOf("a"), ReadOf("a") };
        Assert.Equal(ResultStatus.Conflict, Prepare(b => b.Add(PutOf("a", "9"))).Status);
        Assert.True(_group.Machine.Reader.TryRead(5, "a"u8, new PooledBuffer(), out _, out _));
        Assert.True(IsHeld("a"));
        foreach (var reader in readers)
            End(reader, TransactionEnding.Committed);
        var writer = Prepare(b => b.Add(PutOf("a", "9")));
        Assert.Equal(ResultStatus.Ok, writer.Status);
        // A read of the key would depend on the outcome of the writer.
        Assert.Equal(ResultStatus.Conflict, Prepare(b => b.AddCondition("a"u8, 1)).Status);
    }

    [Fact]
    public void The_prepared_transactions_of_a_group_can_be_listed()
    {
        _group.Time = 5_000;
        var first = PrepareAll(isHome: true);
        _group.Time = 6_000;
        var second = ReadOf("d");
        End(PrepareFor("e"), TransactionEnding.Committed);
        var result = OfGroup(ListTransactionsCommand.Encode, isQuery: true);
        Assert.Equal(1, new CommandResult(result).Number);
        Assert.Equal([(first, first, 5_000L), (second, Elsewhere, 6_000L)],
            ListTransactionsCommand.ReadPrepared(new CommandResult(result)).Select(t => (t.Vote, t.Transaction, t.Since)));

        VoteId PrepareFor(string key) => Prepare(b => b.Add(GetOf(key))).Vote;
    }

    [Fact]
    public void A_refusal_names_the_key_and_its_transaction()
    {
        PrepareAll();
        using var command = new PooledBuffer();
        command.Write(PutOf("a", ""));
        CommandEnvelope.SetPartition(command.WritableSpan, 5);
        var scope = new Engine.State.Machine.CommandScope();
        scope.Read(command.Span);
        using var result = new PooledBuffer();
        _group.Machine.WriteConflict(scope, result);
        Assert.Equal(new KeyConflict(HeldKey.HashOf(5, "a"u8), Elsewhere), KeyConflict.Read(new CommandResult(result.Span)));
    }

    /// <summary>Other clients would see that the key is gone while the transaction relies on it.</summary>
    [Fact]
    public void A_key_that_a_transaction_has_read_does_not_expire_before_the_transaction_ends()
    {
        _group.Apply(into => PutCommand.Encode(into, "a"u8, "1"u8, expiry: Expiry.At(2_000)));
        var reader = ReadOf("a");
        _group.Time = 3_000;
        Assert.Equal(0, new CommandResult(_group.Apply(into => ExpireDueCommand.Encode(into, 10))).Number);
        Assert.False(_group.Machine.Reader.TryRead(5, "a"u8, new PooledBuffer(), out _, out _));
        End(reader, TransactionEnding.Committed);
        Assert.Equal(1, new CommandResult(_group.Apply(into => ExpireDueCommand.Encode(into, 10))).Number);
    }

    /// <summary>A transaction may wait a long time for a group without a leader.</summary>
    [Fact]
    public void Keys_behind_a_held_key_still_expire()
    {
        _group.Apply(into => SetPartitionCommand.Encode(into, default));
        foreach (var (key, time) in new[] { ("a", 2_000), ("b", 2_000), ("c", 2_000), ("d", 2_001), ("e", 4_000) })
            _group.Apply(into => PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), "1"u8, expiry: Expiry.At(time)));
        var reader = ReadOf("b");
        _group.Time = 3_000;
        // One key at a time, each from the cursor of the previous command.
        var place = Array.Empty<byte>();
        for (var i = 0; i < 4; i++)
        {
            var result = new CommandResult(_group.Apply(into => ExpireDueCommand.Encode(into, 1, place)));
            Assert.Equal(i < 3 ? 1 : 0, result.Number);
            place = ExpireDueCommand.ReadCursor(result).ToArray();
            // The first key is before the held ones.
            Assert.Equal(i == 0, place.Length == 0);
        }

        Assert.Equal((2_000, 4_000), (_group.Machine.EarliestExpiry, _group.Machine.EarliestExpiryFrom(place)));
        Assert.Equal(2, _group.State.Count(new Space(5, Keyspace.User)));
        End(reader, TransactionEnding.Committed);
        Assert.Equal(0, new CommandResult(_group.Apply(into => ExpireDueCommand.Encode(into, 10, place))).Number);
        Assert.Equal(1, new CommandResult(_group.Apply(into => ExpireDueCommand.Encode(into, 10))).Number);
    }

    [Fact]
    public void A_partition_is_released_while_a_transaction_holds_an_expired_key_of_another_one()
    {
        _group.Apply(into => PutCommand.Encode(into, "a"u8, "1"u8, expiry: Expiry.At(2_000)));
        ReadOf("a");
        _group.Partition = 6;
        _group.Apply(into => SetPartitionCommand.Encode(into, default));
        _group.Apply(into => PutCommand.Encode(into, "a"u8, "1"u8, expiry: Expiry.At(2_001)));
        Assert.True(BeginExportCommand.TryReadResult(new CommandResult(_group.Apply(into => BeginExportCommand.Encode(into, 8, 1))), out _,
            out var transfer));
        _group.Time = 3_000;
        Assert.Equal(ResultStatus.Ok, new CommandResult(_group.Apply(into => ReleaseCommand.Encode(into, transfer.Number, 1 << 20))).Status);
        Assert.Equal((1, 0), (_group.State.Count(new Space(5, Keyspace.User)) - 1, _group.State.Count(new Space(6, Keyspace.User))));
    }

    [Fact]
    public void A_transaction_within_one_group_is_one_entry()
    {
        _group.Partition = 6;
        _group.Apply(into => SetPartitionCommand.Encode(into, default));
        var result = Group((5, b => b.Add(PutOf("a", "5"))), (6, b => b.Add(PutOf("a", "6"))));
        Assert.Equal((ResultStatus.Ok, 2), (result.Status, PartitionBatches.ReadResults(result.Body).Count));
        Assert.Equal("6", Get("a"));
        // A batch that fails undoes the others.
        result = Group((6, b => b.Add(PutOf("a", "7"))), (5, b => b.AddCondition("a"u8, 999)));
        Assert.Equal(ResultStatus.ConditionFailed, result.Status);
        Assert.Equal(1, PartitionBatches.ReadFailure(result, out var failure));
        Assert.True(new CommandResult(failure).FailedOnCondition);
        Assert.Equal("6", Get("a"));
        Assert.Equal(ResultStatus.Moved, Group((6, b => b.Add(PutOf("a", "7"))), (9, b => b.Add(PutOf("a", "7")))).Status);
        Assert.Equal("6", Get("a"));
    }

    [Fact]
    public void A_read_only_transaction_learns_whether_records_have_changed()
    {
        var first = new CommandResult(_group.Query(into => ReadTransactionCommand.Encode(into, 0, 0, [(5, Batch(b => b.Add(GetOf("a"))))])));
        var (index, time) = ReadTransactionCommand.ReadPosition(first);
        Assert.Single(ReadTransactionCommand.ReadResults(first));
        Put("b", "3");
        Assert.True(ReadAgain("a").Body.IsEmpty);
        // Absent, there, and absent again.
        Assert.True(ReadAgain("c").Body.IsEmpty);
        Put("c", "3");
        _group.Apply(into => DeleteCommand.Encode(into, "c"u8));
        Assert.Single(ReadTransactionCommand.ReadResults(ReadAgain("c")));
        var vote = Prepare(b => b.Add(PutOf("a", "9"))).Vote;
        Assert.Equal(ResultStatus.Conflict, ReadAgain("a").Status);
        End(vote, TransactionEnding.Committed);
        var last = ReadAgain("a");
        Assert.Single(ReadTransactionCommand.ReadResults(last));
        (index, time) = ReadTransactionCommand.ReadPosition(last);
        Assert.True(ReadAgain("a").Body.IsEmpty);

        CommandResult ReadAgain(string key) => new(_group.Query(into =>
            ReadTransactionCommand.Encode(into, index, time, [(5, Batch(b => b.Add(GetOf(key))))])));
    }

    private VoteId ReadOf(string key)
    {
        var (status, vote) = Prepare(b => b.Add(GetOf(key)));
        Assert.Equal(ResultStatus.Ok, status);
        return vote;
    }

    private VoteId PrepareAll(bool isHome = false)
    {
        var (status, vote) = Prepare(
            batch =>
            {
                using var command = new PooledBuffer();
                IncrementCommand.Encode(command, "a"u8, 10, Expiry.Keep);
                batch.Add(command.Span);
                command.Clear();
                GetDeleteCommand.Encode(command, "b"u8);
                batch.Add(command.Span);
                batch.Add(PutOf("c", "new"));
            },
            isHome);
        Assert.Equal(ResultStatus.Ok, status);
        return vote;
    }

    private (ResultStatus Status, VoteId Vote) Prepare(Action<BatchBuilder> fill, bool isHome = false)
    {
        var vote = new VoteId(7, _session, ++_sequence);
        var result = _group.Apply(
            into => PrepareTransactionCommand.Encode(into, isHome ? vote : Elsewhere, isHome ? [Elsewhere] : [], mayWait: false, 1_000,
            [(5, Batch(fill))]), _session, _sequence, _acknowledgedBelow);
        return (new CommandResult(result).Status, vote);
    }

    private CommandResult Group(params (uint Partition, Action<BatchBuilder> Fill)[] batches) =>
        new(_group.Apply(into => GroupBatchCommand.Encode(into, [.. batches.Select(b => (b.Partition, Batch(b.Fill)))])));

    private static ReadOnlyMemory<byte> Batch(Action<BatchBuilder> fill)
    {
        using var batch = new PooledBuffer();
        fill(new BatchBuilder(batch, allOrNothing: true));
        return batch.Span[CommandEnvelope.Size..].ToArray();
    }

    private CommandResult End(VoteId vote, TransactionEnding ending) => new(OfGroup(into =>
    {
        EndTransactionsCommand.Encode(into);
        EndTransactionsCommand.Add(into, vote, ending);
    }));

    private TransactionOutcome Settle(VoteId vote, bool aborts = false) =>
        SettleTransactionCommand.ReadResult(new CommandResult(OfGroup(into => SettleTransactionCommand.Encode(into, vote, aborts))));

    private byte[] OfGroup(Action<PooledBuffer> encode, bool isQuery = false)
    {
        var partition = _group.Partition;
        _group.Partition = 0;
        var result = isQuery ? _group.Query(encode) : _group.Apply(encode);
        _group.Partition = partition;
        return result;
    }

    private bool IsHeld(string key)
    {
        using var command = new PooledBuffer();
        command.Write(PutOf(key, ""));
        CommandEnvelope.SetPartition(command.WritableSpan, 5);
        var scope = new Engine.State.Machine.CommandScope();
        scope.Read(command.Span);
        return _group.Machine.ShouldDelayCommand(scope, []);
    }

    private static byte[] PutOf(string key, string value) =>
        Encode(into => PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(value)));

    private static byte[] GetOf(string key) => Encode(into => GetCommand.Encode(into, Encoding.UTF8.GetBytes(key)));

    private static byte[] Encode(Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        return command.Span.ToArray();
    }

    private ResultStatus Put(string key, string value) =>
        new CommandResult(_group.Apply(into => PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(value)))).Status;

    private string? Get(string key)
    {
        var result = new CommandResult(_group.Query(into => GetCommand.Encode(into, Encoding.UTF8.GetBytes(key))));
        return result.Status == ResultStatus.Ok ? Encoding.UTF8.GetString(result.Value) : null;
    }
}
