using System.Globalization;
using System.IO.Hashing;
using System.Text;
using RaftKv.Engine.State;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Export;

/// <summary>
/// Finds out whether an import has begun in a tenant without data. A repeated import meets the keys of the interrupted one, so the first one
/// stores a <i>mark of the file</i> before them. Only database 0 counts, because only it has records. Not thread-safe.
/// </summary>
/// <remarks>Invariant: an import that fails before it has stored a key leaves no mark (<c>ImportIndexTests</c>).</remarks>
internal sealed class ImportStart(TenantClient client, FinalMarks marks, CancellationToken cancellationToken)
{
    private const int PageSize = 1_000;

    /// <summary>A tenant with this many keys of the library counts as having data, so that the search ends soon.</summary>
    private const int MaxSearchedKeys = 10_000;

    private static readonly byte[] KeyRingPrefix = Encoding.UTF8.GetBytes(LibraryKeys.KeyRing);

    private FinalMark _mark;
    private bool _needsMark, _hasCreatedMark;

    /// <summary>True if this import, or an interrupted one of the same file, has begun in a tenant without data.</summary>
    public bool WasEmpty { get; private set; }

    /// <summary>Sets <see cref="WasEmpty"/>. Call it before the first write.</summary>
    public async Task InspectAsync(ReadOnlyMemory<byte> firstLine)
    {
        // Any name can be a collection's, so a fixed key could be its mark. No export has a key with the hash of its own first line.
        var hash = XxHash3.HashToUInt64(firstLine.Span).ToString("x16", CultureInfo.InvariantCulture);
        _mark = new(Encoding.UTF8.GetBytes($"{LibraryKeys.ImportMarks}~file-{hash}"), Encoding.UTF8.GetBytes($"all {hash}"), null);
        var stored = await ReadAsync(_mark.Key).ConfigureAwait(false);
        if (stored is { } entry && entry.Value.Span.SequenceEqual(_mark.Value))
        {
            marks.Add(0, _mark);
            WasEmpty = true;
            return;
        }

        WasEmpty = _needsMark = !await HasDataAsync().ConfigureAwait(false);
    }

    /// <summary>Stores the mark if it is needed. Call it before each write of keys to database 0.</summary>
    public async Task MarkAsync(ImportWrites writes)
    {
        if (!_needsMark)
            return;
        (_needsMark, _hasCreatedMark) = (false, true);
        marks.Add(0, _mark);
        // Marks make room only once.
        if (!marks.HasMadeRoom(0))
            await writes.PutBeyondQuotaAsync([_mark]).ConfigureAwait(false);
    }

    /// <summary>Removes the mark after a failure, unless an earlier import has stored it.</summary>
    public async Task UnmarkAsync(ImportWrites writes)
    {
        if (_hasCreatedMark)
            await writes.RemoveAsync([_mark]).ConfigureAwait(false);
    }

    private static bool IsData(ReadOnlyMemory<byte> key, Entry entry) =>
        entry.Kind != KeyKind.Value || LibraryKeys.RuleOf(key.Span, entry.Value.Span).IsData;

    private static bool CanBeOfLibrary(KeyEntry found) =>
        found.Entry.Kind == KeyKind.Value && (found.Key.Span.StartsWith("~"u8) || found.Key.Span.StartsWith(KeyRingPrefix));

    /// <summary>Lists keys without their values. It reads a value only if the key alone does not decide.</summary>
    private async Task<bool> HasDataAsync()
    {
        var options = new ScanOptions { KeysOnly = true, Limit = 1 };
        for (var searched = 0; searched < MaxSearchedKeys;)
        {
            var page = await PaceAsync(() => client.GetPageAsync(KeyRange.All, options, cancellationToken)).ConfigureAwait(false);
            foreach (var found in page.Items.Where(static item => IsData(item.Key, item.Entry)))
            {
                if (!CanBeOfLibrary(found) || (await ReadAsync(found.Key).ConfigureAwait(false) is { } entry && IsData(found.Key, entry)))
                    return true;
            }

            if (page.Continuation is null)
                return false;
            searched += page.Items.Count;
            options = options with { Continuation = page.Continuation, Limit = PageSize };
        }

        return true;
    }

    /// <summary>Returns the record of a key, or null. Unlike a get, a scan accepts a collection, and a key above the node's limit.</summary>
    private ValueTask<Entry?> ReadAsync(ReadOnlyMemory<byte> key)
    {
        return PaceAsync<Entry?>(ScanAsync);

        async ValueTask<Entry?> ScanAsync()
        {
            var options = new ScanOptions { IncludeCollections = true, Limit = 1 };
            await foreach (var first in client.Scan(KeyRange.Prefix(key), options, cancellationToken).ConfigureAwait(false))
            {
                if (first.Key.Span.SequenceEqual(key.Span))
                    return first.Entry;
            }

            return null;
        }
    }

    private ValueTask<T> PaceAsync<T>(Func<ValueTask<T>> send) => client.SendPageAsync(isLater: true, send, null, cancellationToken);
}
