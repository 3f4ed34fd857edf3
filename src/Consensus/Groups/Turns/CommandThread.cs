using System.Diagnostics;
using System.Globalization;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>
/// Runs one long command at a time, as a coroutine of the shard's thread. A command that sorts, runs an application's code or reads the disk
/// needs no store: the shard then stops waiting, and the command continues beside it until its next access.
/// </summary>
/// <remarks>
/// Invariant: the command uses the store only while the shard's thread waits in <see cref="RunSlice"/> (CommandThreadTests).
/// Invariant: without real time the two threads alternate strictly, and only counted work ends a slice (simulation).
/// </remarks>
/// <param name="isRealTime">False in a simulation.</param>
/// <param name="wake">Makes the shard run a turn. From any thread.</param>
internal sealed class CommandThread(bool isRealTime, Action wake) : ISlices
{
    public const string Name = "raftkv-command";

    /// <summary>Nanoseconds after which a slice ends even if its work is not done.</summary>
    public const long SliceTime = 300_000;

    /// <summary>Written bytes after which no further slice is joined, so that the shard checks the store's room again.</summary>
    public const int MaxJoinedBytes = 512 << 10;

    /// <summary>
    /// Maximum number of slices that run as one. Without a free processor, each change of threads takes milliseconds. It delays the other
    /// groups anyway, and with thousands of changes a command would take a hundred times as long.
    /// </summary>
    private const int MaxJoined = 32;

    /// <summary>Bytes that a record takes in the store beside its key and value, at most.</summary>
    private const int RecordBytes = 64;

    private const int AccessesBetweenLooks = 16;

    /// <summary>Milliseconds for which the shard waits for a command that makes no access. The runtime has no shorter timeout.</summary>
    private const int Patience = 1;

    /// <summary>Milliseconds without a command after which the thread ends.</summary>
    private const int IdleTime = 1_000;

    // Guards the phase. The command holds it during each access.
    private readonly object _gate = new();
    private volatile Phase _phase = Phase.Ended;
    private volatile bool _isCancelled;
    private Thread? _thread;
    private Action? _command;
    private Action<string>? _listener;
    private long _sliceBegan;
    private int _accessesToLook;
    private bool _isDiskSlow;

    // Odd during a read from disk, and different for each one.
    private volatile int _diskSteps;

    // Used by the shard's thread only.
    private int _seenDiskSteps;
    private long _diskWait;

    // Moving average of the nanoseconds that a slice loses by changing threads.
    private long _switchTime;
    private long _wokenAt;
    private long _sliceEnded;
    private int _slicesLeft;
    private long _joinedBytes;

    private enum Phase
    {
        /// <summary>The command waits for a slice.</summary>
        Ready,

        /// <summary>The shard waits, and the command has not woken yet.</summary>
        Granted,

        /// <summary>The shard waits, but may stop waiting between two accesses.</summary>
        InSlice,

        /// <summary>The shard waits for the end of the command.</summary>
        InLastSlice,

        /// <summary>Both threads run. The store belongs to the shard.</summary>
        Away,

        Ended,
    }

    /// <summary>True if the command waits for a slice.</summary>
    public bool IsReady => _phase == Phase.Ready;

    public bool HasEnded => _phase == Phase.Ended;

    /// <summary>Bytes that the next slice writes with its first access.</summary>
    public int NextWrittenBytes { get; private set; }

    /// <summary>The exception with which the command has ended; null if it has returned.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>Sets the next command. It starts with its first slice.</summary>
    public void Begin(Action command)
    {
        _command = Ambient.Flow(command);
        _listener = Sometimes.Listener;
        _isCancelled = false;
        NextWrittenBytes = 0;
        Failure = null;
        _phase = Phase.Ready;
    }

    /// <summary>Lends the store to the command if it is ready, and returns when the shard has the store back.</summary>
    /// <param name="canJoin">True if the store has room for <see cref="MaxJoinedBytes"/> beside the slice.</param>
    /// <param name="isShared">True beside another active tenant. Joined slices then take no longer than the change of threads.</param>
    public void RunSlice(bool canJoin = false, bool isShared = false)
    {
        lock (_gate)
        {
            if (!IsReady)
                return;
            _thread ??= StartThread();
            var grantedAt = Stopwatch.GetTimestamp();
            var slices = isRealTime && canJoin ? (int)Math.Clamp((isShared ? 1 : 4) * _switchTime / SliceTime, 1, MaxJoined) : 1;
            var patience = isRealTime ? Patience + (int)(slices * SliceTime / 1_000_000) : Timeout.Infinite;
            _slicesLeft = slices;
            _joinedBytes = 0;
            _phase = Phase.Granted;
            Monitor.Pulse(_gate);
            while (_phase is Phase.Granted or Phase.InSlice or Phase.InLastSlice)
            {
                Monitor.Wait(_gate, patience);
                if (isRealTime && _phase == Phase.InSlice && IsOver(_sliceBegan))
                    _phase = Phase.Away;
            }

            if (_phase != Phase.Ready)
                return;
            var lost = Stopwatch.GetElapsedTime(grantedAt, _wokenAt) + Stopwatch.GetElapsedTime(_sliceEnded);
            _switchTime += (Math.Min((long)lost.TotalNanoseconds, MaxJoined * SliceTime) - _switchTime) / 16;
        }
    }

