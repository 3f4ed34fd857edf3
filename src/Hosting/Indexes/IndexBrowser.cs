using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>Reads indexes without the application's types, for the console.</summary>
internal static class IndexBrowser
{
    /// <summary>Returns the indexes of the tenant's first 100 record sets. Definitions that cannot be read are left out.</summary>
    public static async Task<IReadOnlyList<IndexDescription>> ListIndexesAsync(this TenantClient client, CancellationToken cancellationToken)
    {
        client = client.Pin();
        var indexes = new List<IndexDescription>();
        var sets = await client.GetPageAsync(KeyRange.Prefix(RecordKeys.DefinitionsRoot), new() { KeysOnly = true }, cancellationToken)
            .ConfigureAwait(false);
        foreach (var prefix in sets.Items.Select(set => set.Name[RecordKeys.DefinitionsRoot.Length..]).Where(RecordKeys.IsPrefix))
        {
            try
            {
                indexes.AddRange(await new RecordStore(client, prefix).DescribeAsync(cancellationToken).ConfigureAwait(false));
            }
            catch (WrongValueException)
            {
                // The key is not the library's.
            }
        }

        return indexes;
    }

    /// <summary>Returns a page of the records, with their whole keys, whose first properties have values that are given as text.</summary>
    /// <exception cref="ArgumentException">The prefix, a value or the continuation does not fit.</exception>
    /// <exception cref="IndexNotReadyException">The index is missing or half-built.</exception>
    public static ValueTask<RangePage<KeyEntry>> LookUpAsync(
        this TenantClient client,
        string prefix,
        string index,
        IReadOnlyList<string?> values,
        ScanOptions options,
        CancellationToken cancellationToken) =>
        new DirectIndexReader(new RecordStore(client, prefix), new IndexQuery(index, IndexRange.Of([.. values]), null))
            .GetPageAsync(options, cancellationToken);
}
