using System.Buffers.Binary;
using System.Globalization;

namespace RaftKv.Engine.State.Streams;

/// <summary>Id of a stream's entry: a date in milliseconds since the Unix epoch, and a number within that millisecond. Stored big-endian.</summary>
public readonly record struct StreamId(ulong Time, ulong Sequence) : IComparable<StreamId>
{
    public const int Size = 16, MaxTextLength = 41;

    public static StreamId Max => new(ulong.MaxValue, ulong.MaxValue);

    /// <summary>The following id; 0-0 after <see cref="Max"/>.</summary>
    public StreamId Next => Sequence == ulong.MaxValue ? new(Time + 1, 0) : new(Time, Sequence + 1);

    /// <summary>The preceding id; <see cref="Max"/> before 0-0.</summary>
    public StreamId Previous => Sequence == 0 ? new(Time - 1, ulong.MaxValue) : new(Time, Sequence - 1);

    public static bool operator <(StreamId left, StreamId right) => left.CompareTo(right) < 0;

    public static bool operator >(StreamId left, StreamId right) => left.CompareTo(right) > 0;

    public static bool operator <=(StreamId left, StreamId right) => left.CompareTo(right) <= 0;

    public static bool operator >=(StreamId left, StreamId right) => left.CompareTo(right) >= 0;

    /// <summary>Reads the id at the end of the bytes; 0-0 if they are too short.</summary>
    public static StreamId Read(ReadOnlySpan<byte> bytes) =>
        bytes.Length < Size ? default : new(BinaryPrimitives.ReadUInt64BigEndian(bytes[^Size..]), BinaryPrimitives.ReadUInt64BigEndian(bytes[^8..]));

    /// <summary>Parses "time-sequence", or a time alone, which gets <paramref name="sequence"/>.</summary>
    public static bool TryParse(ReadOnlySpan<byte> text, ulong sequence, out StreamId id)
    {
        const NumberStyles Style = NumberStyles.AllowLeadingWhite | NumberStyles.AllowLeadingSign;
        var dash = text.IndexOf((byte)'-');
        var isValid = ulong.TryParse(dash < 0 ? text : text[..dash], Style, CultureInfo.InvariantCulture, out var time)
            && (dash < 0 || ulong.TryParse(text[(dash + 1)..], Style, CultureInfo.InvariantCulture, out sequence));
        id = new(time, sequence);
        return isValid;
    }

    public int CompareTo(StreamId other) => Time == other.Time ? Sequence.CompareTo(other.Sequence) : Time.CompareTo(other.Time);

    /// <summary>Writes the text of the id into at least <see cref="MaxTextLength"/> bytes, and returns the written part.</summary>
    public ReadOnlySpan<byte> Format(Span<byte> into)
    {
        System.Text.Unicode.Utf8.TryWrite(into, CultureInfo.InvariantCulture, $"{Time}-{Sequence}", out var length);
        return into[..length];
    }

    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Time}-{Sequence}");

    internal void Write(Span<byte> into)
    {
        BinaryPrimitives.WriteUInt64BigEndian(into, Time);
        BinaryPrimitives.WriteUInt64BigEndian(into[8..], Sequence);
    }
}
