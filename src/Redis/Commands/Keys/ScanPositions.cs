using System.Buffers.Binary;
using RaftKv.Consensus.Groups;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Commands;

/// <summary>
/// Stores the position of a walk in a <see cref="ScanPlace"/>. Nodes of version 0.3 exchange places too. They find the partition by its number
/// and continue behind the key, so the position is packed into the index: bit 30, the start in bits 4 to 23, and the binary logarithm of the
/// partition's width in bits 0 to 3. After a split in the middle of a partition, the place names no partition, and its key lists the started
/// ranges: end (4), length (4), last key.
/// </summary>
internal static class ScanPositions
{
    private const int Packed = 1 << 30, WidthBits = 4, RangeHead = 8;
    private const uint NoPartition = uint.MaxValue;

    public static ScanPlace ToPlace(RespSession session, PartitionWalk walk)
    {
        var (start, started) = walk.Position;
        var index = walk.Layout.IndexAt(start);
        var end = walk.Layout.StartOf(index + 1);
        var packed = Packed | (start << WidthBits) | int.Log2(end - start);
        var place = new ScanPlace(session.ChannelScope, session.Database, walk.Layout.Partitions[index].Number, packed, []);
        return started switch
        {
            [] => place,
            // An empty key in a place stands for the beginning of the partition.
            [{ LastKey.Length: > 0 } only] when only.End == end => place with { Key = only.LastKey },
            _ => place with { Partition = NoPartition, Key = [.. started.SelectMany(WriteRange)] },
        };
    }

    /// <summary>Returns a walk that continues at a place; null if the routes do not have that place.</summary>
    public static PartitionWalk? ToWalk(ScanPlace? place, IKeyRouter keys) =>
        place is { IsOfElement: false } && keys.Layout is { } layout && Read(place, layout) is { } position && position.Fits(layout)
            ? new PartitionWalk(keys, layout, position) : null;

    private static WalkPosition? Read(ScanPlace place, KeyLayout layout)
    {
        if (place.Index < Packed)
            return layout.IndexOf(place.Partition) is >= 0 and var index ? InPartition(layout.StartOf(index), layout.StartOf(index + 1)) : null;
        var start = (place.Index - Packed) >> WidthBits;
        var width = 1 << (place.Index % (1 << WidthBits));
        return place.Partition == NoPartition ? ReadRanges(start, place.Key) : InPartition(start, start + width);

        WalkPosition InPartition(int from, int end) => new(from, place.Key.Length == 0 ? [] : [new StartedRange(end, place.Key)]);
    }

    private static byte[] WriteRange(StartedRange range)
    {
        byte[] bytes = [.. new byte[RangeHead], .. range.LastKey];
        BinaryPrimitives.WriteInt32LittleEndian(bytes, range.End);
        BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(sizeof(int)), range.LastKey.Length);
        return bytes;
    }

    private static WalkPosition? ReadRanges(int start, ReadOnlySpan<byte> bytes)
    {
        List<StartedRange> ranges = [];
        while (bytes.Length >= RangeHead)
        {
            var length = BinaryPrimitives.ReadInt32LittleEndian(bytes[sizeof(int)..]);
            if (length < 0 || length > bytes.Length - RangeHead)
                return null;
            ranges.Add(new(BinaryPrimitives.ReadInt32LittleEndian(bytes), bytes.Slice(RangeHead, length).ToArray()));
            bytes = bytes[(RangeHead + length)..];
        }

        return bytes.IsEmpty ? new(start, ranges) : null;
    }
}
