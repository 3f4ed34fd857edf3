using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Keys;

/// <summary>Lists and samples keys.</summary>
internal static class KeyScans
{
    /// <summary>Checks and copies the arguments at the call, because the caller can reuse its memory before later pages are read.</summary>
    public static ScanEntries Scan(
        this TenantClient client,
        ReadOnlyMemory<byte> prefix,
        ReadOnlyMemory<byte> from,
        ReadOnlyMemory<byte> end,
        ScanOptions options,
        CancellationToken cancellationToken)
    {
        client.CheckKey(prefix);
        client.CheckKey(from);
        client.CheckKey(end);
        return client.Scan(KeyRange.Prefix(prefix).Intersect(KeyRange.Between(from, end)), options, cancellationToken);
    }

    public static ScanEntries Scan(this TenantClient client, KeyRange range, ScanOptions options, CancellationToken cancellationToken) =>
        client.Scan(range, options, null, cancellationToken);

    /// <summary>Scans for a caller that reserves memory: see <see cref="PartitionRequest{T}.ReservePage"/>.</summary>
    public static ScanEntries Scan(
        this TenantClient client, KeyRange range, ScanOptions options, Func<Func<int, bool>>? reservePage, CancellationToken cancellationToken)
    {
        TenantChecks.Bounds(range);
        range = range.After(options);
        var scan = new MergedScan(client, options, (operation, page) => Encode(operation, range, options, page)) { ReservePage = reservePage };
        return scan.RunAsync(options.Reverse ? range.End : range.From, cancellationToken);
    }

    /// <summary>Reads one item beyond the limit, so that the last page has no continuation.</summary>
    public static ValueTask<RangePage<KeyEntry>> GetPageAsync(
        this TenantClient client, KeyRange range, ScanOptions options, CancellationToken cancellationToken) =>
        ReadPageAsync(client.Scan(range, options with { Limit = options.PageLimit + 1 }, cancellationToken), options.PageLimit);

    /// <summary>Returns the first entries of a scan, with a continuation if it has another one or <paramref name="endsEarly"/> holds.</summary>
    public static async ValueTask<RangePage<KeyEntry>> ReadPageAsync(
        IAsyncEnumerable<KeyEntry> entries, int limit, long maxBytes = long.MaxValue, Func<bool>? endsEarly = null)
    {
        var items = new List<KeyEntry>(Math.Min(limit, ScanOptions.DefaultPageSize));
        await foreach (var entry in entries.ConfigureAwait(false))
        {
            if (items.Count == limit || maxBytes < 0)
                return new() { Items = items, Continuation = Continuations.Encode(items[^1].Key.Span) };
            items.Add(entry);
            maxBytes -= entry.Key.Length + entry.Entry.Value.Length;
            if (endsEarly?.Invoke() is true)
                return new() { Items = items, Continuation = Continuations.Encode(entry.Key.Span) };
        }

        return new() { Items = items };
    }

    public static IAsyncEnumerable<KeyEntry> ScanPartitionAsync(
        this TenantClient client,
        ReadOnlyMemory<byte> key,
        ReadOnlyMemory<byte> from,
        ReadOnlyMemory<byte> end,
        ScanOptions options = default,
        CancellationToken cancellationToken = default)
    {
        client.CheckKey(key);
        client.CheckKey(from);
        client.CheckKey(end);
        var entries = client.ReadPartitionAsync(key.ToArray(), KeyRange.Between(from, end).After(options), options, cancellationToken);
        return new GuardedEnumerable<KeyEntry>(options.Limit == 0 ? entries : entries.Take(options.Limit));
    }

    /// <summary>
    /// Returns a random sample of the keys with plain values in some ranges of a key's partition, without the values. It is empty only if there
    /// are none. Below feature level 4, and if the sample meets only other keys, it has the keys that follow the given one.
    /// </summary>
    public static async Task<List<KeyEntry>> SamplePartitionAsync(
        this TenantClient client, byte[] key, (byte[] From, byte[] End)[] ranges, byte count, CancellationToken cancellationToken)
    {
        if (client.Executor.FeatureLevel >= FeatureLevel.Of(CommandKind.SampleKeys))
        {
            var operation = client.Rent<ScanPage>(key, OperationKind.Read, null);
            SampleKeysCommand.Encode(operation.Command, (uint)Ambient.Random.Next(), count, ranges);
            var drawn = (await client.RunAsync(operation, ScanPage.Read, cancellationToken).ConfigureAwait(false)).Entries.FindAll(IsValue);
            if (drawn.Count > 0)
                return drawn;
        }

        var (sample, options) = (new List<KeyEntry>(), new ScanOptions { KeysOnly = true, PageSize = count });
        var fromKey = ranges.Select(r => (From: IsBefore(r.From, key) ? key : r.From, r.End))
            .Concat(ranges.Select(r => (r.From, End: IsBefore(key, r.End) ? key : r.End)));
        foreach (var (from, end) in fromKey.Where(r => IsBefore(r.From, r.End)))
        {
            await foreach (var entry in client.ReadPartitionAsync(key, KeyRange.Between(from, end), options, cancellationToken).ConfigureAwait(false))
            {
                if (IsValue(entry))
                    sample.Add(entry);
                if (sample.Count == count)
                    return sample;
            }
        }

        return sample;

        static bool IsBefore(byte[] one, byte[] other) => one.AsSpan().SequenceCompareTo(other) < 0;

        static bool IsValue(KeyEntry entry) => entry.Entry.Kind == KeyKind.Value;
    }

    private static async IAsyncEnumerable<KeyEntry> ReadPartitionAsync(
        this TenantClient client,
        byte[] key,
        KeyRange range,
        ScanOptions options,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        client = client.Pin();
        var count = (uint)(options.PageSize == 0 ? ScanOptions.DefaultPageSize : options.PageSize);
        for (var (page, isExclusive) = (new ScanPage([], options.Reverse ? range.End : range.From, true), false); page.HasMore; isExclusive = true)
        {
            page = await client.SendPageAsync(isExclusive, () => ReadAsync(page, isExclusive), options.Timeout, cancellationToken)
                .ConfigureAwait(false);
            foreach (var entry in page.Entries.Where(options.Includes))
                yield return entry;
        }

        ValueTask<ScanPage> ReadAsync(ScanPage previous, bool isExclusive)
        {
            // A request that is addressed by a key follows it through moves and splits.
            var operation = client.Rent<ScanPage>(key, TenantChecks.Kind(options.Consistency), options.Timeout);
            Encode(operation, range, options, new PageRange(previous.Cursor, isExclusive, count, ScanPage.MaxBytes));
            return client.RunAtLevelAsync(operation, ScanPage.Read, cancellationToken);
        }
    }

    private static void Encode(Operation operation, KeyRange range, ScanOptions options, PageRange page)
    {
        var (from, isExclusive, end) = options.Reverse ? (range.From, false, page.From) : (page.From, page.IsExclusive, range.End);
        ScanCommand.Encode(
            operation.Command, [], from.Span, isExclusive, end.Span, page.Count, page.Bytes, options.KeysOnly, reverse: options.Reverse);
    }
}
