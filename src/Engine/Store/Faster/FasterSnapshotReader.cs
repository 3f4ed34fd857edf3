using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.Keys;
using RaftKv.Engine.Store.Snapshots;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Reads a snapshot of a group. It has the records' addresses in key order, and takes the keys from the records. The
/// records stay in the log and are not copied: opening a snapshot makes the log read-only up to its tail, and
/// compaction does not truncate the log while an older snapshot is open.
/// </summary>
internal sealed class FasterSnapshotReader(
    AppliedPosition position, int level, FasterStateStore store, long ticket, IReadOnlyList<(Space Name, FrozenAddresses Addresses)> spaces)
    : SnapshotEncoder(position, SnapshotVersions.Known.VersionAt(level))
{
    private int _space;
    private bool _disposed;

    public override void Dispose()
    {
        if (_disposed)
            return;
        _disposed = true;
        foreach (var (_, addresses) in spaces)
            addresses.Dispose();
        store.CloseSnapshot(ticket);
    }

    protected override void BeginChunk()
    {
        for (var i = _space; i < spaces.Count; i++)
            spaces[i].Addresses.PackIfDropped();
    }

    protected override bool AppendNext(PooledBuffer into)
    {
        ObjectDisposedException.ThrowIf(_disposed, this);
        var address = 0L;
        while (_space < spaces.Count && !spaces[_space].Addresses.TryReadNext(out address))
            _space++;
        if (_space == spaces.Count)
            return false;
        var start = BeginRecord(into, spaces[_space].Name);
        var header = store.ReadWithKeyAt(address, into, out var keyLength);
        CompleteRecord(into, start, keyLength, header);
        return true;
    }
}
