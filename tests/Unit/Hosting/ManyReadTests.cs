using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.RawClient;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Reads of many keys on the caller's thread of a leader's node.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ManyReadTests
{
    [Fact]
    public async Task A_leader_answers_at_once_unless_a_write_comes_between_two_keys()
    {
        await using var cluster = new TestCluster(1);
        var node = await cluster.StartAsync(0);
        var kv = await node.Tenants.CreateAsync("orders", new TenantSettings { Partitions = 4 });
        var keys = await RangeTests.FillAsync(kv, "k", 20);
        var executor = new WatchedExecutor(node.Executor);
        var reader = new Tenant(executor, kv.Client.Keys, new CommandLimits(), Wait.Patience);
        for (var attempt = 0; executor.HasSubmitted; attempt++)
        {
            Assert.InRange(attempt, 0, 1_000);
            executor.HasSubmitted = false;
            Assert.Equal(Enumerable.Range(0, 20).Select(i => $"{i}"), (await reader.GetManyAsync(keys)).Select(e => e?.Text));
        }

        executor.AfterRead = () => Task.Run(async () =>
        {
            executor.AfterRead = null;
            await kv.DeleteAsync(keys[0]);
            await kv.DeleteAsync(keys[^1]);
        }).GetAwaiter().GetResult();
        var entries = await reader.GetManyAsync(keys);
        Assert.Equal(entries[0] is null, entries[^1] is null);
        await node.StopAsync();
        await Assert.ThrowsAsync<UnavailableException>(() => kv.GetManyAsync(keys[..1]).AsTask());
    }

    private sealed class WatchedExecutor(IOperationExecutor inner) : IOperationExecutor
    {
        public Action? AfterRead { get; set; }

        public bool HasSubmitted { get; set; } = true;

        public long Now => inner.Now;

        public int FeatureLevel => inner.FeatureLevel;

        public void Submit(Operation operation)
        {
            HasSubmitted = true;
            inner.Submit(operation);
        }

        public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
        {
            var isRead = inner.TryReadLocal(route, key, value, out found, out header);
            AfterRead?.Invoke();
            return isRead;
        }

        public ulong ReadLocalStamp(uint group) => inner.ReadLocalStamp(group);

        public bool IsLeaderReachable(uint group) => inner.IsLeaderReachable(group);

        public GroupTime TimeOf(uint group) => inner.TimeOf(group);
    }
}
