using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;
using RaftKv.Engine.State.Transactions;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A leader keeps reserved keys unchanged, for a short time and for the oldest transaction first.</summary>
public sealed class KeyReservationTests : IDisposable
{
    private readonly ShardFixture _node = new() { FeatureLevel = FeatureLevel.Current };

    public KeyReservationTests() => _node.Run(1_000);

    public void Dispose() => _node.Dispose();

    [Fact]
    public void A_write_in_a_reserved_range_waits_until_the_time_of_a_silent_holder_is_over()
    {
        Assert.Equal(ReservationAnswer.Granted, AnswerOf(Reserve(1, "b-d", "x")));
        var (inside, outside, read) = (_node.Write("c", "1"), _node.Write("e", "1"), _node.Read("c"));
        _node.Run(80);
        Assert.Equal((false, true, true), (HasEnded(inside), HasEnded(outside), HasEnded(read)));
        _node.Run(30);
        Assert.True(HasEnded(inside));
        Assert.False(_node.Replica.Gate.HasReservations);
    }

    [Fact]
    public void A_write_waits_for_one_holder_and_the_oldest_transaction_comes_next()
    {
        Reserve(1, "a", "a");
        var (young, old) = (Reserve(2, "a", "a"), Reserve(3, "a", "a", age: 1_000));
        var write = Run(_node.Write("a", "plain"));
        Assert.True(HasEnded(Commit(1, "a")));
        Assert.Equal((true, true, false), (HasEnded(write), HasEnded(old), HasEnded(young)));
        Assert.Equal("plain"u8, new CommandResult(Run(_node.Read("a")).Result.Span).Value);
        Run(_node.Query(into => EndReservationCommand.Encode(into, 3)));
        Assert.Equal(ReservationAnswer.Granted, AnswerOf(young));
    }

    [Fact]
    public void Readers_share_a_key_but_pass_no_waiting_writer()
    {
        Assert.True(HasEnded(Reserve(1, "a", "x")));
        Assert.True(HasEnded(Reserve(2, "a", "y")));
        Assert.False(HasEnded(Reserve(3, "a", "a")));
        Assert.False(HasEnded(Reserve(4, "a", "z")));
    }

    [Fact]
    public void A_holder_that_writes_other_keys_than_it_has_announced_does_not_wait()
    {
        Reserve(1, "a", "a");
        Reserve(2, "b", "b");
        Assert.True(HasEnded(Commit(1, "b")));
    }

    [Fact]
    public void A_chain_passes_its_reservation_and_only_its_last_batch_ends_it()
    {
        Reserve(1, "a", "a");
        var (write, chain) = (Run(_node.Write("a", "plain")), new OperationChain());
        Assert.Equal((true, false), (HasEnded(Commit(EndReservationCommand.None, "a", chain.Begin())), HasEnded(write)));
        Assert.Equal((true, true), (HasEnded(Commit(1, "a", chain.Append(0, isRead: false))), HasEnded(write)));
    }

    [Fact]
    public void A_commit_stays_behind_its_waiting_predecessor()
    {
        Reserve(1, "a", "a");
        Reserve(2, "b", "b");
        var (first, chain) = (_node.Write("b", "1"), new OperationChain());
        first.Place = chain.Begin();
        var second = Commit(1, "a", chain.Append(0, isRead: false));
        Assert.Equal(OperationStatus.Pending, second.Status);
        Commit(2, "b");
        Assert.True(HasEnded(first) && HasEnded(second));
    }

    [Fact]
    public void A_write_of_the_whole_partition_stays_behind_a_waiting_write()
    {
        Reserve(1, "a", "a");
        _node.Write("a", "1");
        var clear = _node.Ask(into => ClearCommand.Encode(into));
        _node.Run(200);
        Assert.True(HasEnded(clear));
        Assert.Equal(ResultStatus.NotFound, new CommandResult(Run(_node.Read("a")).Result.Span).Status);
    }

    [Fact]
    public void A_lock_in_a_reserved_range_is_acquired_and_only_a_clients_renewal_passes_a_waiting_write_under_it()
    {
        Reserve(1, "a-z", "a");
        var acquire = Run(_node.Ask(into => AcquireLockCommand.Encode(into, "lock"u8, "owner"u8, 60_000, wait: false)));
        Assert.True(HasEnded(acquire));
        var token = LockClaimResult.Read(new CommandResult(acquire.Result.Span)).Token;
        var write = Run(_node.Ask(into =>
        {
            using var put = new PooledBuffer();
            PutCommand.Encode(put, "a"u8, "1"u8);
            var batch = new BatchBuilder(into, allOrNothing: true);
            batch.AddCondition("lock"u8, token | BatchCommand.LockFlag);
            batch.Add(put.Span);
        }));
        var renewal = Run(_node.Ask(into => RenewLockCommand.Encode(into, "lock"u8, token, 60_000)));
        var release = Run(_node.Ask(into => ReleaseLockCommand.Encode(into, "lock"u8, token)));
        Assert.Equal((false, false, false), (HasEnded(write), HasEnded(renewal), HasEnded(release)));
        var ofClient = renewal.Command.Span.ToArray();
        CommandEnvelope.SetIdentity(ofClient, OwnedSession.NumberOf(OwnedSession.ForWrites(1), 1), 1, 0);
        Assert.Equal(GateDecision.Propose, _node.Replica.Gate.Check(ofClient, _node.Now));
        _node.Run(200);
        Assert.Equal(ResultStatus.Ok, new CommandResult(write.Result.Span).Status);
    }

