using RaftKv.Consensus.Groups;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

public sealed class OperationTests
{
    /// <summary>Otherwise DBSIZE and KEYS would visit partition 7 twice.</summary>
    [Fact]
    public void The_next_partition_follows_the_present_one_when_an_earlier_one_was_divided()
    {
        var keys = new ChangingRouter([5, 7, 9]);
        var scan = new Scan();
        scan.AddressPartition(keys, 0);
        Assert.True(scan.TryNextPartition());
        Assert.Equal(7u, scan.Route.Partition);
        keys.Numbers = [5, 10, 7, 9];
        Assert.True(scan.TryNextPartition());
        Assert.Equal(9u, scan.Route.Partition);
        Assert.False(scan.TryNextPartition());
    }

    /// <summary>The connection of an EXEC over two databases clears its list when the client is gone, also between two attempts.</summary>
    [Fact]
    public void A_transaction_keeps_its_routers_when_the_caller_clears_its_list()
    {
        var second = new ChangingRouter([7]);
        List<IKeyRouter> routers = [new ChangingRouter([5]), second];
        var transaction = new Scan();
        transaction.AddressTransaction(routers);
        routers.Clear();
        Assert.Same(second, transaction.RouterOfPart(1));
    }

    private sealed class Scan : Operation
    {
        protected internal override void OnCompleted()
        {
        }
    }

    private sealed class ChangingRouter(uint[] numbers) : IKeyRouter
    {
        public uint[] Numbers
        {
            get => numbers;
            set => (numbers, Version) = (value, Version + 2);
        }

        public int Partitions => numbers.Length;

        public int Version { get; private set; }

        public KeyLayout? Layout => null;

        public ulong HashOf(ReadOnlySpan<byte> key) => 0;

        public PartitionRoute RouteOf(ulong hash) => RouteOfPartition(0);

        public PartitionRoute RouteOfPartition(int index) => new(1, numbers[index]);

        public bool TryReroute(Operation operation) => false;
    }
}
