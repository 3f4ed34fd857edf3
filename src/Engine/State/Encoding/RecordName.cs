using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// Names a record among those that a partition sends: its user keys, and behind them the elements of its large collections.
/// </summary>
public readonly record struct RecordName(byte[] Key, bool IsElement = false)
{
    private const byte None = 0, User = 1, Element = 2;

    public Space SpaceIn(uint partition) => new(partition, IsElement ? Keyspace.Elements : Keyspace.User);

    /// <summary>Appends where a page starts (1; 0: at the first, 1: behind a key, 2: behind an element), and that key (length, bytes).</summary>
    internal static void WriteBehind(PooledBuffer into, RecordName? behind)
    {
        into.WriteByte(behind is null ? None : behind.Value.IsElement ? Element : User);
        if (behind is not null)
            into.WriteBytes(behind.Value.Key);
    }

    internal static bool TryReadBehind(ref ByteReader reader, out RecordName? behind)
    {
        behind = null;
        if (!reader.TryReadByte(out var form) || form > Element)
            return false;
        if (form == None)
            return true;
        var isRead = reader.TryReadBytes(out var key);
        behind = new RecordName(key.ToArray(), form == Element);
        return isRead;
    }

    /// <summary>Appends this name as the end of a page: flags (1; bit 0: more follow, bit 1: an element), key (length, bytes).</summary>
    internal void WriteAsLast(PooledBuffer into, bool hasMore)
    {
        into.WriteByte((byte)((hasMore ? 1 : 0) | (IsElement ? Element : 0)));
        into.WriteBytes(Key);
    }

    internal static bool TryReadLast(scoped ref ByteReader reader, out RecordName last, out bool hasMore)
    {
        var isRead = reader.TryReadByte(out var flags) & reader.TryReadBytes(out var key);
        (last, hasMore) = (new RecordName(key.ToArray(), (flags & Element) != 0), (flags & 1) != 0);
        return isRead;
    }
}
