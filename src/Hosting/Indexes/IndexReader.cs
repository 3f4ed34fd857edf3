namespace RaftKv.Hosting.Indexes;

/// <summary>Turns reads of entries into pages of records. An object serves one call.</summary>
internal abstract class IndexReader(RecordStore store, IndexQuery query)
{
    private const int MaxEntries = 1_000, MaxSpareEntries = 1_000;

    /// <summary>True if a page ends after one read of entries, even if stale entries leave it empty.</summary>
    public bool ReadsOnce { get; init; }

    protected RecordStore Store => store;

    protected IndexQuery Query => query;

    /// <summary>Returns the next records, with their whole keys.</summary>
    public async ValueTask<RangePage<KeyEntry>> GetPageAsync(ScanOptions options, CancellationToken cancellationToken)
    {
        var limit = options.PageLimit;
        var records = new List<KeyEntry>(Math.Min(limit, MaxEntries));
        var (continuation, spare) = (options.Continuation, 0);
        while (true)
        {
            var (kept, wanted) = (records.Count, Math.Min(limit - records.Count, MaxEntries));
            var next = new ScanOptions
            {
                Reverse = options.Reverse,
                Consistency = options.Consistency,
                Timeout = options.Timeout,
                Limit = wanted + spare,
                Continuation = continuation,
            };
            var part = await ReadAsync(next, cancellationToken).ConfigureAwait(false);
            var entries = part.Entries.Items;
            var (used, skipped) = (0, 0);
            for (; used < entries.Count && records.Count < limit; used++)
            {
                if (store.Keys.IsHit(part.Index, entries[used], part.Records[used]))
                    records.Add(new KeyEntry(part.Owners[used], part.Records[used]!.Value));
                else
                    skipped++;
            }

            if (!ReadsOnce && skipped > spare && spare < MaxSpareEntries && entries.Count == next.Limit && part.Entries.Continuation is not null)
            {
                // A longer read replaces this one. A read of only the rest would miss or repeat a record that has moved meanwhile.
                records.RemoveRange(kept, records.Count - kept);
                spare = Math.Min(2 * skipped, MaxSpareEntries);
                continue;
            }

            continuation = used < entries.Count ? Continuations.Encode(entries[used - 1].Key.Span) : part.Entries.Continuation;
            if (ReadsOnce || continuation is null || records.Count == limit)
                return new RangePage<KeyEntry> { Items = records, Continuation = continuation };
        }
    }

    protected static RangePage<KeyEntry> PageOf(EntryRange single, Entry? entry) =>
        new() { Items = entry is { } found ? [new KeyEntry(single.Range.From, found)] : [] };

    protected ReadOnlyMemory<byte>[] OwnersOf(RangePage<KeyEntry> entries)
    {
        var owners = new ReadOnlyMemory<byte>[entries.Items.Count];
        for (var i = 0; i < owners.Length; i++)
            owners[i] = store.Keys.OwnerOf(entries.Items[i].Entry);
        return owners;
    }

    /// <summary>Reads a page of entries with their records.</summary>
    protected abstract ValueTask<IndexPart> ReadAsync(ScanOptions options, CancellationToken cancellationToken);
}

/// <summary>A page of entries, and for each of them the key and the content of its record.</summary>
internal readonly record struct IndexPart(
    IndexDefinition Index, RangePage<KeyEntry> Entries, ReadOnlyMemory<byte>[] Owners, IReadOnlyList<Entry?> Records);