    [Fact]
    public void A_full_queue_refuses_and_callers_that_do_not_ask_again_leave_it()
    {
        var all = Enumerable.Range(1, 1_200).Select(id => _node.Query(Encode((ulong)id, "a", "a", 0))).ToList();
        _node.Run(450);
        Assert.Equal((ReservationAnswer.NotYet, ReservationAnswer.Refused), (AnswerOf(all[9]), AnswerOf(all[^1])));
        Assert.Equal(0, _node.Replica.Configuration.Memory.Budget.Requests.Used);
        Assert.False(_node.Replica.Gate.HasReservations);
    }

    [Fact]
    public void A_reservation_takes_only_spare_memory_and_keeps_it_until_its_end()
    {
        var account = _node.Replica.Configuration.Memory.Budget.Requests.Reads;
        using (var other = account.Begin("other"))
        {
            Assert.True(other.TryGrow(account.Limit));
            Assert.Equal(ReservationAnswer.Refused, AnswerOf(Reserve(1, "a", "a")));
        }

        Assert.Equal(ReservationAnswer.Granted, AnswerOf(Reserve(2, "a", "a")));
        Assert.True(account.Used > 0);
        Commit(2, "a");
        Assert.Equal(0, account.Used);
    }

    [Fact]
    public void A_reader_gets_a_short_turn_and_cannot_claim_to_be_the_oldest()
    {
        using var command = new PooledBuffer();
        new ReserveKeysCommand { Id = 7, Age = uint.MaxValue, Duration = 2_500, Reads = Cover("a"), Writes = Cover() }.Encode(command);
        Assert.True(ReserveKeysCommand.TryLimitToReader(command.WritableSpan[CommandEnvelope.Size..]));
        Assert.True(ReserveKeysCommand.TryRead(command.Span[CommandEnvelope.Size..], out var limited));
        Assert.Equal((7UL, 2_000u, 500u), (limited.Id, limited.Age, limited.Duration));
    }

    [Fact]
    public void A_cover_of_many_long_keys_contains_them_and_keeps_prefixes_apart()
    {
        var keys = Enumerable.Range(0, 300).Select(i => $"{"az"[i % 2]}/{i}{new string('x', i)}").ToArray();
        using var encoded = new PooledBuffer();
        Cover(keys).Write(encoded);
        var reader = new ByteReader(encoded.Span);
        var cover = KeyCover.Read(ref reader)!;
        Assert.All(keys, key => Assert.True(cover.Overlaps(Bytes(key).Span, Bytes(key).Span) && cover.Overlaps(Cover(key))));
        Assert.False(cover.Overlaps("b"u8, "y"u8) || cover.Overlaps(Cover("b-y")));
    }

    private static bool HasEnded(Operation operation) => operation.Status == OperationStatus.Completed;

    private static ReservationAnswer AnswerOf(Operation request)
    {
        Assert.True(HasEnded(request));
        return (ReservationAnswer)new CommandResult(request.Result.Span).Number;
    }

    private static ReadOnlyMemory<byte> Bytes(string text) => Encoding.UTF8.GetBytes(text);

    private static KeyCover Cover(params string[] ranges) => KeyCover.Of(ranges.Select(r => (Bytes(r.Split('-')[0]), Bytes(r.Split('-')[^1]))));

    private static Action<PooledBuffer> Encode(ulong id, string reads, string writes, uint age) =>
        into => new ReserveKeysCommand { Id = id, Age = age, Duration = 100, Reads = Cover(reads), Writes = Cover(writes) }.Encode(into);

    private Operation Reserve(ulong id, string reads, string writes, uint age = 0) => Run(_node.Query(Encode(id, reads, writes, age)));

    private Operation Commit(ulong id, string key, ChainPlace place = default)
    {
        var commit = _node.Ask(into => EncodeCommit(into, id, key));
        commit.Place = place;
        return Run(commit);
    }

    private static void EncodeCommit(PooledBuffer into, ulong id, string key)
    {
        using PooledBuffer put = new(), end = new();
        PutCommand.Encode(put, Bytes(key).Span, "committed"u8);
        EndReservationCommand.Encode(end, id);
        var batch = new BatchBuilder(into, allOrNothing: true);
        batch.Add(put.Span);
        batch.Add(end.Span);
    }

    private Operation Run(Operation operation)
    {
        _node.Run(5);
        return operation;
    }
}
