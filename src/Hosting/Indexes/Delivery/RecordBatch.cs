namespace RaftKv.Hosting.Indexes;

/// <summary>Changed records of one tenant, for the receiver of a subscription. A key appears once in a batch.</summary>
/// <typeparam name="T">Type of the records.</typeparam>
public sealed class RecordBatch<T>
{
    /// <summary>Name of the tenant.</summary>
    public required string Tenant { get; init; }

    /// <summary>New and changed records, with their latest values.</summary>
    public IReadOnlyList<RecordEntry<T>> Records { get; init; } = [];

    /// <summary>Keys of deleted records, without the prefix. The receiver may never have got such a record.</summary>
    public IReadOnlyList<string> DeletedKeys { get; init; } = [];

    /// <summary>Number to store with each record. It is at least that of the tenant's earlier batches, also after a restore.</summary>
    /// <remarks>
    /// It grows after each failure, and when another instance takes over. So it is a fencing token: a batch below the highest version of its
    /// tenant is late, and the receiver should ignore it.
    /// </remarks>
    public required long Version { get; init; }

    /// <summary>
    /// Set in the last batch of the present state. After it has stored the batch, the receiver deletes the tenant's records with a lower version.
    /// </summary>
    public long? DropBelowVersion { get; init; }
}