    /// <summary>Returns the nanoseconds for which the command has been waiting for one read from disk.</summary>
    /// <param name="passed">Nanoseconds since the last call.</param>
    public long MeasureDiskWait(long passed)
    {
        var steps = _diskSteps;
        _diskWait = steps == _seenDiskSteps && int.IsOddInteger(steps) ? _diskWait + passed : 0;
        _seenDiskSteps = steps;
        return _diskWait;
    }

    /// <summary>Makes the command throw in its next slice, before any further access.</summary>
    public void Cancel() => _isCancelled = true;

    /// <summary>Cancels the command and waits for its end.</summary>
    public void Stop()
    {
        Cancel();
        lock (_gate)
        {
            while (!HasEnded)
            {
                if (IsReady)
                    RunSlice();
                else
                    Monitor.Wait(_gate);
            }
        }
    }

    public bool BeginAccess(bool isUsedUp, int writtenBytes)
    {
        Monitor.Enter(_gate);
        _joinedBytes += writtenBytes == 0 ? 0 : writtenBytes + RecordBytes;
        var isOver = isUsedUp || _phase == Phase.Away || IsLate();
        if (isOver && _phase == Phase.InSlice && _joinedBytes <= MaxJoinedBytes && --_slicesLeft > 0)
        {
            _sliceBegan = Stopwatch.GetTimestamp();
        }
        else if (isOver)
        {
            NextWrittenBytes = writtenBytes;
            EndSlice(Phase.Ready);
            while (_phase != Phase.Granted)
                Monitor.Wait(_gate);
            BeginSlice();
        }

        if (!_isCancelled)
            return isOver;
        Monitor.Exit(_gate);
        throw new CommandInterruptedException();
    }

    public void EndAccess() => Monitor.Exit(_gate);

    public void BeginLastSlice()
    {
        BeginAccess(isUsedUp: false, 0);
        _phase = Phase.InLastSlice;
        EndAccess();
    }

    /// <summary>Turns the last slice of an entry into the first slice of the next one. Called by the command's thread.</summary>
    public void BeginNextEntry()
    {
        lock (_gate)
        {
            _phase = Phase.InSlice;
            _sliceBegan = Stopwatch.GetTimestamp();
        }
    }

    public RecordHeader ReadDisk(IPinnedRecords records, long address, PooledBuffer? value)
    {
        // A read from the page cache takes less time than a change of threads.
        if (_isDiskSlow)
        {
            lock (_gate)
                EndSlice(Phase.Away);
        }

        var began = Stopwatch.GetTimestamp();
        _diskSteps++;
        try
        {
            return records.Read(address, value);
        }
        finally
        {
            _diskSteps++;
            _isDiskSlow = isRealTime && IsOver(began);
            _accessesToLook = 0;
        }
    }

    private static bool IsOver(long began) => Stopwatch.GetElapsedTime(began).TotalNanoseconds >= SliceTime;

    private bool IsLate()
    {
        if (!isRealTime || --_accessesToLook > 0)
            return false;
        _accessesToLook = AccessesBetweenLooks;
        return IsOver(_sliceBegan);
    }

    private void BeginSlice()
    {
        _phase = Phase.InSlice;
        _sliceBegan = Stopwatch.GetTimestamp();
        _wokenAt = _sliceBegan;
    }

    private void EndSlice(Phase next)
    {
        var wasAway = _phase == Phase.Away;
        _phase = next;
        _sliceEnded = Stopwatch.GetTimestamp();
        Monitor.Pulse(_gate);
        if (wasAway)
            wake();
    }

    private Thread StartThread()
    {
        var thread = new Thread(FullHeap.ThreadOf(Run)) { Name = Name, IsBackground = true };
        thread.UnsafeStart();
        return thread;
    }

    private void Run()
    {
        while (TryAwaitCommand())
        {
            try
            {
                // Custom commands must format numbers and texts in the same way on every node. Setting a culture can fail in a full heap.
                CultureInfo.CurrentCulture = CultureInfo.InvariantCulture;
                CultureInfo.CurrentUICulture = CultureInfo.InvariantCulture;
                using var listening = _listener is null ? null : Sometimes.Listen(_listener);
                _command!();
            }
#pragma warning disable CA1031 // the shard's thread receives it
            catch (Exception e)
#pragma warning restore CA1031
            {
                Failure = e;
            }

            _command = null;
            lock (_gate)
                EndSlice(Phase.Ended);
        }
    }

    private bool TryAwaitCommand()
    {
        lock (_gate)
        {
            if (_phase != Phase.Granted)
                Monitor.Wait(_gate, IdleTime);
            if (_phase != Phase.Granted)
            {
                _thread = null;
                return false;
            }

            BeginSlice();
            return true;
        }
    }
}
