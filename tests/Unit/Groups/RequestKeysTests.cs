using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Consensus.Tenants;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A request goes to one partition only if that partition has all its keys.</summary>
public sealed class RequestKeysTests
{
    [Fact]
    public void Before_the_routes_are_known_only_keys_with_one_tag_share_a_partition()
    {
        using var catalogue = new MemoryExecutor(group: 0);
        var keys = new RequestKeys(new TenantRouters(catalogue, TimeProvider.System).Of("orders"));
        Assert.True(keys.TryAdd("{a}1"u8));
        Assert.True(keys.TryAdd("{a}2"u8));
        Assert.False(keys.TryAdd("b"u8));
    }

    [Fact]
    public void A_move_between_any_two_look_ups_separates_no_keys_of_a_transaction()
    {
        for (var before = 0; before < 8; before++)
            Assert.NotNull(FindPartition(new ChangingRouter(before, static _ => new PartitionRoute(2, 7))));
    }

    [Fact]
    public void A_split_between_any_two_look_ups_sends_no_command_to_the_half_of_one_key()
    {
        for (var before = 0; before < 8; before++)
            Assert.True(FindPartition(new ChangingRouter(before, static hash => new PartitionRoute(1, (uint)hash))) is null or 7);
    }

    /// <summary>Returns the partition to which a transaction sends a command with two keys; null if it refuses the command.</summary>
    private static uint? FindPartition(IKeyRouter router)
    {
        using var store = new PooledBuffer();
        SetStoreCommand.Encode(store, default, "a"u8);
        SetStoreCommand.AddKey(store, "b"u8);
        var transaction = new RouterFixture.Request();
        new BatchBuilder(transaction.Command).Add(store.Span);
        transaction.AddressTransaction(router);
        return TransactionPart.TrySplit(transaction, level: 0, out var parts) ? Assert.Single(parts).Route.Partition : null;
    }

    /// <summary>Has all keys in partition 7 of group 1 for a number of look-ups.</summary>
    private sealed class ChangingRouter(int before, Func<ulong, PartitionRoute> later) : IKeyRouter
    {
        private int _lookups;

        public int Partitions => 1;

        public KeyLayout? Layout => null;

        public ulong HashOf(ReadOnlySpan<byte> key) => key[0];

        public PartitionRoute RouteOf(ulong hash) => _lookups++ < before ? new PartitionRoute(1, 7) : later(hash);

        public PartitionRoute RouteOfPartition(int index) => throw new NotSupportedException();

        public bool TryReroute(Operation operation) => false;
    }
}
