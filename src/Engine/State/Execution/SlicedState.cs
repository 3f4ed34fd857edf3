using System.Runtime.CompilerServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// The only way from a command to its group's store. It counts the work of each access, and limits it in one of two ways:
/// an attempt on the shard's thread is interrupted when it has done the work of a slice or needs the disk;
/// a command on another thread waits for its next slice. Outside of both, calls pass through.
/// </summary>
/// <remarks>
/// A unit of work is about one lookup. The counts differ between replicas, and no result depends on them.
/// Invariant: an attempt changes only records that it can restore from memory, with about the work of a slice (<c>SliceSizeTests</c>).
/// </remarks>
/// <param name="canUndo">Returns false if the running command has made a change that cannot be undone.</param>
internal sealed class SlicedState(IGroupState state, Func<bool> canUndo) : IGroupState
{
    /// <summary>Work of a change of a record, with its lookups.</summary>
    public const int ChangeWork = WriteWork + 2;

    public const int BytesPerWork = 512;

    private const int WriteWork = 4, CachedWork = 8, DiskWork = 16, PauseWork = 192;

    /// <summary>A range is handled in pieces of so many records. Restoring a piece takes half a slice, and removing it far less.</summary>
    private const int PieceRecords = 512, RangeRecordsPerWork = 16;

    /// <summary>The system can take several times longer to provide the memory for such a value than its write takes.</summary>
    private const int LongValueBytes = 4 << 20;

    private ISlices? _slices;
    private long _work;
    private long _maxWork = long.MaxValue;
    private bool _avoidsDisk;

    /// <summary>True while a command runs that may be interrupted.</summary>
    public bool IsAttempt { get; private set; }

    /// <summary>Length of the last value that a command in slices has begun to read from disk.</summary>
    public int DiskValueBytes { get; private set; }

    public uint Group => state.Group;

    public AppliedPosition Applied => state.Applied;

    public bool HasRecordsOnDisk => state.HasRecordsOnDisk;

    public long EarliestExpiry
    {
        get
        {
            using var access = EnterUninterrupted(0);
            return state.EarliestExpiry;
        }
    }

    public IReadOnlyList<uint> Partitions
    {
        get
        {
            using var access = Enter(1);
            return state.Partitions;
        }
    }

    /// <param name="maxWork">Work after which the command is interrupted.</param>
    /// <param name="fetchesRecords">True for a query that avoids the disk by itself: see <see cref="FetchedRecords"/>.</param>
    public void BeginAttempt(int maxWork, bool fetchesRecords = false)
    {
        IsAttempt = true;
        _work = 0;
        _maxWork = maxWork;
        _avoidsDisk = !fetchesRecords && state.HasRecordsOnDisk;
    }

    public void BeginSlices(ISlices slices, int maxWork)
    {
        _slices = slices;
        _work = 0;
        _maxWork = maxWork;
        _avoidsDisk = true;
        DiskValueBytes = 0;
    }

    /// <summary>The rest of the command runs at once, so it may change anything that the shard's thread uses.</summary>
    public void BeginLastSlice()
    {
        _slices?.BeginLastSlice();
        End();
    }

    /// <summary>Ends an attempt or the slices.</summary>
    public void End()
    {
        IsAttempt = false;
        _slices = null;
        _maxWork = long.MaxValue;
        _avoidsDisk = false;
    }

    /// <summary>Interrupts an attempt if the command is known to need more work than a slice has.</summary>
    public void Expect(long work)
    {
        if (work > _maxWork)
            Interrupt();
    }

    public bool Read(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header)
    {
        var length = value.Length;
        var isFound = TryRead(space, key, value, out header);
        _work += ((key.Length % BytesPerWork) + value.Length - length) / BytesPerWork;
        return isFound;
    }

    public bool TryGetHeader(Space space, ReadOnlySpan<byte> key, out RecordHeader header) => TryRead(space, key, null, out header);

