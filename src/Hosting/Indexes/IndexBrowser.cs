using System.Text;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>Reads indexes without the application's types, for the console.</summary>
/// <remarks>Invariant: a tenant can store definitions of any length, so the node caches none of them (<c>IndexApiTests</c>).</remarks>
internal static class IndexBrowser
{
    /// <summary>Length of the stored values and the repeated prefixes at which a list of indexes ends.</summary>
    private const int MaxListBytes = 1 << 20;

    /// <summary>Maximum number of subscriptions in a list. Each costs a scan.</summary>
    private const int MaxSubscriptions = 100;

    /// <summary>Returns the indexes of the tenant's first 100 record sets. Definitions that cannot be read, or do not fit, are left out.</summary>
    public static async Task<IReadOnlyList<IndexDescription>> ListIndexesAsync(this TenantClient client, CancellationToken cancellationToken)
    {
        var (indexes, sets) = (new List<IndexDescription>(), new SetReader(client.Pin(), cancellationToken));
        await sets.VisitAsync(async (keys, stored) =>
        {
            foreach (var index in stored.Indexes.Take(IndexBuilder.MaxIndexes))
            {
                var head = keys.HeadOf(index.Id);
                var build = BuildState.Read(head, await sets.ReadIfFittingAsync(head).ConfigureAwait(false));
                sets.Left -= keys.Prefix.Length * (1 + (2L * build.Duplicates.Length));
                if (sets.Left < 0)
                    return;
                indexes.Add(index.Describe(keys.Prefix, build));
            }
        }).ConfigureAwait(false);
        return indexes;
    }

    /// <summary>Returns the first subscriptions of the same sets as <see cref="ListIndexesAsync"/>.</summary>
    public static async Task<IReadOnlyList<SubscriptionDescription>> ListSubscriptionsAsync(
        this TenantClient client, CancellationToken cancellationToken)
    {
        client = client.Pin();
        var (found, sets) = (new List<SubscriptionDescription>(), new SetReader(client, cancellationToken));
        await sets.VisitAsync(async (keys, stored) =>
        {
            foreach (var name in (stored.Subscriptions ?? []).Take(MaxSubscriptions - found.Count))
            {
                found.Add(await client.DescribeSubscriptionAsync(keys, stored, name, sets.ReadIfFittingAsync, cancellationToken)
                    .ConfigureAwait(false));
            }
        }).ConfigureAwait(false);
        return found;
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
        new DirectIndexReader(
            new RecordStore(client, prefix, sharesCache: false),
            new IndexQuery(index, values.Count == 0 ? IndexRange.All : IndexRange.Of([.. values]), null))
        {
            ReadsOnce = true,
        }.GetPageAsync(options, cancellationToken);

    /// <summary>Reads the definitions of a tenant's sets, up to <see cref="MaxListBytes"/>.</summary>
    private sealed class SetReader(TenantClient client, CancellationToken cancellationToken)
    {
        public long Left { get; set; } = MaxListBytes;

        public async Task VisitAsync(Func<RecordKeys, StoredIndexes, Task> visit)
        {
            var sets = await client.GetPageAsync(KeyRange.Prefix(RecordKeys.DefinitionsRoot), new() { KeysOnly = true }, cancellationToken)
                .ConfigureAwait(false);
            var prefixes = sets.Items.Select(set => set.Name[RecordKeys.DefinitionsRoot.Length..])
                .Where(prefix => RecordKeys.IsPrefix(prefix) && !client.Hides(Encoding.UTF8.GetBytes(prefix)));
            foreach (var prefix in prefixes.TakeWhile(_ => Left >= 0))
            {
                try
                {
                    var keys = new RecordKeys(prefix);
                    await visit(keys, StoredIndexes.Read(keys.Definitions, await ReadIfFittingAsync(keys.Definitions).ConfigureAwait(false)))
                        .ConfigureAwait(false);
                }
                catch (Exception e) when (e is WrongValueException or TooLongException)
                {
                    // The key is not the library's.
                }
            }
        }

        public async ValueTask<Entry?> ReadIfFittingAsync(byte[] key)
        {
            var (_, entry) = await client.SendPageAsync(
                isLater: true, () => client.TryGetAsync(key, bytes => bytes <= Left, cancellationToken), client.Timeout, cancellationToken)
                .ConfigureAwait(false);
            Left -= entry?.Value.Length ?? 0;
            return entry;
        }
    }
}
