using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A shard while commands run in slices.</summary>
public sealed class LongCommandTests : IDisposable
{
    private const int Keys = 6_000;
    private const uint OtherTenant = 7;
    private const int MemoryLimit = 8 << 20;

    private static readonly Action<PooledBuffer> LongWrite = StreamDriver.Batch(LargestCommands.Puts(Keys));

    private readonly ShardFixture _shard = new(longCommandBytes: MemoryLimit, largeWriteBytes: 2 << 20);

    public LongCommandTests() => _shard.Run(700);

    private Replica Replica => _shard.Replica;

    private LongCommands Commands => _shard.Shard.Context.LongCommands;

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
    public void Further_large_commands_of_a_tenant_pause_and_neither_its_small_ones_nor_other_tenants_wait_for_them()
    {
        var replicas = AddGroups(4);
        AddTenant(1, OtherTenant);
        var writes = replicas.Select(r => Put(r.Group, 0, 3 * Keys)).ToArray();
        RunUntil(() => Commands.MemoryBytes > MemoryLimit / 4);
        Await(Put(1, 0, Keys / 10), Put(1, OtherTenant, Keys));
        Assert.All(writes, write => Assert.Equal(-1, write.CompletedAt));
        Assert.Single(replicas, r => KeysOf(r) > Keys);
        Await(writes);
    }

    [Fact]
    public void The_commands_of_many_tenants_hold_the_limit_and_one_command_at_most()
    {
        const int valueBytes = 1 << 20, reads = 10;
        var groups = AddGroups(12).Select(r => r.Group).ToArray();
        foreach (var group in groups)
        {
            AddTenant(group, group);
            Await(Ask(group, group, static into => PutCommand.Encode(into, "k"u8, new byte[valueBytes])));
        }

        var batch = StreamDriver.Batch([.. Enumerable.Repeat<Action<PooledBuffer>>(static into => GetCommand.Encode(into, "k"u8), reads)]);
        var batches = groups.Select(group => Ask(group, group, batch)).ToArray();
        var peak = 0L;
        RunUntil(() =>
        {
            peak = Math.Max(peak, Commands.MemoryBytes);
            return batches.All(b => b.CompletedAt >= 0);
        });
        Await(batches);
        Assert.InRange(peak, reads * valueBytes, MemoryLimit + ((reads + 1) * valueBytes));
        Assert.Equal(0, Commands.MemoryBytes);
    }

    [Theory]
    [InlineData(true, CommandRoom.MaxThreads)]
    [InlineData(false, (CommandRoom.MaxThreads / 2) + 1)]
    public void Threads_are_limited_and_one_tenant_leaves_some_to_the_others(bool hasManyTenants, int threads)
    {
        var replicas = AddGroups(CommandRoom.MaxThreads + 4);
        foreach (var replica in replicas)
            AddTenant(replica.Group, replica.Group);
        var writes = replicas[1..].Select(r => Put(r.Group, hasManyTenants ? r.Group : 0, Keys / 10)).ToList();
        RunUntil(() => replicas[1..].All(r => r.IsBusy));
        writes.Add(Put(2, 2, Keys / 10));
        RunUntil(() => replicas[0].IsBusy);
        Assert.Equal(threads, replicas.Count(r => r.Machine.IsInSlices));
        Await([.. writes]);
    }

    [Fact]
    public void A_large_write_does_not_wait_for_a_command_that_is_costly_but_not_as_large()
    {
        AddGroups(1);
        AddTenant(2, OtherTenant);
        var appends = Enumerable.Range(0, Keys).Select(i => (Action<PooledBuffer>)(into => AppendCommand.Encode(into, [(byte)i], "v"u8)));
        var costly = Ask(1, 0, StreamDriver.Batch([.. appends]));
        RunUntil(() => Replica.IsBusy);
        Await(Ask(2, OtherTenant, static into => PutCommand.Encode(into, "k"u8, new byte[100_000])));
        Assert.Equal(-1, costly.CompletedAt);
        Await(costly);
    }

    [Fact]
    public void Commands_that_overlap_do_not_prevent_a_checkpoint()
    {
        var replicas = AddGroups(3);
        var writes = replicas.SelectMany(r => Enumerable.Range(0, 6).Select(_ => Put(r.Group, 0, 1_000 + (400 * (int)r.Group)))).ToArray();
        RunUntil(() => replicas.All(r => r.IsBusy));
        var checkpoints = _shard.Shard.Checkpoints.Completed;
        _shard.Shard.Checkpoints.Request();
        // Saving a state in the middle of a command would throw.
        RunUntil(() => _shard.Shard.Checkpoints.Completed > checkpoints);
        Assert.InRange(writes.Count(w => w.CompletedAt >= 0), 3, 6);
        Await(writes);
    }

    [Fact]
    public void A_checkpoint_holds_no_command_for_a_much_slower_one_that_began_before_or_after_it_became_due()
    {
        AddGroups(2);
        AddTenant(3, OtherTenant);
        var earlier = Begin();
        var checkpoints = _shard.Shard.Checkpoints.Completed;
        _shard.Shard.Checkpoints.Request();
        _shard.Run(2);
        var later = Put(2, 0, 3 * Keys);
        foreach (var slow in new[] { earlier, later })
        {
            for (var i = 0; i < 3; i++)
                Await(Put(3, OtherTenant, Keys / 10));
            Assert.Equal((-1, checkpoints), (slow.CompletedAt, _shard.Shard.Checkpoints.Completed));
            Await(slow);
        }

        RunUntil(() => _shard.Shard.Checkpoints.Completed > checkpoints);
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
        Assert.True(Replica.Core.HasUnreportedWait);
        _shard.Store.IsBehind = false;
        Await(batch, renewals, _shard.Ask(into => RenewLockCommand.Encode(into, "lock"u8, "owner"u8, 1_000)));
        Assert.False(Replica.Core.HasUnreportedWait);
    }

    [Fact]
    public void A_group_stays_awake_while_it_has_a_lock()
    {
        using var node = new ShardFixture(quiesceAfter: 100_000_000);
        node.Run(700);
        node.Ask(into => AcquireLockCommand.Encode(into, "lock"u8, "owner"u8, 5_000, wait: false));
        node.Run(4_000);
        Assert.False(node.Replica.Core.IsQuiescent);
        node.Run(4_000);
        Assert.True(node.Replica.Core.IsQuiescent);
        node.Write("k", "v");
        node.Run(100);
        Assert.Equal(0, node.Replica.Machine.LeaseClock?.Paused);
        node.Shard.Stop("the test has ended");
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
        RunUntil(() => !Commands.IsAnyRunning);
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

    private void AddTenant(uint group, uint partition) => Await(Ask(group, partition, static into => SetPartitionCommand.Encode(into, default)));

    private ShardFixture.TestOperation Put(uint group, uint partition, int keys) =>
        Ask(group, partition, StreamDriver.Batch(LargestCommands.Puts(keys)));

    private ShardFixture.TestOperation Ask(uint group, uint partition, Action<PooledBuffer> encode)
    {
        var operation = new ShardFixture.TestOperation
        {
            Route = new PartitionRoute(group, partition), Kind = OperationKind.Write, Deadline = _shard.Now + 60_000_000_000, Shard = _shard.Shard,
        };
        encode(operation.Command);
        CommandEnvelope.SetPartition(operation.Command.WritableSpan, partition);
        _shard.Shard.Inbox.Post(operation);
        return operation;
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
