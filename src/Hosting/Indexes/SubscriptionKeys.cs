using System.Buffers;
using System.Buffers.Binary;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;

namespace RaftKv.Hosting.Indexes;

/// <summary>The keys of a subscription, and the values of its marks. See docs/inside/subscriptions.md.</summary>
internal sealed class SubscriptionKeys(RecordKeys records, string name)
{
    private const int MaxPlainKeyBytes = 128, MarkHeadBytes = sizeof(long) + sizeof(int), DateDigits = 8;

    private static readonly SearchValues<byte> Digits = SearchValues.Create("0123456789abcdef"u8);

    // The version of a rewrite follows the same id, and never begins with 0xFF.
    private readonly byte[] _head = [.. records.HeadOf(0), 0xFF, .. Encoding.UTF8.GetBytes(name), 0];

    public KeyRange All => KeyRange.Prefix(_head);

    /// <summary>The key whose revision stands for the past that the receiver shares with the records.</summary>
    public byte[] Anchor => [.. _head, (byte)'a'];

    /// <summary>The key of the <see cref="SubscriptionState"/>.</summary>
    public byte[] State => [.. _head, (byte)'s'];

    /// <summary>The <see cref="Changes"/>, and then the <see cref="Refusals"/>. Version 0.6 delivers both as changes.</summary>
    public KeyRange Marks => KeyRange.Prefix((byte[])[.. _head, (byte)'m']);

    public KeyRange Changes => KeyRange.Between(Marks.From, Refusals.From);

    /// <summary>The marks of the records that have failed alone.</summary>
    public KeyRange Refusals => KeyRange.Between((byte[])[.. _head, .. "m|"u8], Marks.End);

    /// <summary>The timers of the delivered records that expire, in the order of their dates. Version 0.6 ignores them.</summary>
    public KeyRange Timers => KeyRange.Prefix((byte[])[.. _head, (byte)'e']);

    public string Lock => $"~subscription/{name}/{records.Prefix}";

    /// <summary>Returns the date of a mark, in milliseconds since the Unix epoch.</summary>
    public static long DateOf(Entry mark) => BinaryPrimitives.TryReadInt64BigEndian(mark.Value.Span, out var date) ? Math.Max(date, 0) : 0;

    /// <summary>Returns the first date of a timer at which a record with this expiry is gone. Timers have whole seconds.</summary>
    public static long DateAfter(long expiry) => ((expiry / TimeSpan.MillisecondsPerSecond) + 1) * TimeSpan.MillisecondsPerSecond;

    /// <summary>Returns the length that the record had when it was marked.</summary>
    public static int LengthOf(Entry mark) =>
        mark.Value.Length < MarkHeadBytes ? 0 : BinaryPrimitives.ReadInt32BigEndian(mark.Value.Span[sizeof(long)..]);

    /// <summary>Returns the key of a record's mark. The braces put it into the record's partition, and the hash keeps it short.</summary>
    public byte[] MarkOf(byte[] recordKey) => recordKey.Length <= MaxPlainKeyBytes
        ? [.. _head, .. "m{"u8, .. recordKey, (byte)'}']
        : [.. _head, .. "m#"u8, .. SHA256.HashData(recordKey)];

    /// <summary>Returns the key of a record's refusal. It is as long as that of the mark, so a full tenant admits the exchange.</summary>
    public byte[] RefusalOf(byte[] recordKey)
    {
        var key = MarkOf(recordKey);
        key[_head.Length + 1] = recordKey.Length <= MaxPlainKeyBytes ? (byte)'|' : (byte)'~';
        return key;
    }

    /// <summary>Returns the key of a record's timer. With its value it is as long as the mark, so a full tenant admits the exchange.</summary>
    public byte[] TimerOf(byte[] recordKey, long date) => [.. TimersAt(date), .. MarkOf(recordKey).AsSpan(_head.Length + 1)];

    public KeyRange TimersDueAt(long now) => KeyRange.Between(Timers.From, TimersAt(DateAfter(now)));

    /// <summary>A damaged key is due at once, so that it hides no timer. The last date stands for all later ones, and is never due.</summary>
    public long DateOfTimer(ReadOnlySpan<byte> key)
    {
        var digits = key[(_head.Length + 1)..];
        if (digits.Length <= DateDigits || digits[..DateDigits].ContainsAnyExcept(Digits))
            return 0;
        var seconds = uint.Parse(digits[..DateDigits], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture);
        return seconds == uint.MaxValue ? long.MaxValue : seconds * TimeSpan.MillisecondsPerSecond;
    }

    /// <summary>Returns the value of a mark without its date.</summary>
    public byte[] TimerValue(byte[] recordKey, int length) => MarkValue(recordKey, 0, length)[sizeof(long)..];

    public (byte[] Key, byte[] Value) MarkOfTimer(KeyEntry timer)
    {
        byte[] value = [.. new byte[sizeof(long)], .. timer.Entry.Value.Span];
        BinaryPrimitives.WriteInt64BigEndian(value, DateOfTimer(timer.Key.Span));
        return (MarkOf(OwnerOf(new Entry(value, 0, null)).ToArray()), value);
    }

    public byte[] MarkValue(byte[] recordKey, long date, int length)
    {
        var value = new byte[MarkHeadBytes + recordKey.Length - records.PrefixBytes.Length];
        BinaryPrimitives.WriteInt64BigEndian(value, date);
        BinaryPrimitives.WriteInt32BigEndian(value.AsSpan(sizeof(long)), length);
        recordKey.AsSpan(records.PrefixBytes.Length).CopyTo(value.AsSpan(MarkHeadBytes));
        return value;
    }

    /// <summary>Returns the key of the record that a mark names.</summary>
    public ReadOnlyMemory<byte> OwnerOf(Entry mark) =>
        (byte[])[.. records.PrefixBytes, .. mark.Value.Span[Math.Min(MarkHeadBytes, mark.Value.Length)..]];

    private byte[] TimersAt(long date) => [.. _head, (byte)'e', .. Encoding.UTF8.GetBytes(
        Math.Clamp(date / TimeSpan.MillisecondsPerSecond, 0, uint.MaxValue).ToString("x8", CultureInfo.InvariantCulture))];
}
