using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <summary>The reads of an attempt, repeated at one moment. They show whether the attempt was consistent, and serve the next attempt.</summary>
internal sealed class TransactionSnapshot
{
    /// <summary>Records by their keys; null for an absent key.</summary>
    public Dictionary<ReadOnlyMemory<byte>, Entry?> Entries { get; } = new(KeyComparer.Instance);

    /// <summary>Answers of collections, by their encoded queries.</summary>
    public Dictionary<ReadOnlyMemory<byte>, CollectionAnswer> Answers { get; } = new(KeyComparer.Instance);

    /// <summary>Revisions of the keys whose reads are not repeated; 0 for an absent key.</summary>
    public Dictionary<ReadOnlyMemory<byte>, ulong> Revisions { get; } = new(KeyComparer.Instance);

    /// <summary>The records in the consumed parts of ranges. The next attempt takes them out.</summary>
    public Dictionary<RangeQuery, RangeRead> Ranges { get; } = [];

    /// <summary>A key that has changed in a range; null if there is none. The snapshot is empty if a group could not list the changes.</summary>
    public byte[]? ChangedInRange { get; set; }

    /// <summary>A key that has become one of another kind; null if there is none. With such a key, the snapshot is empty.</summary>
    public byte[]? KeyOfOtherKind { get; init; }
}
