using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Collections;

/// <summary>What the commands of all kinds of collections have in common.</summary>
internal static class CollectionCommands
{
    /// <summary>Elements, and bytes of them, after which the page of a scan ends.</summary>
    public const uint PageCount = ScanOptions.DefaultPageSize, PageBytes = 1 << 20;

    public static byte[] Encode(Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        return command.Span.ToArray();
    }

    /// <summary>Asks for the number of elements as users count them. Like each query, it fails for a key of another kind.</summary>
    public static byte[] Count(ValueKind kind, byte[] key) => kind switch
    {
        ValueKind.SortedSet => Encode(into => SortedSetGetCommand.Encode(into, key)),
        ValueKind.Stream => Encode(into => StreamRangeCommand.Encode(into, key, StreamRange.None)),
        _ => Encode(into => ElementGetCommand.Encode(into, kind, key, lengthsOnly: true)),
    };
}
