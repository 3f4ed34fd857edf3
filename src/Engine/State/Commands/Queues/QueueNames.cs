using System.Buffers;
using System.Buffers.Binary;
using System.Globalization;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// The elements of a queue, by the first byte of their names. Numbers in names are big-endian, and times are scores of a sorted set.
/// 0. Number of a timed message; value: due time (8), <see cref="MessageState"/>.
/// 1. Due time (8) and number of a timed message; no value.
/// 2. Nothing; value: <see cref="QueueHead"/>.
/// 3. Block (8) and token (8) of a lease; value: its end (8), a bit for each message of the block that it still has (8).
/// 4. End (8), block (8) and token (8) of a lease; no value.
/// 5. Number of a timed or long message; value: that of the message.
/// 6. Sequence number (8) in the log; value: <see cref="LoggedMessage"/>.
/// The first two are the elements of a sorted set, so the sorted set of feature level 3 becomes a queue without a copy.
/// </summary>
internal static class QueueNames
{
    public const byte State = SortedSetFormat.ByMember, Due = SortedSetFormat.ByScore, Head = 2, Lease = 3, LeaseEnd = 4, Value = 5, Log = 6;

    public const int NumberDigits = UsedQueue.NumberDigits;

    /// <summary>Room for the names that <see cref="Of"/> writes.</summary>
    public const int MaxFixed = 1 + (3 * sizeof(ulong));

    private const int CounterBits = 20, RevisionDigits = 16;

    private static readonly SearchValues<byte> HexDigits = SearchValues.Create("0123456789abcdef"u8);

    public static ReadOnlySpan<byte> Of(Span<byte> into, byte first, params scoped ReadOnlySpan<ulong> parts)
    {
        into[0] = first;
        for (var i = 0; i < parts.Length; i++)
            BinaryPrimitives.WriteUInt64BigEndian(into[(1 + (i * sizeof(ulong)))..], parts[i]);
        return into[..(1 + (parts.Length * sizeof(ulong)))];
    }

    /// <summary>Returns a part of a name from <see cref="Of"/>; 0 if the name is too short.</summary>
    public static ulong PartOf(ReadOnlySpan<byte> name, int part) =>
        name.Length > (part + 1) * sizeof(ulong) ? BinaryPrimitives.ReadUInt64BigEndian(name[(1 + (part * sizeof(ulong)))..]) : 0;

    /// <summary>Returns a time as a part of a name.</summary>
    public static ulong ScoreOf(double time)
    {
        Span<byte> score = stackalloc byte[SortedSetFormat.ScoreSize];
        SortedSetFormat.WriteScore(score, time);
        return BinaryPrimitives.ReadUInt64BigEndian(score);
    }

    /// <summary>Returns the name of a message in the order of the due times.</summary>
    public static byte[] PlaceOf(double due, ReadOnlySpan<byte> number) => [.. Of(stackalloc byte[MaxFixed], Due, ScoreOf(due)), .. number];

    public static bool IsNumber(ReadOnlySpan<byte> text) => text.Length == NumberDigits && !text.ContainsAnyExcept(HexDigits);

    /// <summary>The counter overflows into the revision. No entry adds 2^20 messages, so a later queue of this name has greater numbers.</summary>
    public static void WriteNumber(Span<byte> into, ulong firstRevision, ulong sequence)
    {
        unchecked(firstRevision + (sequence >> CounterBits)).TryFormat(into, out _, "x16", CultureInfo.InvariantCulture);
        (sequence % (1 << CounterBits)).TryFormat(into[RevisionDigits..], out _, "x5", CultureInfo.InvariantCulture);
    }

    /// <summary>Returns null for a number that the log of this queue cannot have.</summary>
    public static ulong? FindSequence(ReadOnlySpan<byte> number, ulong firstRevision) =>
        IsNumber(number) && unchecked(Parse(number[..RevisionDigits]) - firstRevision) is < 1UL << (64 - CounterBits) and var high
            ? (high << CounterBits) | Parse(number[RevisionDigits..]) : null;

    private static ulong Parse(ReadOnlySpan<byte> digits) => ulong.Parse(digits, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture);
}
