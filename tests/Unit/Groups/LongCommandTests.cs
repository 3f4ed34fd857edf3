using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A shard while commands run in slices.</summary>
public sealed class LongCommandTests : IDisposable
{
    private const int Keys = 6_000;

    private static readonly Action<PooledBuffer> LongWrite = StreamDriver.Batch(LargestCommands.Puts(Keys));

    private readonly ShardFixture _shard = new();

    public LongCommandTests() => _shard.Run(700);

    private Replica Replica => _shard.Replica;

    public void Dispose()
    {
        _shard.Shard.Stop("the test has ended");
        _shard.Dispose();
    }

    [Fact]
    public void Only_the_state_of_its_own_group_waits_for_a_long_entry()
    {
        AddGroups(1);
        var batch = Begin();
        var commit = Replica.Core.CommitIndex;
        var other = _shard.Write("k", "v", group: 2);
        var count = _shard.Query(CountCommand.Encode);
        var own = _shard.Write("k", "v");
        Await(other);
        Assert.InRange(KeysOf(Replica), 1, Keys - 1);
        Assert.Equal((-1, -1, -1), (batch.CompletedAt, count.CompletedAt, own.CompletedAt));
        Assert.False(Replica.Machine.Reader.TryRead(0, "k"u8, other.Result, out _, out _));
        Assert.Equal(commit, Replica.Machine.Applied.Index + 1);
        Await(batch, count, own);
        Assert.InRange(new CommandResult(count.Result.Span).Number, Keys, Keys + 1);
    }

    [Fact]
    public void A_replica_counts_as_behind_only_while_its_long_entry_does_not_advance()
    {
        Begin();
        _shard.Run(20);
        Assert.InRange(_shard.Now - Replica.View.BehindSince, 0, 5_000_000);
        _shard.Store.IsBehind = true;
        _shard.Run(100);
        Assert.InRange(_shard.Now - Replica.View.BehindSince, 100_000_000, 105_000_000);
    }

    [Fact]
    public void Short_requests_of_the_group_wait_for_one_long_read_only()
    {
        Await(Begin());
        var scans = Enumerable.Range(0, 3).Select(_ => _shard.Query(Scan)).ToArray();
        RunUntil(() => Replica.IsBusy);
        var read = _shard.Read("k");
        var write = _shard.Write("k", "v");
        RunUntil(() => Replica.Core.CommitIndex > Replica.Machine.Applied.Index);
        Assert.Equal(-1, scans[0].CompletedAt);
        Await(read, write);
        Assert.Single(scans, scan => scan.CompletedAt >= 0);
        Await(scans);
    }

    [Fact]
    public void A_long_read_ends_at_its_deadline_and_is_not_touched_afterwards()
    {
        Await(Begin());
        var scan = _shard.Query(Scan);
        RunUntil(() => Replica.Machine.IsInSlices);
        _shard.Pass(6_000);
        RunUntil(() => !Replica.IsBusy);
        Assert.Equal((OperationStatus.Unavailable, 0), (scan.Status, scan.Result.Length));
        Await(_shard.Query(Scan));
    }

    [Fact]
    public void Few_commands_run_at_once_and_a_checkpoint_begins_between_them()
    {
        var replicas = AddGroups(LongCommands.MaxRunning + 1);
        var writes = replicas.SelectMany(r => Enumerable.Range(0, 4).Select(_ => _shard.Ask(LongWrite, r.Group))).ToArray();
        RunUntil(() => replicas.All(r => r.IsBusy));
        Assert.Equal(0, KeysOf(Assert.Single(replicas, r => !r.Machine.IsInSlices)));
        var checkpoints = _shard.Shard.Checkpoints.Completed;
        _shard.Shard.Checkpoints.Request();
        // Saving a state in the middle of a command would throw.
        RunUntil(() => _shard.Shard.Checkpoints.Completed > checkpoints);
        Assert.InRange(writes.Count(w => w.CompletedAt >= 0), LongCommands.MaxRunning, 2 * LongCommands.MaxRunning);
        Await(writes);
    }

    [Fact]
    public void A_checkpoint_that_waits_for_a_command_does_not_hold_up_those_of_other_groups()
    {
        AddGroups(1);
        var batch = Begin();
        _shard.Shard.Checkpoints.Request();
        Await(_shard.Ask(StreamDriver.Batch(LargestCommands.Puts(Keys / 10)), group: 2));
        Assert.Equal(-1, batch.CompletedAt);
    }

    [Fact]
    public void An_entry_waits_for_memory_in_the_store_and_locks_do_not_end_meanwhile()
    {
        Await(_shard.Ask(into => AcquireLockCommand.Encode(into, "lock"u8, "owner"u8, 1_000, wait: false)));
        var batch = Begin();
        var keys = KeysOf(Replica);
        _shard.Store.IsBehind = true;
        _shard.Run(1_500);
        var renewals = _shard.Ask(RenewLocksCommand.EncodeEmpty);
        _shard.Run(10);
        Assert.Equal(keys, KeysOf(Replica));
        Assert.True(_shard.Shard.NextDeadline > _shard.Now);
        _shard.Store.IsBehind = false;
        Await(batch, renewals, _shard.Ask(into => RenewLockCommand.Encode(into, "lock"u8, "owner"u8, 1_000)));
    }

    [Fact]
    public void A_defect_in_a_late_slice_halts_the_group_with_the_state_before_the_entry()
    {
        Begin();
        _shard.Store.State!.DefectIn = Keys / 2;
        RunUntil(() => Replica.Halt is not null);
        Assert.Equal((0, false), (KeysOf(Replica), Replica.Halt!.IsTainted));
    }

    [Fact]
    public void The_command_of_a_removed_replica_ends_without_another_access()
    {
        Begin();
        var keys = KeysOf(Replica);
        _shard.Shard.Remove(Replica, "moved");
        RunUntil(() => !_shard.Shard.Context.LongCommands.IsAnyRunning);
        Assert.Equal(keys, KeysOf(Replica));
    }

    [Fact]
    public void A_stop_ends_the_command_with_an_unknown_outcome()
    {
        var batch = Begin();
        var keys = KeysOf(Replica);
        _shard.Shard.Stop("stopped");
        Assert.Equal((OperationStatus.OutcomeUnknown, keys), (batch.Status, KeysOf(Replica)));
    }

    private static void Scan(PooledBuffer into) => ScanCommand.Encode(into, [], [], exclusive: false, [], Keys, 1 << 20);

    private static long KeysOf(Replica replica) => replica.Machine.State.Count(Keyspace.User);

    private Replica[] AddGroups(int count)
    {
        var replicas = Enumerable.Range(2, count).Select(group => _shard.AddGroup((uint)group)).ToArray();
        _shard.Run(700);
        return replicas;
    }

    private ShardFixture.TestOperation Begin()
    {
        var batch = _shard.Ask(LongWrite);
        RunUntil(() => Replica.IsBusy);
        return batch;
    }

    private void Await(params ShardFixture.TestOperation[] operations)
    {
        RunUntil(() => operations.All(o => o.CompletedAt >= 0));
        Assert.All(operations, o => Assert.Equal(OperationStatus.Completed, o.Status));
        Assert.All(operations.Where(o => o.Kind == OperationKind.Write), o => Assert.Equal((byte)ResultStatus.Ok, o.Result.Span[0]));
    }

    private void RunUntil(Func<bool> isDone)
    {
        for (var turns = 0; !isDone(); turns++)
        {
            Assert.InRange(turns, 0, 4_000);
            _shard.Run(1);
        }
    }
}
