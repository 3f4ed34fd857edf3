using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Raft;
using RaftKv.Engine.Budgets;
using RaftKv.Tests.Unit.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

public sealed class MemoryMonitorTests
{
    [Theory]
    [InlineData(20, 20)]
    [InlineData(1, 16)]
    [InlineData(0, 8)]
    public void Pages_shrink_below_their_smallest_size_only_beside_a_full_heap(long roomMebibytes, long pageMebibytes)
    {
        using var host = new ShardFixture();
        using var store = new StoreFixture(StoreFixture.Small with { MemoryBytes = 32 << 20 });
        var configuration = new NodeConfiguration
        {
            Self = 1,
            Founders = 1,
            Groups = 1,
            Shards = 1,
            Raft = new RaftOptions { Self = 1 },
            Seed = 1,
            CheckpointBytes = 1 << 20,
            RetainedLogBytes = 0,
            Memory = new(new MemoryBudget(static () => 1 << 30, shards: 1) { RoomForPages = () => roomMebibytes << 20 }),
        };
        new Shard(0, configuration, host, store.Store, host, host.Shard.Context.WallClocks, host, NullLogger.Instance, null).RunTurn();
        Assert.Equal(pageMebibytes << 20, store.Store.PageLimit);
    }
}
