using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// A stored record of <see cref="Keyspace.Prepared"/> or <see cref="Keyspace.Decisions"/>: a transaction, or one of the writes that it has
/// prepared.
/// </summary>
/// <param name="Vote">The group's vote on the transaction.</param>
/// <param name="Transaction">The transaction; null for a write.</param>
/// <param name="Partition">Partition of a write.</param>
/// <param name="Key">User key of a write.</param>
/// <param name="Header">Header of the record that is written.</param>
/// <param name="Value">Its value; null if the write removes the key.</param>
public sealed record TransactionRecord(
    VoteId Vote, PreparedTransaction? Transaction, uint Partition, byte[] Key, RecordHeader Header, byte[]? Value)
{
    /// <summary>True if <see cref="Key"/> is that of an element of a large collection.</summary>
    public bool IsElement { get; init; }

    /// <summary>For a value that was left in the store: its length, and the stored key before its own. <see cref="Value"/> is empty then.</summary>
    public (int Length, byte[]? Behind)? Unread { get; init; }

    /// <summary>Decodes a record.</summary>
    public static TransactionRecord Read(uint group, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        var vote = PreparedTransactions.ReadVote(group, key);
        if (!PreparedTransactions.TryReadKey(key, out var space, out var written))
            return new TransactionRecord(vote, PreparedTransaction.Read(vote, value), 0, [], default, null);
        var change = PreparedTransactions.ReadChange(space, written, header, value);
        return new TransactionRecord(vote, null, space.Partition, change.Key, change.Header, change.Value) { IsElement = change.IsElement };
    }
}
