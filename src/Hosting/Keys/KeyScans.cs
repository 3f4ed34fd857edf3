using System.Runtime.CompilerServices;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Keys;

/// <summary>Lists the keys of all partitions in order.</summary>
internal static class KeyScans
{
    // A scan holds one page for each partition.
    public const int PageBytes = 1 << 20, LeastPageBytes = 16 << 10;

    /// <summary>Keys in the first page of a partition, and the factor by which the next pages grow.</summary>
    private const int FirstPageSize = 10, PageGrowth = 10;

    /// <summary>Checks and copies the arguments at the call, because the caller can reuse its memory before later pages are read.</summary>
    public static GuardedEnumerable<KeyEntry> Scan(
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
        var (copiedPrefix, copiedFrom, copiedEnd) = (prefix.ToArray(), from.ToArray(), end.ToArray());
        return new GuardedEnumerable<KeyEntry>(client.MergeAsync(copiedPrefix, copiedFrom, copiedEnd, options, cancellationToken));
    }

    /// <summary>
    /// Merges the keys of all partitions in order. If a partition is divided, the scan restarts after the last key, so
    /// each key is listed once.
    /// </summary>
    public static async IAsyncEnumerable<KeyEntry> MergeAsync(
        this TenantClient client,
        byte[] prefix,
        byte[] from,
        byte[] end,
        ScanOptions options,
        [EnumeratorCancellation] CancellationToken cancellationToken,
        bool locks = false,
        bool queues = false)
    {
        ReadOnlyMemory<byte> last = from;
        for (var (isExclusive, isWhole) = (false, false); !isWhole;)
        {
            var next = new PriorityQueue<PartitionScan, ReadOnlyMemory<byte>>(
                Comparer<ReadOnlyMemory<byte>>.Create(static (a, b) => a.Span.SequenceCompareTo(b.Span)));
            var scans = new List<PartitionScan>();
            isWhole = true;
            // The number of partitions is known after the first answer.
            for (var i = 0; i < client.Keys.Partitions && isWhole; i++)
            {
                scans.Add(new PartitionScan(i) { Page = new Page([], last, true), IsExclusive = isExclusive });
                isWhole = await TryReadNextAsync(scans[i], next).ConfigureAwait(false);
            }

            await client.WaitForRoutesAsync(null, cancellationToken).ConfigureAwait(false);
            isWhole &= scans.Count == client.Keys.Partitions && scans.TrueForAll(s => s.Number == client.Keys.RouteOfPartition(s.Index).Partition);
            while (isWhole && next.TryDequeue(out var first, out _))
            {
                var entry = first.Page.Entries[first.Position++];
                if (options.Includes(entry))
                    yield return entry;
                (last, isExclusive) = (entry.Key, true);
                isWhole = await TryReadNextAsync(first, next).ConfigureAwait(false);
            }
        }

        // Returns a partition's scan to the queue with its next key, if there is one. Returns false if the partition was divided.
        async ValueTask<bool> TryReadNextAsync(PartitionScan scan, PriorityQueue<PartitionScan, ReadOnlyMemory<byte>> next)
        {
            while (scan.Position == scan.Page.Entries.Count && scan.Page.HasMore)
            {
                // The short pages and the first full one are one operation for the tenant's quota.
                var continues = scan.PageSize is > 0 and < ScanOptions.DefaultPageSize;
                var operation = client.Rent<Page>(TenantChecks.Kind(options.Consistency), options.Timeout, continues);
                operation.AddressPartition(client.Keys, scan.Index);
                if (scan.Number is { } number && operation.Route.Partition != number)
                {
                    operation.Return();
                    return false;
                }

                var count = (uint)(options.PageSize == 0 ? client.GrowPage(scan) : options.PageSize);
                var bytes = (uint)Math.Max(PageBytes / client.Keys.Partitions, LeastPageBytes);
                var cursor = scan.Page.Cursor;
                if (queues)
                    QueueListCommand.Encode(operation.Command, client.Executor.TimeOf(operation.Route.Group).Now, cursor.Span, scan.IsExclusive, end);
                else
                    ScanCommand.Encode(operation.Command, prefix, cursor.Span, scan.IsExclusive, end, count, bytes, options.KeysOnly, locks);
                scan.Page = await client.RunAtLevelAsync(operation, ReadPage, cancellationToken).ConfigureAwait(false);
                if (scan.Page.Partition is null)
                    return false;
                (scan.Number, scan.Position, scan.IsExclusive) = (scan.Page.Partition, 0, true);
            }

            if (scan.Position < scan.Page.Entries.Count)
                next.Enqueue(scan, scan.Page.Entries[scan.Position].Key);
            return true;
        }
    }

    public static Page ReadPage(PendingOperation<Page> operation)
    {
        if (operation.IsPartitionDivided)
            return new Page([], default, true);
        var scan = ReadOk(operation).Scan;
        var entries = new List<KeyEntry>();
        while (scan.MoveNext())
            entries.Add(new KeyEntry(scan.Key.ToArray(), operation.Client.ToEntry(operation, scan.Value, scan.Revision, scan.ExpireAt, scan.Kind)));
        return new Page(entries, scan.Cursor.ToArray(), scan.HasMore) { Partition = operation.Route.Partition };
    }

    /// <summary>
    /// Returns the number of keys for the next page. The node's own tenants have no limiter. Their scans need all keys, and read a small
    /// catalogue as of one moment.
    /// </summary>
    private static int GrowPage(this TenantClient client, PartitionScan scan) => scan.PageSize = client.Limiter is null
        ? ScanOptions.DefaultPageSize
        : Math.Clamp(scan.PageSize * PageGrowth, FirstPageSize, ScanOptions.DefaultPageSize);

    public sealed record Page(List<KeyEntry> Entries, ReadOnlyMemory<byte> Cursor, bool HasMore)
    {
        /// <summary>Partition of the page; null if it was divided.</summary>
        public uint? Partition { get; init; }
    }

    /// <summary>Progress of the scan in one partition.</summary>
    private sealed class PartitionScan(int index)
    {
        /// <summary>Index of the partition in the tenant's layout.</summary>
        public int Index => index;

        /// <summary>Number of the partition, after its first answer.</summary>
        public uint? Number { get; set; }

        /// <summary>Latest page.</summary>
        public required Page Page { get; set; }

        /// <summary>Number of keys that the latest request asked for, if the pages grow.</summary>
        public int PageSize { get; set; }

        /// <summary>Index of the next entry in the page.</summary>
        public int Position { get; set; }

        /// <summary>True if the next page starts after the cursor, false if it starts at the cursor.</summary>
        public bool IsExclusive { get; set; }
    }
}
