using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Store;

namespace RaftKv.Tests.Unit.State;

/// <summary>Counts the work that reaches a store, independently of the state machine's own count.</summary>
internal sealed class CountedState : InterposedState, IGroupState
{
    private readonly IGroupState _state;
    private long _work;
    private long _largestAccess;

    public CountedState(IGroupState state)
        : base(state) => _state = state;

    /// <summary>Number of accesses that have waited for the disk while they had the store.</summary>
    public int DiskWaits { get; set; }

    public long TotalWork { get; set; }

    bool IGroupState.HasRecordsOnDisk => _state.HasRecordsOnDisk;

    /// <summary>Returns the work since the last call, without its largest access: a record is read or written in one piece.</summary>
    public long TakeWork()
    {
        var work = _work - _largestAccess;
        _work = _largestAccess = 0;
        return work;
    }

    bool IGroupState.MustReadDisk(Space space, ReadOnlySpan<byte> key, out DiskRecord record) => _state.MustReadDisk(space, key, out record);

    IPinnedRecords IGroupState.PinRecords() => _state.PinRecords();

    IOpenCommand? IGroupState.OpenCommand() => _state.OpenCommand();

    bool IGroupState.Read(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header)
    {
        CountDiskWait(space, key);
        var length = value.Length;
        return Counted(_state.Read(space, key, value, out header), 1, key.Length + value.Length - length);
    }

    bool IGroupState.TryGetHeader(Space space, ReadOnlySpan<byte> key, out RecordHeader header)
    {
        CountDiskWait(space, key);
        return Counted(_state.TryGetHeader(space, key, out header), 1, key.Length);
    }

    bool IGroupState.TryGetListed(Space space, ReadOnlySpan<byte> key, out ListedKey listed) =>
        Counted(_state.TryGetListed(space, key, out listed), 1, key.Length);

    int IGroupState.GetValueLength(Space space, ReadOnlySpan<byte> key) => Counted(_state.GetValueLength(space, key), 1, key.Length);

    bool IGroupState.Write(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value) =>
        Counted(_state.Write(space, key, header, value), 4, key.Length + value.Length);

    bool IGroupState.Remove(Space space, ReadOnlySpan<byte> key) => Counted(_state.Remove(space, key), 4, key.Length);

    Action IGroupState.RemoveRange(Space space, long first, long count)
    {
        var restore = Counted(_state.RemoveRange(space, first, count), 4 + (int)(count / 16), 0);
        return () => Counted(restore, (int)count, 0)();
    }

    long IGroupState.RangeBytes(Space space, long first, long count) => Counted(_state.RangeBytes(space, first, count), 1 + (int)(count / 16), 0);

    void IGroupState.Move(Space source, Space target) => _state.Move(source, Counted(target, 4, 0));

    CapturedRecord IGroupState.CaptureRecord(Space space, ReadOnlySpan<byte> key, PooledBuffer copy)
    {
        var length = copy.Length;
        return Counted(_state.CaptureRecord(space, key, copy), 1, key.Length + copy.Length - length);
    }

    void IGroupState.RestoreRecord(Space space, ReadOnlySpan<byte> key, in CapturedRecord captured, ReadOnlySpan<byte> copied) =>
        _state.RestoreRecord(space, key, Counted(captured, 4, key.Length + copied.Length), copied);

    bool IGroupState.TryGetNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key) =>
        Counted(_state.TryGetNextKey(space, from, exclusive, key), 1, key.Length);

    bool IGroupState.TryListNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key, out ListedKey listed) =>
        Counted(_state.TryListNextKey(space, from, exclusive, key, out listed), 1, key.Length);

    bool IGroupState.TryGetKeyAt(Space space, long position, PooledBuffer key) => Counted(_state.TryGetKeyAt(space, position, key), 1, key.Length);

    long IGroupState.CountBelow(Space space, ReadOnlySpan<byte> key) => Counted(_state.CountBelow(space, key), 1, key.Length);

    long IGroupState.CountElementsBelow(Space space, ReadOnlySpan<byte> key) =>
        Counted(_state.CountElementsBelow(space, key), 1, key.Length);

    bool IGroupState.TryGetElementAt(Space space, long position, PooledBuffer key, out ElementPlace place) =>
        Counted(_state.TryGetElementAt(space, position, key, out place), 1, key.Length);

    bool IGroupState.TryListPreviousKey(Space space, ReadOnlySpan<byte> before, PooledBuffer key, out ListedKey listed) =>
        Counted(_state.TryListPreviousKey(space, before, key, out listed), 1, key.Length);

    bool IGroupState.TryMoveToNextExpiry(long time, ExpiryCursor cursor, bool inSpace) =>
        Counted(_state.TryMoveToNextExpiry(time, cursor, inSpace), 1, cursor.Key.Length);

    private void CountDiskWait(Space space, ReadOnlySpan<byte> key) =>
        DiskWaits += _state.MustReadDisk(space, key, out var record) && record.Address != 0 ? 1 : 0;

    private T Counted<T>(T result, int work, int bytes)
    {
        work += bytes / 512;
        _work += work;
        TotalWork += work;
        _largestAccess = Math.Max(_largestAccess, work);
        return result;
    }
}
