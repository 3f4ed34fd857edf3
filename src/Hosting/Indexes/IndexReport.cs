namespace RaftKv.Hosting.Indexes;

/// <summary>The differences that <see cref="RecordSet{T}.VerifyIndexesAsync"/> has found, before any repair.</summary>
public sealed class IndexReport
{
    /// <summary>Number of records.</summary>
    public long Records { get; init; }

    /// <summary>Number of entries that were missing, or would have expired before their records.</summary>
    public long MissingEntries { get; init; }

    /// <summary>Number of entries without a matching record, apart from those that expire by themselves.</summary>
    public long StaleEntries { get; init; }

    /// <summary>Number of records that the set's type reads with other values than an index has. They need a rewrite or a rebuild.</summary>
    public long MismatchedRecords { get; init; }

    /// <summary>Up to 100 records that a unique index cannot take.</summary>
    public IReadOnlyList<IndexDuplicate> Duplicates { get; init; } = [];

    /// <summary>True if each ready index matched the records.</summary>
    public bool IsConsistent => MissingEntries == 0 && StaleEntries == 0 && MismatchedRecords == 0 && Duplicates.Count == 0;
}
