using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>A range of an index, and the same selection and order in plain C#. Without an index, it lists the set by key.</summary>
internal sealed record Query(string Name, string? Index, IndexRange Range, Func<Ticket, bool> Matches, Func<Ticket, string> SortKey)
{
    public bool Reverse { get; init; }

    public string KeyPrefix { get; init; } = "";

    /// <summary>The last record of the previous page.</summary>
    public RecordEntry<Ticket>? After { get; init; }

    private KeyRange Keys => KeyRange.Prefix(KeyPrefix);

    public bool Selects(string key, Ticket? ticket) => ticket is not null && Matches(ticket) && key.StartsWith(KeyPrefix, StringComparison.Ordinal)
        && (After is null || Compare(key, ticket, After) > 0);

    /// <summary>Returns a negative number if the query lists a ticket before another record.</summary>
    public int Compare(string key, Ticket ticket, RecordEntry<Ticket> other) =>
        string.CompareOrdinal($"{SortKey(ticket)} {key}", $"{SortKey(other.Value)} {other.Key}") * (Reverse ? -1 : 1);

    public IAsyncEnumerable<RecordEntry<Ticket>> Scan(RecordSet<Ticket> set, ScanOptions options) =>
        Index is null ? set.ScanAsync(Keys, options) : set.ScanAsync(Index, Range, options);

    public IAsyncEnumerable<RecordEntry<Ticket>> Scan(TransactionRecords<Ticket> set, ScanOptions options) =>
        Index is null ? set.ScanAsync(Keys, options) : set.ScanAsync(Index, Range, options);

    public ValueTask<RangePage<RecordEntry<Ticket>>> GetPageAsync(RecordSet<Ticket> set, ScanOptions options) =>
        Index is null ? set.GetPageAsync(Keys, options) : set.GetPageAsync(Index, Range, options);

    public ValueTask<RangePage<RecordEntry<Ticket>>> GetPageAsync(TransactionRecords<Ticket> set, ScanOptions options) =>
        Index is null ? set.GetPageAsync(Keys, options) : set.GetPageAsync(Index, Range, options);

    public ValueTask<long> CountAsync(RecordSet<Ticket> set) => Index is null ? set.CountAsync(Keys) : set.CountAsync(Index, Range);

    public ValueTask<long> CountAsync(TransactionRecords<Ticket> set) => Index is null ? set.CountAsync(Keys) : set.CountAsync(Index, Range);

    public override string ToString() => Reverse ? $"{Name} in reverse" : Name;
}
