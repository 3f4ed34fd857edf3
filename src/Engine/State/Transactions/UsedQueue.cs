using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Transactions;

/// <summary>A work queue that a prepared transaction changes, or of which it completes a message.</summary>
/// <param name="Keys">The keys of the queue (each length, bytes).</param>
internal sealed record UsedQueue(uint Partition, byte[] Keys)
{
    /// <summary>Length of a message's number: hexadecimal digits of a revision (16) and a counter (5).</summary>
    public const int NumberDigits = 21;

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
}