    public bool TryPeek(Space space, ReadOnlySpan<byte> key, out PeekedRecord record)
    {
        record = default;
        // A command in slices has the store only during an access, which the view would outlast.
        if (_slices is not null)
            return false;
        Expect(_work);
        var isKnown = state.TryPeek(space, key, out record);
        _work += isKnown ? WorkOf(key) : 0;
        return isKnown;
    }

    public bool IsInMemory(Space space, ReadOnlySpan<byte> key)
    {
        using var access = Enter(WorkOf(key));
        return state.IsInMemory(space, key);
    }

    /// <summary>Declines, so that a command uses <see cref="Read"/>, whose work is counted.</summary>
    public bool TryReadAtOnce(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        return false;
    }

    /// <summary>Declines, because the reader's work would not be counted.</summary>
    public IRangeReader? TryOpenRange(Space space, ReadOnlySpan<byte> from, bool exclusive, bool isReverse = false) => null;

    public bool TryGetListed(Space space, ReadOnlySpan<byte> key, out ListedKey listed)
    {
        using var access = Enter(WorkOf(key));
        return state.TryGetListed(space, key, out listed);
    }

    public bool MustReadDisk(Space space, ReadOnlySpan<byte> key, out DiskRecord record)
    {
        using var access = Enter(0);
        var isOnDisk = state.MustReadDisk(space, key, out record);
        // A record in memory is counted when it is read.
        _work += isOnDisk ? WorkOf(key) : 0;
        return isOnDisk;
    }

    public bool TryReadCached(long address, PooledBuffer? value, out RecordHeader header)
    {
        using var access = Enter(CachedWork);
        return state.TryReadCached(address, value, out header);
    }

    public bool TryPauseForDisk()
    {
        _work += PauseWork;
        return state.TryPauseForDisk() && _work <= _maxWork;
    }

    public IPinnedRecords PinRecords()
    {
        using var access = EnterUninterrupted(0);
        return state.PinRecords();
    }

    public int GetValueLength(Space space, ReadOnlySpan<byte> key)
    {
        using var access = Enter(WorkOf(key));
        return state.GetValueLength(space, key);
    }

    public bool Write(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        if (value.Length >= LongValueBytes)
        {
            // Before the access, so the shard does not wait for it.
            Interrupt();
            PrepareWrite(key.Length + value.Length);
        }

        using var access = Enter(WriteWork, key.Length + value.Length);
        return state.Write(space, key, header, value);
    }

    public void Add(Space space, in NewRecords records)
    {
        using var access = Enter(records.Count * WriteWork, records.Bytes + (records.Count * StoredRecords.ElementOverhead));
        state.Add(space, records);
    }

    public void PrepareWrite(int bytes) => state.PrepareWrite(bytes);

    public bool Remove(Space space, ReadOnlySpan<byte> key)
    {
        using var access = Enter(WriteWork, key.Length);
        return state.Remove(space, key);
    }

    public Action Clear(Space space)
    {
        using var access = Enter(WriteWork);
        return AsAccess(state.Clear(space));
    }

    public Action RemoveRange(Space space, long first, long count)
    {
        // An interruption between two pieces would lose the way to restore the earlier ones.
        Expect(_work + (count / RangeRecordsPerWork));
        var restores = new Stack<Action>();
        for (var left = count; left > 0; left -= PieceRecords)
        {
            var piece = (int)Math.Min(left, PieceRecords);
            using var access = EnterUninterrupted(WriteWork + (piece / RangeRecordsPerWork));
            restores.Push(AsAccess(state.RemoveRange(space, first, piece), piece));
        }

        return () =>
        {
            while (restores.TryPop(out var restore))
                restore();
        };
    }

    public long RangeBytes(Space space, long first, long count)
    {
        var bytes = 0L;
        for (var done = 0L; done < count; done += PieceRecords)
        {
            var piece = (int)Math.Min(count - done, PieceRecords);
            using var access = Enter(1 + (piece / RangeRecordsPerWork));
            bytes += state.RangeBytes(space, first + done, piece);
        }

        return bytes;
    }

