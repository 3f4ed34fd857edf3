using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

public sealed class PartitionWalkTests
{
    private static readonly byte[] Keys = [.. Enumerable.Range(0, 100).Select(i => (byte)i)];

    [Fact]
    public void Each_key_is_visited_once_whichever_partitions_are_split_and_whenever()
    {
        for (var seed = 0; seed < 100; seed++)
        {
            var random = new Random(seed);
            var router = new SplittingRouter(1 + (seed % 3));
            var walk = new PartitionWalk(router, router.Layout);
            var visited = new List<byte>();
            for (var hasMore = true; hasMore;)
            {
                var step = new Step();
                walk.Address(step);
                router.SplitSometimes(random);
                if (router.Layout.IndexOf(step.Route.Partition) < 0)
                    continue;
                var held = Array.FindAll(Keys, key => router.RouteOf(key) == step.Route);
                router.SplitSometimes(random);
                Assert.True(held.SequenceEqual(Keys.Where(key => walk.Covers(key))), $"seed {seed}");
                var page = held.Where(key => walk.ResumeKey is null || key > walk.ResumeKey[0]).Take(4).ToList();
                visited.AddRange(page);
                if (page.Count == 4)
                    walk.ResumeAfter([page[^1]]);
                else
                    hasMore = walk.MoveNext();
            }

            Assert.True(Keys.SequenceEqual(visited.Order()), $"seed {seed}");
        }
    }

    [Fact]
    public void A_position_does_not_fit_a_layout_from_before_its_split()
    {
        var whole = new KeyLayout(1, [new(1, 0)]);
        var halves = new KeyLayout(1, [new(2, 1), new(3, 1)]);
        WalkPosition[] positions = [new(512, []), new(0, [new(512, [7])])];
        Assert.All(positions, position => Assert.Equal((false, true), (position.Fits(whole), position.Fits(halves))));
    }

    [Fact]
    public void The_walk_begins_again_in_a_tenant_that_was_created_again()
    {
        var router = new SplittingRouter(2);
        var walk = new PartitionWalk(router, router.Layout with { Tenant = 99 }, new(1024, [new(2048, [7])]));
        Assert.Equal(0, walk.Locate());
        Assert.Null(walk.ResumeKey);
    }

    private sealed class Step : Operation
    {
        protected internal override void OnCompleted()
        {
        }
    }

    private sealed class SplittingRouter(int count) : IKeyRouter
    {
        private uint _nextNumber = 100;

        private TenantMap _map = new(new TenantRecord
        {
            Id = 1,
            InitialPartitionCount = count,
            Partitions = [.. Enumerable.Range(1, count).Select(number => new TenantPartition((uint)number, 1))],
        });

        public int Partitions => Layout.Partitions.Count;

        public KeyLayout Layout => _map.Layout;

        public void SplitSometimes(Random random)
        {
            var index = random.Next(Partitions);
            var splits = Layout.Partitions[index].Divisions + 1;
            if (splits < 6 && random.Next(4) == 0)
                _map = new(_map.Record.With(index, new(_nextNumber++, 1, splits), new(_nextNumber++, 1, splits)));
        }

        public ulong HashOf(ReadOnlySpan<byte> key) => key[0];

        public PartitionRoute RouteOf(ulong hash) => _map.RouteOf(hash);

        public PartitionRoute RouteOfPartition(int index) => _map.Record.Partitions[index].Route;

        public bool TryReroute(Operation operation) => false;
    }
}
