using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Reads an index through a transaction, whose commit checks all that was read.</summary>
internal sealed class TransactionIndexReader(RecordStore store, IndexQuery query, TenantTransaction transaction) : IndexReader(store, query)
{
    /// <summary>Reads each record when the loop reaches it, because the loop may have written it, or may end before it.</summary>
    public async IAsyncEnumerable<KeyEntry> ScanAsync(ScanOptions options)
    {
        var range = await ResolveAsync(options).ConfigureAwait(false);
        var count = 0;
        var entries = range.IsSingle
            ? PageOf(range, await transaction.GetAsync(range.Range.From).ConfigureAwait(false)).Items.ToAsyncEnumerable()
            : transaction.ScanAsync(range.Range, options with { Limit = 0, Continuation = null });
        await foreach (var entry in entries.ConfigureAwait(false))
        {
            var owner = Store.Keys.OwnerOf(entry.Entry);
            var record = (await transaction.GetPlainAsync([owner]).ConfigureAwait(false))[0];
            if (!Store.Keys.IsHit(range.Index, entry, record))
                continue;
            yield return new KeyEntry(owner, record!.Value);
            if (++count == options.Limit)
                break;
        }
    }

    /// <summary>Reads a page of entries without their records.</summary>
    public async ValueTask<(IndexDefinition Index, RangePage<KeyEntry> Entries)> ReadEntriesAsync(ScanOptions options)
    {
        var range = await ResolveAsync(options).ConfigureAwait(false);
        return (range.Index, range.IsSingle
            ? PageOf(range, await transaction.GetAsync(range.Range.From).ConfigureAwait(false))
            : await transaction.GetPageAsync(range.Range, options with { Continuation = null }).ConfigureAwait(false));
    }

    protected override async ValueTask<IndexPart> ReadAsync(ScanOptions options, CancellationToken cancellationToken)
    {
        var (index, entries) = await ReadEntriesAsync(options).ConfigureAwait(false);
        var owners = OwnersOf(entries);
        return new IndexPart(index, entries, owners, await transaction.GetPlainAsync(owners).ConfigureAwait(false));
    }

    private async ValueTask<EntryRange> ResolveAsync(ScanOptions options) =>
        Query.Resolve(Store, (await Store.AssumeIndexesAsync(transaction).ConfigureAwait(false)).Stored, options, transaction);
}
