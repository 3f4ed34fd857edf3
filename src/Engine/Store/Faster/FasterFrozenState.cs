using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// The state of a group at one moment: frozen key indexes, and the addresses of the records in the log. Compaction does not truncate the
/// log while the state is open or being read.
/// </summary>
/// <param name="findPresent">Returns the index that a frozen one was taken from; null if its space was dropped since.</param>
internal sealed class FasterFrozenState(
    AppliedPosition position, FasterStateStore store, long ticket, IReadOnlyList<FrozenSpace> spaces, Dictionary<Space, IndexNode> indexes,
    Dictionary<Space, IndexNode> expiries, Func<Space, KeyIndex?> findPresent)
    : IFrozenState
{
    private readonly Lock _gate = new();
    private readonly FrozenIndexes _keys = new(indexes, findPresent);

    // Number of records lists that are not disposed.
    private int _readers;
    private bool _isDisposed;

    public AppliedPosition Position => position;

    public IReadOnlyList<FrozenSpace> Spaces => spaces;

    public IFrozenKeys Keys => _keys;

    public KeysDigest? Summarize(Space space, IEnumerable<byte[]> except)
    {
        if (!TryBeginRead())
            return null;
        try
        {
            var digest = SpaceDigest.Of(_keys.RootOf(space), expiries.GetValueOrDefault(space), position.Time);
            foreach (var key in except)
            {
                if (KeyIndex.TryGet(_keys.RootOf(space), key, out var entry))
                    digest -= KeysDigest.Of(key, store.ReadAt(entry.Address, null), entry.ValueLength, position.Time);
            }

            return digest;
        }
        finally
        {
            OnRead();
        }
    }

    public IFrozenRecords? Read(Space space, byte[]? behind, IFrozenKeys? since) =>
        TryBeginRead() ? new Records(this, _keys.From(space, behind), ((FrozenIndexes?)since)?.From(space, behind)) : null;

    public void Dispose()
    {
        lock (_gate)
        {
            if (_isDisposed)
                return;
            _isDisposed = true;
            if (_readers > 0)
                return;
        }

        store.CloseSnapshot(ticket);
    }

    private bool TryBeginRead()
    {
        lock (_gate)
        {
            if (!_isDisposed)
                _readers++;
            return !_isDisposed;
        }
    }

    private void OnRead()
    {
        lock (_gate)
        {
            if (--_readers > 0 || !_isDisposed)
                return;
        }

        store.CloseSnapshot(ticket);
    }

    /// <summary>Frozen key indexes by space.</summary>
    private sealed class FrozenIndexes(Dictionary<Space, IndexNode> indexes, Func<Space, KeyIndex?> findPresent) : IFrozenKeys
    {
        private static readonly IndexNode Empty = new IndexLeaf(0);

        public long MeasureUnsharedBytes() => indexes.Sum(i => i.Value.Bytes - (findPresent(i.Key)?.BytesSharedWith(i.Value) ?? 0));

        public bool Contains(Space space, ReadOnlySpan<byte> key) => KeyIndex.TryGet(RootOf(space), key, out _);

        public IndexNode RootOf(Space space) => indexes.GetValueOrDefault(space, Empty);

        public KeyIndex.Cursor From(Space space, byte[]? behind)
        {
            var root = RootOf(space);
            return behind is null ? new KeyIndex.Cursor(root) : new KeyIndex.Cursor(root, behind);
        }
    }

    private sealed class Records(FasterFrozenState state, KeyIndex.Cursor now, KeyIndex.Cursor? before) : IFrozenRecords
    {
        private readonly IndexDifference? _difference = before is null ? null : new(now, before);
        private bool _hasBegun;
        private bool _isDisposed;

        public ReadOnlySpan<byte> Key => _difference is null ? now.Key : _difference.Key;

        public bool Exists => _difference is not { Entry: null };

        public bool MoveNext()
        {
            if (_difference is not null)
                return _difference.MoveNext();
            if (_hasBegun && now.IsValid)
                now.Next();
            _hasBegun = true;
            return now.IsValid;
        }

        public RecordHeader Read(PooledBuffer value) => state.ReadAt((_difference?.Entry ?? now.Entry).Address, value);

        public void Dispose()
        {
            if (_isDisposed)
                return;
            _isDisposed = true;
            _difference?.Dispose();
            state.OnRead();
        }
    }

    private RecordHeader ReadAt(long address, PooledBuffer value) => store.ReadAt(address, value);
}
