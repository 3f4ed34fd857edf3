using RaftKv.Consensus.Groups.Status;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Unit.State;
using Xunit;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.Store;

/// <summary>What the removal of many elements writes to the store of a node, and whether a nearly full disk accepts it.</summary>
public sealed class RemovedCollectionTests : IDisposable
{
    private readonly StoreFixture _store = new(StoreFixture.Small with { MemoryBytes = 4 << 20, IndexBytes = 1 << 20, CompactionFloor = 1 << 30 });

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData(3, 200_000, 900_000)]
    [InlineData(4, 0, 1_000)]
    public void A_deleted_hash_needs_tombstones_only_below_level_4(int level, int leastBytes, int mostBytes)
    {
        using var group = CreateGroup(level);
        group.Apply(Put("h", Numbered(10_000)));
        _store.Checkpoint();
        var before = _store.Store.LogBytes;
        group.Apply(Delete("h"));
        group.CollectGarbage();
        Assert.InRange(_store.Store.LogBytes - before, leastBytes, mostBytes);
        _store.Checkpoint();
        _store.Restart();
        Assert.InRange(_store.Store.LiveBytes, 0, 1_000);
    }

    /// <summary>The batch leaves so few accesses that a short stream stands for one of any length.</summary>
    [Theory]
    [InlineData(3, ResultStatus.LimitExceeded, 10_000)]
    [InlineData(4, ResultStatus.Ok, 500)]
    public void A_trim_and_the_end_of_a_group_need_few_accesses(int level, ResultStatus status, long entries)
    {
        using var group = CreateGroup(level);
        AddStream(group, 10_000);
        var result = group.Run(StreamDriver.Batch(
        [
            StreamDriver.Spend(CommandLimits.AccessCeiling - 200), StreamDriver.Add("s", 20_000, new() { MaxLength = 500 }),
            StreamDriver.Group("s", GroupChange.Destroy),
        ]));
        Assert.Equal((status, entries), (result.Status, group.ReadStream("s", StreamRange.None).Collection.Count));
        Assert.Equal(status == ResultStatus.Ok, group.CountElements() == entries + 1);
    }

    [Fact]
    public void A_failed_batch_restores_a_group_that_it_has_destroyed_and_created_again()
    {
        using var group = CreateGroup(4);
        AddStream(group, 300);
        var before = Describe();
        group.Time++;
        var failed = group.Run(into => CommandSample.EncodeBatch(
            into, StreamDriver.Group("s", GroupChange.Destroy), StreamDriver.Group("s", GroupChange.Create), StreamDriver.Deliver("s", 50),
            StreamDriver.Trim("s", new() { MaxLength = 10 }), Rename("absent", "x")));
        Assert.Equal(ResultStatus.NotFound, failed.Status);
        Assert.Equal(before, Describe());

        byte[] Describe() => new CommandResult(group.Query(into => GetAnyCommand.Encode(into, "s"u8))).Body.ToArray();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_nearly_full_disk_accepts_batches_and_transactions_that_only_read_and_remove(bool onlyRemoves)
    {
        var health = new DiskHealth(static _ => { }, static () => { });
        health.SetStore(isFull: false, isShort: true, isGrace: false);
        Action<PooledBuffer>[] commands = [All("h"), Delete("h"), onlyRemoves ? Remove("g", "a") : Put("g", "a=1")];
        Action<PooledBuffer>[] forms =
        [
            into => CommandSample.EncodeBatch(into, commands),
            into => GroupBatchCommand.Encode(into, CommandSample.BothPartitions(commands)),
            into => PrepareTransactionCommand.Encode(into, new(8, 3, 4), [], mayWait: false, 1_000, CommandSample.BothPartitions(commands)),
        ];
        Assert.All(forms, form => Assert.Equal(onlyRemoves, health.RefusalOf(1, new CommandSample(form).Encoded()) is null));
    }

    private static void AddStream(CommandDriver group, int entries)
    {
        group.AddEntries("s", entries);
        group.Apply(StreamDriver.Group("s", GroupChange.Create));
        group.Apply(StreamDriver.Deliver("s", 200));
    }

    private CommandDriver CreateGroup(int level)
    {
        var group = new CommandDriver(interpose: _ => _store.Group);
        group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        return group;
    }
}
