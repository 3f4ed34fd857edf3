using RaftKv.Consensus.Tenants;

namespace RaftKv.Hosting.Export;

/// <summary>Options of an import.</summary>
public sealed class ImportOptions
{
    /// <summary>Name of the tenant, which must exist. Defaults to the default tenant.</summary>
    public string Tenant { get; init => field = value ?? throw new ArgumentNullException(nameof(Tenant)); } = TenantRecord.Default;

    /// <summary>True to replace keys that exist. By default they stay as they are.</summary>
    public bool Overwrite { get; init; }

    /// <summary>
    /// True to add the indexes of the file also to a tenant that has data. By default only a tenant without data gets them, because an older
    /// file can have an index that was dropped since.
    /// </summary>
    public bool AddIndexes { get; init; }

    /// <summary>Gets the totals so far, after each write.</summary>
    public IProgress<ImportReport>? Progress { get; init; }

    /// <summary>Sets the bytes that the import holds of the node's budget for a long line.</summary>
    internal Func<long, ValueTask>? HoldMemory { get; init; }
}

/// <summary>Totals of an import. A collection or a queue counts as one key.</summary>
public sealed class ImportReport
{
    internal const int MaxListedIndexes = 100;

    /// <summary>All lines up to this one are done.</summary>
    public long Lines { get; init; }

    /// <summary>Number of keys that were written.</summary>
    public long Stored { get; init; }

    /// <summary>Number of keys that existed, and were left as they are.</summary>
    public long Kept { get; init; }

    /// <summary>Number of keys that were left out because their time had passed.</summary>
    public long Expired { get; init; }

    /// <summary>The first 100 indexes that the import has added. Those that the tenant already had are in neither list.</summary>
    public IReadOnlyList<TenantIndex> AddedIndexes { get; init => field = value ?? []; } = [];

    /// <summary>The first 100 indexes that were left out, because the tenant had data. See <see cref="ImportOptions.AddIndexes"/>.</summary>
    public IReadOnlyList<TenantIndex> OmittedIndexes { get; init => field = value ?? []; } = [];

    /// <summary>True if more indexes were added or left out than the lists name.</summary>
    public bool HasMoreIndexes { get; init; }

    /// <summary>Returns the numbers of keys in words.</summary>
    public override string ToString() => FormattableString.Invariant($"{Stored} stored, {Kept} kept as they were, {Expired} expired");
}

/// <summary>An import has stopped at a line that is wrong or was not accepted. The import can be repeated.</summary>
public sealed class ImportException : RaftKvException
{
    internal ImportException(long line, Exception cause, ImportReport done)
        : base($"Line {line}: {cause.Message.Replace(" Nothing was changed.", "", StringComparison.Ordinal).TrimEnd('.')}. "
            + (done.Lines == 0 ? "No earlier line was stored." : $"Lines 1 to {done.Lines} are done (keys: {done}).")
            + " You can repeat the import with the whole file.") => (Line, Cause, Done) = (line, cause, done);

    /// <summary>Number of the line, from 1. For a refused write, it is the first line of the write.</summary>
    public long Line { get; }

    /// <summary>The reason, such as an <see cref="InvalidDataException"/> or a <see cref="QuotaExceededException"/>.</summary>
    public Exception Cause { get; }

    /// <summary>The totals before the failure. After an <see cref="OutcomeUnknownException"/>, one more write may have taken effect.</summary>
    public ImportReport Done { get; }
}
