using RaftKv.Hosting.Indexes;

namespace RaftKv.AspNetCore.Http;

/// <summary>An <see cref="IndexDescription"/> with its first duplicates.</summary>
internal sealed record IndexSummary(
    string Prefix,
    string Name,
    IReadOnlyList<string> Properties,
    bool Unique,
    bool IgnoreCase,
    bool IsReady,
    long IndexedRecords,
    IReadOnlyList<DuplicateSummary> Duplicates)
{
    private const int MaxDuplicates = 10;

    public static IndexSummary Of(IndexDescription index) => new(
        index.Prefix, index.Name, index.Properties, index.Unique, index.IgnoreCase, index.IsReady, index.IndexedRecords,
        [.. index.Duplicates.Take(MaxDuplicates).Select(d => new DuplicateSummary(d.Value, index.Prefix + d.Key, index.Prefix + d.OtherKey))]);
}

/// <summary>A value of a unique index, and the whole keys of two records that have it.</summary>
internal sealed record DuplicateSummary(string Value, string Key, string OtherKey);
