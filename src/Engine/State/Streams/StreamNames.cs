namespace RaftKv.Engine.State.Streams;

/// <summary>
/// Names of the elements of a stream. The first byte selects the part:
/// <code>
/// 0                        StreamHead. It keeps a stream without entries in existence
/// 1, id                    the fields of an entry: ElementList
/// 2, group                 StreamGroup
/// 3, [group], consumer     date at which the consumer was last seen (8)
/// 4, [group], id           PendingEntry
/// 5, [group], [consumer], id   nothing: the index of a consumer's pending entries
/// </code>
/// A name in brackets follows its length (2, big-endian). So each list is a range of names, and its length is a difference of two positions.
/// </summary>
public static class StreamNames
{
    /// <summary>Maximum length of the name of a group or a consumer, in bytes. Each pending entry repeats both.</summary>
    public const int MaxLength = 1024;

    public static ReadOnlySpan<byte> Head => [0];

    public static ReadOnlySpan<byte> Entries => [1];

    public static ReadOnlySpan<byte> Groups => [2];

    /// <summary>Bytes of the name of an entry.</summary>
    public const int EntryLength = 1 + StreamId.Size;

    /// <summary>Writes the name of an entry into <see cref="EntryLength"/> bytes, and returns them.</summary>
    public static ReadOnlySpan<byte> Entry(StreamId id, Span<byte> into)
    {
        Entries.CopyTo(into);
        id.Write(into[Entries.Length..]);
        return into;
    }

    public static byte[] Group(ReadOnlySpan<byte> group) => [.. Groups, .. group];

    public static byte[] Consumers(ReadOnlySpan<byte> group) => Append([3], group);

    public static byte[] Consumer(ReadOnlySpan<byte> group, ReadOnlySpan<byte> consumer) => [.. Consumers(group), .. consumer];

    public static byte[] Pending(ReadOnlySpan<byte> group) => Append([4], group);

    /// <summary>Returns the beginning of the indexes of all consumers of a group.</summary>
    public static byte[] Owned(ReadOnlySpan<byte> group) => Append([5], group);

    public static byte[] Owned(ReadOnlySpan<byte> group, ReadOnlySpan<byte> consumer) => Append(Owned(group), consumer);

    /// <summary>Returns the name of an id in a list.</summary>
    public static byte[] Of(ReadOnlySpan<byte> list, StreamId id)
    {
        var name = new byte[list.Length + StreamId.Size];
        list.CopyTo(name);
        id.Write(name.AsSpan(list.Length));
        return name;
    }

    /// <summary>Returns the first name behind all that begin with a prefix.</summary>
    public static byte[] After(ReadOnlySpan<byte> prefix)
    {
        var name = prefix.TrimEnd(byte.MaxValue).ToArray();
        name[^1]++;
        return name;
    }

    private static byte[] Append(ReadOnlySpan<byte> prefix, ReadOnlySpan<byte> name) =>
        [.. prefix, (byte)(name.Length >> 8), (byte)name.Length, .. name];
}
