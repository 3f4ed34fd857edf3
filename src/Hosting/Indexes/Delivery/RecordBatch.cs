namespace RaftKv.Hosting.Indexes;

/// <summary>Changed records of one tenant, for the receiver of a subscription. A key appears once in a batch.</summary>
/// <remarks>
/// The receiver keeps separate copies and versions for each <see cref="Tenant"/>, <see cref="Prefix"/> and <see cref="Subscription"/>. The versions
/// of different ones have no order.
/// </remarks>
/// <typeparam name="T">Type of the records.</typeparam>
public sealed class RecordBatch<T>
{
    /// <summary>Name of the tenant.</summary>
    public required string Tenant { get; init; }

    /// <summary>Prefix of the record set.</summary>
    public string Prefix { get; init; } = "";

    /// <summary>Name of the subscription.</summary>
    public string Subscription { get; init; } = "";

    /// <summary>New and changed records, with their latest values.</summary>
    public IReadOnlyList<RecordEntry<T>> Records { get; init; } = [];

    /// <summary>Keys of deleted records, without the prefix. The receiver may never have got such a record.</summary>
    public IReadOnlyList<string> DeletedKeys { get; init; } = [];

    /// <summary>Number to store with each record. It is higher than that of the batch before, also after a restore.</summary>
    /// <remarks>So it is a fencing token: a batch below the highest version is late, and the receiver should ignore it.</remarks>
    public required long Version { get; init; }

    /// <summary>
    /// Set in the last batch of the present state. After it has stored the batch, the receiver deletes the copies with a lower version.
    /// </summary>
    public long? DropBelowVersion { get; init; }
}