    public void Move(Space source, Space target)
    {
        using var access = EnterUninterrupted(WriteWork);
        state.Move(source, target);
    }

    public CapturedRecord CaptureRecord(Space space, ReadOnlySpan<byte> key, PooledBuffer copy)
    {
        using var access = Enter(WorkOf(key));
        var length = copy.Length;
        var captured = state.CaptureRecord(space, key, copy);
        _work += ((key.Length % BytesPerWork) + copy.Length - length) / BytesPerWork;
        if (!IsAttempt)
            return captured;
        // To undo the attempt, the shard's thread would have to read and write this version.
        if (captured.Address != 0)
            _work += state.GetValueLength(space, key) / BytesPerWork;
        Expect(_work);
        if (captured.Address == 0 || !_avoidsDisk || !state.MustReadDisk(space, key, out var record))
            return captured;
        if (TryReadInAttempt(record, copy, out var header))
            return new CapturedRecord(true, header, 0);
        Interrupt();
        return captured;
    }

    public void RestoreRecord(Space space, ReadOnlySpan<byte> key, in CapturedRecord captured, ReadOnlySpan<byte> copied)
    {
        if (_slices is not null && captured.Address != 0)
        {
            using var value = new PooledBuffer();
            var header = ReadDisk(captured.Address, value);
            RestoreRecord(space, key, new CapturedRecord(true, header, 0), value.Span);
            return;
        }

        using var access = EnterUninterrupted(WriteWork, key.Length + copied.Length);
        state.RestoreRecord(space, key, captured, copied);
    }

    public long Count(Space space)
    {
        using var access = EnterUninterrupted(0);
        return state.Count(space);
    }

    public long CountOfKind(Space space, ValueKind kind)
    {
        using var access = EnterUninterrupted(0);
        return state.CountOfKind(space, kind);
    }

    public long IndexBytesOf(Space space)
    {
        using var access = EnterUninterrupted(0);
        return state.IndexBytesOf(space);
    }

    public long LegacyIndexBytesOf(Space space)
    {
        using var access = EnterUninterrupted(0);
        return state.LegacyIndexBytesOf(space);
    }

    public long DataBytes(Space space)
    {
        using var access = EnterUninterrupted(0);
        return state.DataBytes(space);
    }

