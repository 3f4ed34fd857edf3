using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;

namespace RaftKv.Hosting.Indexes;

/// <summary>The keys of a subscription, and the values of its marks. See docs/inside/subscriptions.md.</summary>
internal sealed class SubscriptionKeys(RecordKeys records, string name)
{
    private const int MaxPlainKeyBytes = 128, MarkHeadBytes = sizeof(long) + sizeof(int);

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

    public string Lock => $"~subscription/{name}/{records.Prefix}";

    /// <summary>Returns the date of a mark, in milliseconds since the Unix epoch.</summary>
    public static long DateOf(Entry mark) => BinaryPrimitives.TryReadInt64BigEndian(mark.Value.Span, out var date) ? Math.Max(date, 0) : 0;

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
}
