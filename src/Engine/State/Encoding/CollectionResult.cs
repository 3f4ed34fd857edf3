using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// The Ok result of a command that reads a collection. Its revision is that of the key, or 0 if the key is absent.
/// Body: flags (1; bit 0: more elements may follow, bit 1: large, bits 4 to 7: kind), expiry (8), number of all elements (8), their bytes (8),
/// the items.
/// </summary>
public readonly ref struct CollectionResult
{
    private const byte MoreFlag = 1, LargeFlag = 2, KindShift = 4;

    /// <summary>Reads a result that is Ok.</summary>
    /// <exception cref="InvalidDataException">It is no such result.</exception>
    public CollectionResult(CommandResult result)
    {
        var reader = new ByteReader(result.Body);
        if (!reader.TryReadByte(out var flags) || !reader.TryReadInt64(out var expireAt) || !reader.TryReadInt64(out var count)
            || !reader.TryReadInt64(out var bytes))
            throw CommandResult.InvalidResult();
        (HasMore, IsLarge, ExpireAt, Count, Bytes) = ((flags & MoreFlag) != 0, (flags & LargeFlag) != 0, expireAt, count, bytes);
        Kind = (ValueKind)(flags >> KindShift);
        Items = reader.Rest;
    }

    /// <summary>Kind of the key; Bytes if it is absent.</summary>
    public ValueKind Kind { get; }

    /// <summary>True if a page ends before the last element.</summary>
    public bool HasMore { get; }

    /// <summary>True if each element has a record of its own.</summary>
    public bool IsLarge { get; }

    /// <summary>Expiry of the key in log time; 0 for never.</summary>
    public long ExpireAt { get; }

    /// <summary>
    /// Number of elements in the whole collection; 0 if the key is absent. Commands for any kind count the stored elements, of which a sorted set
    /// has two for each member.
    /// </summary>
    public long Count { get; }

    /// <summary>Bytes that the collection counts against a quota, without its key.</summary>
    public long Bytes { get; }

    /// <summary>The answers of the command. A page is an <see cref="ElementList"/>.</summary>
    public ReadOnlySpan<byte> Items { get; }

    /// <summary>Appends the body up to the items.</summary>
    internal static void WriteHead(PooledBuffer into, ValueKind kind, bool isLarge, long expireAt, long count, long bytes)
    {
        into.WriteByte((byte)(((int)kind << KindShift) | (isLarge ? LargeFlag : 0)));
        into.WriteInt64(expireAt);
        into.WriteInt64(count);
        into.WriteInt64(bytes);
    }

    internal static void SetHasMore(Span<byte> body) => body[0] |= MoreFlag;
}