    public bool TryGetNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key)
    {
        using var access = Enter(WorkOf(from));
        return state.TryGetNextKey(space, from, exclusive, key);
    }

    public bool TryListNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key, out ListedKey listed)
    {
        using var access = Enter(WorkOf(from));
        return state.TryListNextKey(space, from, exclusive, key, out listed);
    }

    public bool TryGetKeyAt(Space space, long position, PooledBuffer key)
    {
        using var access = Enter(1);
        var isFound = state.TryGetKeyAt(space, position, key);
        _work += key.Length / BytesPerWork;
        return isFound;
    }

    public long CountBelow(Space space, ReadOnlySpan<byte> key)
    {
        using var access = Enter(WorkOf(key));
        return state.CountBelow(space, key);
    }

    public long CountElements(Space space)
    {
        using var access = Enter(0);
        return state.CountElements(space);
    }

    public long CountElementsBelow(Space space, ReadOnlySpan<byte> key)
    {
        using var access = Enter(WorkOf(key));
        return state.CountElementsBelow(space, key);
    }

    public bool TryGetElementAt(Space space, long position, PooledBuffer key, out ElementPlace place)
    {
        using var access = Enter(1);
        var isFound = state.TryGetElementAt(space, position, key, out place);
        _work += key.Length / BytesPerWork;
        return isFound;
    }

    public bool TryListPreviousKey(Space space, ReadOnlySpan<byte> before, PooledBuffer key, out ListedKey listed)
    {
        using var access = Enter(WorkOf(before));
        return state.TryListPreviousKey(space, before, key, out listed);
    }

    public bool TryMoveToNextExpiry(long time, ExpiryCursor cursor, bool inSpace = false)
    {
        using var access = Enter(WorkOf(cursor.Key.Span));
        return state.TryMoveToNextExpiry(time, cursor, inSpace);
    }

    // The following members are called between commands only.
    public void QueuePrefetch(Space space, ReadOnlySpan<byte> key, int valueLength) => state.QueuePrefetch(space, key, valueLength);

    public void PrefetchQueued() => state.PrefetchQueued();

    public bool IsCold => state.IsCold;

    public void RequestFromDisk(Space space, ReadOnlySpan<byte> key) => state.RequestFromDisk(space, key);

    public void CompleteEntry(AppliedPosition position) => state.CompleteEntry(position);

    public IOpenCommand? OpenCommand() => state.OpenCommand();

    public ulong ComputeHash() => state.ComputeHash();

    public IFrozenState Freeze() => state.Freeze();

    public ISnapshotReader OpenSnapshot(int level = int.MaxValue) => state.OpenSnapshot(level);

    public ISnapshotWriter BeginInstall() => state.BeginInstall();

    private static int WorkOf(ReadOnlySpan<byte> key) => 1 + (key.Length / BytesPerWork);

    private bool TryRead(Space space, ReadOnlySpan<byte> key, PooledBuffer? value, out RecordHeader header)
    {
        DiskRecord record;
        using (Enter(WorkOf(key)))
        {
            if (state.TryPeek(space, key, out var view))
            {
                header = view.Header;
                value?.Write(view.Value);
                return view.Exists;
            }

            if (!_avoidsDisk || !state.MustReadDisk(space, key, out record))
                return value is null ? state.TryGetHeader(space, key, out header) : state.Read(space, key, value, out header);
            DiskValueBytes = value is null ? 0 : record.ValueLength;
        }

        header = default;
        if (record.Address != 0 && !TryReadInAttempt(record, value, out header))
            header = ReadDisk(record.Address, value);
        return record.Address != 0;
    }

    /// <summary>An attempt continues with a record from the page cache or a fast disk, because a change of threads costs more.</summary>
    private bool TryReadInAttempt(in DiskRecord record, PooledBuffer? value, out RecordHeader header)
    {
        header = default;
        Expect(_work + (value is null ? 0 : record.ValueLength / BytesPerWork));
        while (IsAttempt && !TryReadCached(record.Address, value, out header))
        {
            if (!TryPauseForDisk())
                return false;
        }

        return IsAttempt;
    }

    private RecordHeader ReadDisk(long address, PooledBuffer? value)
    {
        Interrupt();
        using var records = PinRecords();
        _work += DiskWork;
        return _slices?.ReadDisk(records, address, value) ?? records.Read(address, value);
    }

    private Action AsAccess(Action restore, int work = WriteWork) => () =>
    {
        using var access = EnterUninterrupted(work);
        restore();
    };

    /// <summary>A command without an undo log changes a single record. After that change, it runs to its end.</summary>
    private void Interrupt()
    {
        if (IsAttempt && canUndo())
            throw new CommandInterruptedException();
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Access Enter(int work, int writtenBytes = 0)
    {
        Expect(_work);
        return EnterUninterrupted(work, writtenBytes);
    }

    /// <summary>Begins an access that takes no time worth counting, or that belongs to a rollback.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Access EnterUninterrupted(int work, int writtenBytes = 0)
    {
        work += writtenBytes / BytesPerWork;
        _work += work;
        if (_slices is not null && _slices.BeginAccess(_work > _maxWork, writtenBytes))
            _work = work;
        return new Access(_slices);
    }

    private readonly ref struct Access(ISlices? slices)
    {
        public void Dispose() => slices?.EndAccess();
    }
}
