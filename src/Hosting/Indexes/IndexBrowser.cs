using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>Reads indexes without the application's types, for the console.</summary>
/// <remarks>Invariant: a tenant can store definitions of any length, so the node caches none of them (<c>IndexApiTests</c>).</remarks>
internal static class IndexBrowser
{
    /// <summary>Length of the stored values and the repeated prefixes at which a list of indexes ends.</summary>
    private const int MaxListBytes = 1 << 20;

    /// <summary>Returns the indexes of the tenant's first 100 record sets. Definitions that cannot be read, or do not fit, are left out.</summary>
    public static async Task<IReadOnlyList<IndexDescription>> ListIndexesAsync(this TenantClient client, CancellationToken cancellationToken)
    {
        client = client.Pin();
        var (indexes, left) = (new List<IndexDescription>(), (long)MaxListBytes);
        var sets = await client.GetPageAsync(KeyRange.Prefix(RecordKeys.DefinitionsRoot), new() { KeysOnly = true }, cancellationToken)
            .ConfigureAwait(false);
        foreach (var prefix in sets.Items.Select(set => set.Name[RecordKeys.DefinitionsRoot.Length..]).Where(RecordKeys.IsPrefix))
        {
            try
            {
                var keys = new RecordKeys(prefix);
                var stored = StoredIndexes.Read(keys.Definitions, await ReadIfFittingAsync(keys.Definitions).ConfigureAwait(false));
                foreach (var index in stored.Indexes.Take(IndexBuilder.MaxIndexes))
                {
                    var head = keys.HeadOf(index.Id);
                    var build = BuildState.Read(head, await ReadIfFittingAsync(head).ConfigureAwait(false));
                    left -= prefix.Length * (1 + (2L * build.Duplicates.Length));
                    if (left < 0)
                        return indexes;
                    indexes.Add(index.Describe(prefix, build));
                }
            }
            catch (Exception e) when (e is WrongValueException or TooLongException)
            {
                // The key is not the library's.
            }
        }

        return indexes;

        async ValueTask<Entry?> ReadIfFittingAsync(byte[] key)
        {
            var (_, entry) = await client.SendPageAsync(
                isLater: true, () => client.TryGetAsync(key, bytes => bytes <= left, cancellationToken), client.Timeout, cancellationToken)
                .ConfigureAwait(false);
            left -= entry?.Value.Length ?? 0;
            return entry;
        }
    }

    /// <summary>Returns the records of one page of entries, with their whole keys. The values of the first properties are given as text.</summary>
    /// <exception cref="ArgumentException">The prefix, a value or the continuation does not fit.</exception>
    /// <exception cref="IndexNotReadyException">The index is missing or half-built.</exception>
    public static ValueTask<RangePage<KeyEntry>> LookUpAsync(
        this TenantClient client,
        string prefix,
        string index,
        IReadOnlyList<string?> values,
        ScanOptions options,
        CancellationToken cancellationToken) =>
        new DirectIndexReader(new RecordStore(client, prefix, sharesCache: false), new IndexQuery(index, IndexRange.Of([.. values]), null))
        {
            ReadsOnce = true,
        }.GetPageAsync(options, cancellationToken);
}
