using RaftKv.Consensus.Groups;

namespace RaftKv.Tests.Properties.Consensus.Transactions;

/// <summary>
/// Routes a key by its first character, which is the number of its group. Each group has one partition.
/// </summary>
internal sealed class FirstCharacterRouter : IKeyRouter
{
    public const int Groups = 3;

    public static FirstCharacterRouter Instance { get; } = new();

    public int Partitions => Groups;

    public KeyLayout? Layout => null;

    public static PartitionRoute RouteOf(uint group) => new(group, 10 + group);

    public ulong HashOf(ReadOnlySpan<byte> key) => key.IsEmpty ? 1 : (ulong)(key[0] - '0');

    public PartitionRoute RouteOf(ulong hash) => RouteOf((uint)hash);

    public PartitionRoute RouteOfPartition(int index) => RouteOf((uint)index + 1);

    public bool TryReroute(Operation operation) => false;
}
