using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Tests.Harness.Store;

/// <summary>
/// Wraps a group's state. A hook runs the work of another thread at an exact point, or makes a call fail. Each hook
/// runs once.
/// </summary>
public class InterposedState(IGroupState state) : IGroupState
{
    // Versions of records, each at its address - 1.
    private readonly List<(Space Space, byte[] Key, RecordHeader Header, byte[] Value)> _onDisk = [];

    /// <summary>Runs before the next read of a user record.</summary>
    public Action? BeforeRead { get; set; }

    /// <summary>Runs after the next read of a user record, before the result is returned.</summary>
    public Action? AfterRead { get; set; }

    /// <summary>Runs after the next write of a user record.</summary>
    public Action? AfterWrite { get; set; }

    /// <summary>Called before each read of a partition's settings.</summary>
    public Action? OnPartitionRead { get; set; }

    /// <summary>A call with this user key throws, as a defect would.</summary>
    public virtual byte[]? Poison { get; set; }

    /// <summary>Number of calls with user records until one throws; 0 for never.</summary>
    public int DefectIn { get; set; }

    /// <summary>Number of snapshots that are being installed.</summary>
    public int Installing { get; private set; }

    /// <summary>Number of open snapshots.</summary>
    public int Snapshots { get; private set; }

    /// <summary>Feature level for which the last snapshot was opened.</summary>
    public int? SnapshotLevel { get; private set; }

    /// <summary>
    /// Called for each access to a user record, with the space, the key and true for a change. The key is null if the
    /// call concerns all keys of the space.
    /// </summary>
    public Action<Space, byte[]?, bool>? OnAccess { get; set; }

    /// <summary>Called before another thread reads a user record from disk.</summary>
    public Action? OnDiskRead { get; set; }

    /// <summary>Number of records that the applying thread has read although they are on disk.</summary>
    public int DiskReadsByOwner { get; private set; }

    /// <summary>Makes the state cold, and gets the key of each record that is requested from the disk.</summary>
    public Action<byte[]>? OnRequest { get; set; }

    public bool IsCold => OnRequest is not null;

    /// <summary>True to report that user records are on disk.</summary>
    public bool IsOnDisk { get; set; }

    /// <summary>With <see cref="IsOnDisk"/>, true makes entries read their records on another thread, too.</summary>
    public bool HasRecordsOnDisk { get; set; }

    /// <summary>True to report that records are in the part of the store's log that no longer changes.</summary>
    public bool IsImmutable { get; set; }

    public uint Group => state.Group;

    public AppliedPosition Applied => state.Applied;

    public long EarliestExpiry => state.EarliestExpiry;

    public bool Read(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header)
    {
        if (space.Keyspace == Keyspace.Partition)
            OnPartitionRead?.Invoke();
        if (space.Keyspace != Keyspace.User)
            return state.Read(space, key, value, out header);
        Taste(space, key, isWrite: false);
        DiskReadsByOwner += IsOnDisk ? 1 : 0;
        var (before, after) = (BeforeRead, AfterRead);
        (BeforeRead, AfterRead) = (null, null);
        before?.Invoke();
        var found = state.Read(space, key, value, out header);
        after?.Invoke();
        return found;
    }

    public void RequestFromDisk(Space space, ReadOnlySpan<byte> key) => OnRequest?.Invoke(key.ToArray());

    public bool IsInMemory(Space space, ReadOnlySpan<byte> key) => !IsOnDisk && state.IsInMemory(space, key);

    public bool MustReadDisk(Space space, ReadOnlySpan<byte> key, out DiskRecord record)
    {
        record = default;
        if (!IsOnDisk || space.Keyspace != Keyspace.User)
            return false;
        var value = new PooledBuffer();
        if (!state.Read(space, key, value, out var header))
            return true;
        var wanted = key.ToArray();
        var address = _onDisk.FindIndex(r => r.Space == space && r.Header == header && r.Key.AsSpan().SequenceEqual(wanted)) + 1;
        if (address == 0)
        {
            _onDisk.Add((space, wanted, header, value.Span.ToArray()));
            address = _onDisk.Count;
        }

        record = new DiskRecord(address, value.Length, ListedKey.Of(header));
        return true;
    }

    public IPinnedRecords PinRecords() => new Pinned(this);

    public bool TryGetHeader(Space space, ReadOnlySpan<byte> key, out RecordHeader header)
    {
        Taste(space, key, isWrite: false);
        DiskReadsByOwner += IsOnDisk && space.Keyspace == Keyspace.User ? 1 : 0;
        return state.TryGetHeader(space, key, out header);
    }

    public bool Write(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        Taste(space, key, isWrite: true);
        var isNew = state.Write(space, key, header, value);
        if (space.Keyspace != Keyspace.User)
            return isNew;
        var after = AfterWrite;
        AfterWrite = null;
        after?.Invoke();
        return isNew;
    }

    public bool Remove(Space space, ReadOnlySpan<byte> key)
    {
        Taste(space, key, isWrite: true);
        return state.Remove(space, key);
    }

    public Action Clear(Space space)
    {
        NoteAll(space, isWrite: true);
        return state.Clear(space);
    }

    public Action RemoveRange(Space space, long first, long count) => state.RemoveRange(space, first, count);

    public long RangeBytes(Space space, long first, long count) => state.RangeBytes(space, first, count);

