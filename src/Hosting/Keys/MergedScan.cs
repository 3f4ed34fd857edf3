using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Keys;

/// <summary>The part of a partition that one read asks for. It begins at a key, or behind it if that is exclusive.</summary>
internal readonly record struct PageRange(ReadOnlyMemory<byte> From, bool IsExclusive, uint Count, uint Bytes);

/// <summary>Merges the pages of all partitions in the order of their keys. It holds one page for each partition.</summary>
/// <remarks>
/// Invariant: each key is listed once, because after a split the merge begins again behind its last key (<c>PartitionRequestTests</c>).
/// </remarks>
/// <param name="client">The tenant's client.</param>
/// <param name="options">Options of the scan.</param>
/// <param name="encode">Encodes a query whose result is a <see cref="ScanPage"/>.</param>
internal sealed class MergedScan(TenantClient client, ScanOptions options, Action<Operation, PageRange> encode)
{
    private const int LeastPageBytes = 16 << 10;

    /// <summary>Keys in the first page of a partition, and the factor by which the next pages grow.</summary>
    private const int FirstPageSize = 10, PageGrowth = 10;

    private static readonly Comparer<ReadOnlyMemory<byte>> ByteOrder =
        Comparer<ReadOnlyMemory<byte>>.Create(static (a, b) => a.Span.SequenceCompareTo(b.Span));

    private static readonly Comparer<ReadOnlyMemory<byte>> ReverseOrder =
        Comparer<ReadOnlyMemory<byte>>.Create(static (a, b) => b.Span.SequenceCompareTo(a.Span));

    /// <inheritdoc cref="PartitionRequest{T}.HasLogTime"/>
    public bool HasLogTime { get; init; }

    /// <inheritdoc cref="PartitionRequest{T}.IsLaterPage"/>
    public bool IsLaterPage { get; init; }

    /// <inheritdoc cref="PartitionRequest{T}.ReservePage"/>
    public Func<Func<int, bool>>? ReservePage { get; init; }

    /// <summary>True if a partition has been asked for a second page, which shows another moment than its first.</summary>
    public bool HasLaterPages { get; private set; }

    /// <summary>The library's own scans have no limiter. They need all keys, and read a small catalogue as of one moment.</summary>
    private int FirstSize => options.PageSize != 0 ? options.PageSize
        : options.Limit != 0 ? Math.Min(options.Limit, ScanOptions.DefaultPageSize)
        : client.Limiter is null ? ScanOptions.DefaultPageSize : FirstPageSize;

    /// <summary>Lists the entries from a key on, inclusive. A reverse scan begins before the key.</summary>
    public ScanEntries RunAsync(ReadOnlyMemory<byte> from, CancellationToken cancellationToken) =>
        new(this, MergeAsync(from, cancellationToken), options);

    private async IAsyncEnumerable<PagePart> MergeAsync(ReadOnlyMemory<byte> from, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var pinned = client.Pin();
        var isExclusive = false;
        var isSplit = false;
        do
        {
            // The quota does not count the pages that a split makes the scan read again.
            var cursors = await Request(pinned, from, isExclusive, FirstSize, continues: isSplit)
                .AskAllAsync((page, walk) => new Cursor(walk, page, FirstSize), cancellationToken).ConfigureAwait(false);
            var next = new PriorityQueue<Cursor, ReadOnlyMemory<byte>>(options.Reverse ? ReverseOrder : ByteOrder);
            isSplit = false;
            for (var i = 0; i < cursors.Count && !isSplit; i++)
                isSplit = !await TryEnqueueAsync(pinned, cursors[i], next, cancellationToken).ConfigureAwait(false);
            while (!isSplit && next.TryDequeue(out var first, out _))
            {
                // The last partition with keys needs no merge.
                var start = first.Position;
                first.Position = next.Count == 0 ? first.Page.Entries.Count : start + 1;
                yield return new PagePart(first.Page.Entries, start, first.Position);
                from = first.Page.Entries[first.Position - 1].Key;
                isExclusive = true;
                isSplit = !await TryEnqueueAsync(pinned, first, next, cancellationToken).ConfigureAwait(false);
            }
        }
        while (isSplit);
    }

    /// <summary>Adds a cursor to the queue with its next key, if there is one. Returns false if its partition was split.</summary>
    private async ValueTask<bool> TryEnqueueAsync(
        TenantClient pinned, Cursor cursor, PriorityQueue<Cursor, ReadOnlyMemory<byte>> next, CancellationToken cancellationToken)
    {
        while (cursor.Position == cursor.Page.Entries.Count && cursor.Page.HasMore)
        {
            HasLaterPages = true;
            // The short pages and the first full one are one operation for the tenant's quota.
            var grows = options.PageSize == 0 && cursor.PageSize < ScanOptions.DefaultPageSize;
            if (grows)
                cursor.PageSize = Math.Min(cursor.PageSize * PageGrowth, ScanOptions.DefaultPageSize);
            var (isSplit, page) = await Request(pinned, cursor.Page.Cursor, isExclusive: true, cursor.PageSize, continues: grows)
                .AskAsync(cursor.Layout, cursor.Index, cancellationToken).ConfigureAwait(false);
            if (isSplit)
                return false;
            cursor.Page = page;
            cursor.Position = 0;
        }

        if (cursor.Position < cursor.Page.Entries.Count)
            next.Enqueue(cursor, cursor.Page.Entries[cursor.Position].Key);
        return true;
    }

    private PartitionRequest<ScanPage> Request(TenantClient pinned, ReadOnlyMemory<byte> from, bool isExclusive, int count, bool continues)
    {
        return new(pinned, TenantChecks.Kind(options.Consistency), Encode, (operation, result) => ScanPage.Read(client, operation, result))
        {
            Timeout = options.Timeout,
            Continues = continues,
            IsLaterPage = IsLaterPage || isExclusive || continues,
            HasLogTime = HasLogTime,
            ReservePage = ReservePage,
        };

        void Encode(Operation operation)
        {
            var bytes = Math.Max(ScanPage.MaxBytes / client.Keys.Partitions, LeastPageBytes);
            encode(operation, new PageRange(from, isExclusive, (uint)count, (uint)bytes));
        }
    }

    /// <summary>Progress of the scan in the partition at which a walk stands.</summary>
    private sealed class Cursor(PartitionWalk walk, ScanPage page, int pageSize)
    {
        public KeyLayout Layout { get; } = walk.Layout;

        public int Index { get; } = walk.Layout.IndexAt(walk.Position.Start);

        public ScanPage Page { get; set; } = page;

        /// <summary>Number of keys that the latest request asked for.</summary>
        public int PageSize { get; set; } = pageSize;

        /// <summary>Index of the next entry in the page.</summary>
        public int Position { get; set; }
    }
}
