using System.Globalization;
using System.IO.Hashing;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Transactions;

/// <summary>A work queue that a prepared transaction changes, or of which it adds or completes a message.</summary>
/// <param name="Keys">The keys of the queue (each length, bytes).</param>
internal sealed record UsedQueue(uint Partition, byte[] Keys)
{
    /// <summary>Length of a message's number: hexadecimal digits of a revision (16) and a counter (5).</summary>
    public const int NumberDigits = 21;

    private const int SequenceDigits = 16;

    /// <summary>Beginning of the keys under which votes stage new messages. It has no brace, so such a key has the tag of its queue.</summary>
    public static ReadOnlySpan<byte> ParcelPrefix => "\0new-message:"u8;

    /// <summary>The numbers of the messages that the transaction adds without holding the queue.</summary>
    public QueueNumbers? Reserved { get; init; }

    /// <summary>Hash of the first key, which holds the messages.</summary>
    public ulong Hash { get; } = new ByteReader(Keys).TryReadBytes(out var first) ? HeldKey.HashOf(Partition, first) : 0;

    public ulong Completions => CompletionsOf(Hash);

    /// <summary>
    /// Returns the hash that stands for the completions of a queue, from the hash of its first key. Transactions that complete a message share it.
    /// One that counts, lists or removes the messages holds it exclusively. Persisted.
    /// </summary>
    public static ulong CompletionsOf(ulong queue) => ~queue;

    /// <summary>True for the key that a transaction writes in order to complete a message.</summary>
    public static bool IsReceipt(ReadOnlySpan<byte> key) => key.Length > NumberDigits && key[..^NumberDigits].EndsWith(":due:done:"u8);

    /// <summary>Returns the hash that votes with new messages share, from that of a key of the queue. No vote can hold the key meanwhile.</summary>
    public static ulong AdditionsOf(ulong key) => key ^ 0x5555_5555_5555_5555;

    /// <summary>Returns the hash that a vote holds for the caller's id of its new message. Persisted, like <see cref="AdditionsOf"/>.</summary>
    public static ulong HashOfId(ulong queue, ReadOnlySpan<byte> id) => XxHash3.HashToUInt64(id, (long)queue);

    /// <summary>Returns the hash that stands for the new messages of a vote among its held keys. Ranges conflict with it. Persisted.</summary>
    public static ulong ParcelsOf(VoteId vote) => ulong.RotateLeft(vote.HashOfRanges, 32);

    public static byte[] ParcelKeyOf(ReadOnlySpan<byte> due, ulong sequence) =>
        [.. ParcelPrefix, .. due, .. System.Text.Encoding.ASCII.GetBytes(sequence.ToString("x16", CultureInfo.InvariantCulture))];

    /// <summary>Returns the first key of a parcel's queue; empty for any other key.</summary>
    public static ReadOnlySpan<byte> QueueOfParcel(ReadOnlySpan<byte> key) =>
        key.Length > ParcelPrefix.Length + SequenceDigits && key.StartsWith(ParcelPrefix) ? key[ParcelPrefix.Length..^SequenceDigits] : [];

    /// <summary>The reverse of <see cref="Encode"/>.</summary>
    public static UsedQueue Read(uint partition, ReadOnlySpan<byte> encoded)
    {
        var fields = new ByteReader(encoded);
        _ = fields.TryReadBytes(out _) && fields.TryReadBytes(out _) && fields.TryReadBytes(out _);
        var keys = encoded[..^fields.Rest.Length];
        return fields.TryReadBytes(out var last) && fields.AtEnd
            ? new(partition, keys.ToArray()) { Reserved = QueueNumbers.Read(last) } : new(partition, encoded.ToArray());
    }

    /// <summary>True if the commit adds messages, and so changes a key in the range that the vote has not staged.</summary>
    public bool AddsTo(HeldRange range)
    {
        for (var keys = new ByteReader(Keys); Reserved is not null && keys.TryReadBytes(out var key);)
        {
            if (!range.BeginsAfter(Partition, key) && !range.EndsBefore(Partition, key))
                return true;
        }

        return false;
    }

    /// <summary>Returns three or six keys, or three keys and the reserved numbers.</summary>
    public byte[] Encode()
    {
        using var encoded = new PooledBuffer();
        encoded.Write(Keys);
        Reserved?.Write(encoded);
        return encoded.Span.ToArray();
    }
}
