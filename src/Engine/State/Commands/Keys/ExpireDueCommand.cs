using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Keys;

/// <summary>
/// Removes expired keys of all partitions, the earliest first, up to a number. Keys that a transaction holds stay until the
/// transaction ends. The leader proposes the command; clients cannot observe when.
/// Result: Ok and the number of removed keys (8). If expired keys had to stay, a cursor follows, from which the next command continues.
/// Body: maximum number of keys (4), then nothing or the cursor to start from. A cursor is an expiry time (8), a partition (4)
/// and a key (the rest).
/// </summary>
public static class ExpireDueCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.ExpireDue,
            CommandTraits.ChangesSeveral | CommandTraits.NeedsNoSpace | CommandTraits.IgnoresTransactions | CommandTraits.KeepsData, TryApply);

    /// <summary>
    /// Upper limit for the number of keys that one entry removes. Limits the time for which the entry delays its group.
    /// </summary>
    public const uint MaxPerEntry = 10_000;

    /// <summary>Bytes of keys after which an entry stops, for the same reason. The next entry continues.</summary>
    public const int MaxKeyBytes = 4 * 1024 * 1024;

    public static void Encode(PooledBuffer into, uint maxCount, ReadOnlySpan<byte> place = default)
    {
        into.WriteEnvelope(CommandKind.ExpireDue);
        into.WriteUInt32(maxCount);
        into.Write(place);
    }

    /// <summary>Returns the cursor of a result that is Ok; empty if no expired key is left.</summary>
    public static ReadOnlySpan<byte> ReadCursor(in CommandResult result) => result.Body[sizeof(long)..];

    /// <summary>Moves to the place of an encoded cursor. Returns false if the bytes are no cursor.</summary>
    public static bool TryReadCursor(ReadOnlySpan<byte> bytes, ExpiryCursor place)
    {
        var reader = new ByteReader(bytes);
        if (!reader.TryReadInt64(out var expireAt) || !reader.TryReadUInt32(out var partition))
            return false;
        place.MoveTo(expireAt, new Space(partition, Keyspace.User), reader.Rest);
        return true;
    }

    /// <summary>Moves to the place at which an encoded command begins.</summary>
    internal static void MoveToStart(ReadOnlySpan<byte> command, ExpiryCursor place)
    {
        var reader = new ByteReader(command[CommandEnvelope.Size..]);
        if (!reader.TryReadUInt32(out _) || !TryReadCursor(reader.Rest, place))
            place.Reset();
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        var expired = context.Expired;
        if (!reader.TryReadUInt32(out var maxCount) || (!reader.AtEnd && !TryReadCursor(reader.Rest, expired.Cursor)))
            return false;
        expired.HasSkipped = !reader.AtEnd;
        var limit = Math.Min(maxCount, MaxPerEntry);
        var (removed, bytes) = (0L, 0L);
        // Removing a lock costs more, the more claims and leased keys it has. An entry above the ceiling would be undone, and so
        // would the next one. The loop therefore stops at half of the ceiling.
        while (removed < limit && bytes < MaxKeyBytes && context.Meter.HasRoom && expired.RemoveNext())
        {
            bytes += expired.Cursor.Key.Length;
            removed++;
        }

        context.Reply.WriteNumber(removed);
        if (!expired.HasSkipped)
            return true;
        context.Reply.Buffer.WriteInt64(expired.Cursor.ExpireAt);
        context.Reply.Buffer.WriteUInt32(expired.Cursor.Space.Partition);
        context.Reply.Buffer.Write(expired.Cursor.Key.Span);
        return true;
    }
}
