using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.Keys;
using RaftKv.Engine.Store.Snapshots;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Reads a snapshot of a group. It has frozen copies of the key indexes, which contain the records' addresses. The
/// records stay in the log and are not copied: opening a snapshot makes the log read-only up to its tail, and
/// compaction does not truncate the log while an older snapshot is open.
/// </summary>
internal sealed class FasterSnapshotReader(
    AppliedPosition position, int level, FasterStateStore store, long ticket, IReadOnlyList<(Space Name, KeyIndex.Cursor Keys)> spaces)
    : SnapshotEncoder(position, SnapshotVersions.Known.VersionAt(level))
{
    private int _space;
    private bool _disposed;

    public override void Dispose()
    {
        if (_disposed)
            return;
        _disposed = true;
        store.CloseSnapshot(ticket);
    }

    protected override bool AppendNext(PooledBuffer into)
    {
        ObjectDisposedException.ThrowIf(_disposed, this);
        while (_space < spaces.Count && !spaces[_space].Keys.IsValid)
            _space++;
        if (_space == spaces.Count)
            return false;
        var (space, keys) = spaces[_space];
        var start = BeginRecord(into, space, keys.Key);
        var header = store.ReadAt(keys.Entry.Address, into);
        CompleteRecord(into, start, keys.Key.Length, header);
        keys.Next();
        return true;
    }
}
