using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Keys;

/// <summary>The entries of a page from one index to before another.</summary>
internal readonly record struct PagePart(List<KeyEntry> Entries, int Start, int End);

/// <summary>Enumerates the entries that a scan lists. Only the step to the next part runs an asynchronous method.</summary>
internal sealed class ScanEntries(MergedScan scan, IAsyncEnumerable<PagePart> parts, ScanOptions options) : IAsyncEnumerable<KeyEntry>
{
    /// <inheritdoc cref="MergedScan.HasLaterPages"/>
    public bool HasLaterPages => scan.HasLaterPages;

    public IAsyncEnumerator<KeyEntry> GetAsyncEnumerator(CancellationToken cancellationToken = default) =>
        new Enumerator(new GuardedEnumerable<PagePart>(parts).GetAsyncEnumerator(cancellationToken), options);

    private sealed class Enumerator(IAsyncEnumerator<PagePart> parts, ScanOptions options) : IAsyncEnumerator<KeyEntry>
    {
        private List<KeyEntry>? _entries;
        private int _next;
        private int _end;
        private long _left = options.Limit == 0 ? long.MaxValue : options.Limit;

        public KeyEntry Current
        {
            [MethodImpl(MethodImplOptions.AggressiveOptimization)]
            get => _entries is null ? default : _entries[_next - 1];
        }

        [MethodImpl(MethodImplOptions.AggressiveOptimization)]
        public ValueTask<bool> MoveNextAsync() =>
            _left-- <= 0 ? new ValueTask<bool>(false) : TryMoveInPart() ? new ValueTask<bool>(true) : MoveToNextPartAsync();

        public ValueTask DisposeAsync()
        {
            _end = 0;
            return parts.DisposeAsync();
        }

        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        private bool TryMoveInPart()
        {
            while (_next < _end)
            {
                if (options.Includes(CollectionsMarshal.AsSpan(_entries)[_next++]))
                    return true;
            }

            return false;
        }

        private async ValueTask<bool> MoveToNextPartAsync()
        {
            while (await parts.MoveNextAsync().ConfigureAwait(false))
            {
                (_entries, _next, _end) = parts.Current;
                if (TryMoveInPart())
                    return true;
            }

            return false;
        }
    }
}