    public CapturedRecord CaptureRecord(Space space, ReadOnlySpan<byte> key, PooledBuffer copy)
    {
        var captured = state.CaptureRecord(space, key, copy);
        return IsImmutable && captured.Existed ? captured with { Address = 1 } : captured;
    }

    public void RestoreRecord(Space space, ReadOnlySpan<byte> key, in CapturedRecord captured, ReadOnlySpan<byte> copied) =>
        state.RestoreRecord(space, key, IsImmutable ? captured with { Address = 0 } : captured, copied);

    public void CompleteEntry(AppliedPosition position) => state.CompleteEntry(position);

    public long Count(Space space)
    {
        NoteAll(space, isWrite: false);
        return state.Count(space);
    }

    public long DataBytes(Space space) => state.DataBytes(space);

    public long IndexBytesOf(Space space) => state.IndexBytesOf(space);

    public long LegacyIndexBytesOf(Space space) => state.LegacyIndexBytesOf(space);

    public int GetValueLength(Space space, ReadOnlySpan<byte> key) => state.GetValueLength(space, key);

    public bool TryGetListed(Space space, ReadOnlySpan<byte> key, out ListedKey listed)
    {
        Taste(space, key, isWrite: false);
        return state.TryGetListed(space, key, out listed);
    }

    public IReadOnlyList<uint> Partitions => state.Partitions;

    public bool TryGetNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key)
    {
        NoteAll(space, isWrite: false);
        return state.TryGetNextKey(space, from, exclusive, key);
    }

    public bool TryListNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key, out ListedKey listed)
    {
        NoteAll(space, isWrite: false);
        return state.TryListNextKey(space, from, exclusive, key, out listed);
    }

    public bool TryGetKeyAt(Space space, long position, PooledBuffer key)
    {
        NoteAll(space, isWrite: false);
        return state.TryGetKeyAt(space, position, key);
    }

    public long CountBelow(Space space, ReadOnlySpan<byte> key)
    {
        NoteAll(space, isWrite: false);
        return state.CountBelow(space, key);
    }

    public long CountElements(Space space)
    {
        NoteAll(space, isWrite: false);
        return state.CountElements(space);
    }

    public long CountElementsBelow(Space space, ReadOnlySpan<byte> key)
    {
        NoteAll(space, isWrite: false);
        return state.CountElementsBelow(space, key);
    }

    public bool TryGetElementAt(Space space, long position, PooledBuffer key, out ElementPlace place)
    {
        NoteAll(space, isWrite: false);
        return state.TryGetElementAt(space, position, key, out place);
    }

    public bool TryListPreviousKey(Space space, ReadOnlySpan<byte> before, PooledBuffer key, out ListedKey listed)
    {
        NoteAll(space, isWrite: false);
        return state.TryListPreviousKey(space, before, key, out listed);
    }

    public bool TryMoveToNextExpiry(long time, ExpiryCursor cursor, bool inSpace = false) => state.TryMoveToNextExpiry(time, cursor, inSpace);

    public ulong ComputeHash() => state.ComputeHash();

    public IFrozenState Freeze() => state.Freeze();

    public ISnapshotReader OpenSnapshot(int level = int.MaxValue)
    {
        Snapshots++;
        SnapshotLevel = level;
        return new Snapshot(this, state.OpenSnapshot(level));
    }

    public ISnapshotWriter BeginInstall()
    {
        Installing++;
        return new Install(this, state.BeginInstall());
    }

    private void Taste(Space space, ReadOnlySpan<byte> key, bool isWrite)
    {
        if (space.Keyspace != Keyspace.User)
            return;
        OnAccess?.Invoke(space, key.ToArray(), isWrite);
        if ((DefectIn > 0 && --DefectIn == 0) || (Poison is { } poison && key.SequenceEqual(poison)))
            throw new InvalidOperationException("a defect (injected)");
    }

    private void NoteAll(Space space, bool isWrite)
    {
        if (space.Keyspace == Keyspace.User)
            OnAccess?.Invoke(space, null, isWrite);
    }

    private sealed class Pinned(InterposedState owner) : IPinnedRecords
    {
        public RecordHeader Read(long address, PooledBuffer? value)
        {
            owner.OnDiskRead?.Invoke();
            var record = owner._onDisk[(int)address - 1];
            value?.Write(record.Value);
            return record.Header;
        }

        public void Dispose()
        {
            // Nothing removes the copies.
        }
    }

    private sealed class Install(InterposedState owner, ISnapshotWriter writer) : ISnapshotWriter
    {
        private bool _hasEnded;

        public void Write(ReadOnlySpan<byte> chunk) => writer.Write(chunk);

        public void DropOldState() => writer.DropOldState();

        public void Complete(AppliedPosition position) => writer.Complete(position);

        public void Dispose()
        {
            writer.Dispose();
            owner.Installing -= _hasEnded ? 0 : 1;
            _hasEnded = true;
        }
    }

    private sealed class Snapshot(InterposedState owner, ISnapshotReader reader) : ISnapshotReader
    {
        private bool _hasEnded;

        public AppliedPosition Position => reader.Position;

        public bool ReadChunk(PooledBuffer into, int maxBytes) => reader.ReadChunk(into, maxBytes);

        public void Dispose()
        {
            reader.Dispose();
            owner.Snapshots -= _hasEnded ? 0 : 1;
            _hasEnded = true;
        }
    }
}
