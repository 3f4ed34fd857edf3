using System.Diagnostics.Metrics;
using System.Runtime.InteropServices;
using RaftKv.Engine.Callbacks;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal.Write;

namespace RaftKv.Engine.Wal.Log;

/// <summary>
/// Writes the batches of all shards to the log, with as few syncs as possible. <see cref="Post"/> is thread-safe. After
/// <see cref="Start"/>, the shards' threads do the work: one that finds the log idle writes the batches of all
/// (<see cref="StartWrites"/>). It never waits for the disk: the log has a thread of its own for writes that the system
/// cannot do asynchronously, and for new segments. Without <see cref="Start"/> there are no threads: a simulation calls
/// <see cref="RunOnce"/>.
/// </summary>
/// <remarks>
/// Invariant: a target gets its completions in the order in which it posted the batches (WalWriterTests).
/// Invariant: after a full disk refused a batch, later batches of the same target are refused until the target posts one with
/// <see cref="WalBatch.IsRetryAfterRefusal"/>. A log has no gaps (WalWriterTests).
/// Invariant: after the log has failed, every batch fails (WalWriterTests).
/// Invariant: one thread at a time uses the log, until its write has ended (WalWriterTests).
/// Invariant: a posted batch is written even if its thread found the log in use and sleeps (WalWriterTests).
/// Invariant: <see cref="StartWrites"/> waits neither for the disk nor for another shard (WalWriterTests).
/// Invariant: a shard that stands still does not hold up the batches of the others (WalWriterTests).
/// Invariant: segments are prepared and compacted also while the log's thread writes all frames (WalWriterTests).
/// Invariant: while a batch is refused and not posted again, the writer does not ask to be called (WalWriterTests).
/// </remarks>
public sealed class WalWriter : IDisposable
{
    /// <summary>An idle log writes its empty frame after this time. Long compared with the pauses between batches under load.</summary>
    private static readonly TimeSpan SealAfter = TimeSpan.FromMilliseconds(20);

    /// <summary>Pause between two steps of zeroing, so that writes of the log get the disk.</summary>
    private static readonly TimeSpan PreparePause = TimeSpan.FromMilliseconds(2);

    /// <summary>
    /// Interval at which the log's thread looks for free space, and for segments that readers have released. It is
    /// woken for other work.
    /// </summary>
    private static readonly TimeSpan PrepareIdle = TimeSpan.FromSeconds(1);

    /// <summary>
    /// While batches wait, each shard looks at the log at this interval in nanoseconds: the thread that writes may stand still.
    /// </summary>
    private const long LookInterval = 5_000_000;

    /// <summary>Nanoseconds after which <see cref="Shrink"/> begins no further step.</summary>
    private const long ShrinkTime = 1_000_000_000;

    private const int MaxShrinkSteps = 64;

    private const int Nobody = -1;

    private readonly WriteAheadLog _log;
    private readonly AutoResetEvent _wake = new(false);
    private readonly List<WalBatch> _pending = [];
    private readonly HashSet<IWalCompletion> _refusedTargets = new(ReferenceEqualityComparer.Instance);
    private readonly Action<IOException?> _onWritten;
    private readonly Action<Exception> _failSegments, _failPending;
    private readonly UpkeepCompletion _upkeepCompletion;

    /// <summary>The batch posted last. Each batch links to the one before it.</summary>
    private WalBatch? _posted;
    private volatile bool _stopping;
    private bool _isDisposed;
    private volatile Exception? _failure;
    private DiskFullException? _diskFull;
    private Thread? _thread;
    private DurableWrites?[] _writes = [];

    // Shard whose thread uses the log, or has left it to the log's thread.
    private int _user = Nobody;
    private volatile bool _isLeftToThread;

    // Thread that must call StartWrites again without a batch, and when.
    private int _upkeepThread;
    private long _upkeepAt = long.MaxValue;

    // Number of pending batches that are being written.
    private int _inFlightCount;

    // Time at which the last write began, and true if its duration is measured.
    private long _beganAt;
    private bool _isMeasured;

    // Time of the last completed write.
    private long _writtenAt;

    /// <summary>Creates a writer. The caller disposes the log.</summary>
    public WalWriter(WriteAheadLog log)
    {
        ArgumentNullException.ThrowIfNull(log);
        _log = log;
        (_onWritten, _failSegments, _failPending) = (OnWritten, log.FailSegments, FailPending);
        _upkeepCompletion = new UpkeepCompletion(log);
    }

    /// <summary>Measures the seconds in which the disk writes and syncs a frame; null if they are not measured.</summary>
    public Histogram<double>? SyncDuration { get; init; }

    /// <summary>The error that ended the log, or null. Set before the batches are completed.</summary>
    public Exception? Failure => _failure;

    /// <summary>Grows with each part of a frame or segment that was synced. While it grows, the disk responds. Any thread.</summary>
    public long Progress
    {
        get
        {
            var progress = _log.SyncedParts;
            foreach (var writes in _writes)
                progress += writes?.CompletedParts ?? 0;
            return progress;
        }
    }

    /// <summary>True if there are batches that are not durable yet.</summary>
    public bool HasPostedBatches => _pending.Count > 0 || Volatile.Read(ref _posted) is not null;

    private bool HasWriteInFlight => _inFlightCount > 0;

    /// <summary>
    /// Nanoseconds after which the log needs its next step even if no batch is posted; <see cref="long.MaxValue"/> for
    /// never.
    /// </summary>
    private long TimeToUpkeep =>
        HasWriteInFlight || _failure is not null || _refusedTargets.Count > 0 || !_log.NeedsSeal ? long.MaxValue
        : Math.Max(0, (SealAfter.Ticks * TimeSpan.NanosecondsPerTick) - (_log.Now - _writtenAt));

    /// <summary>
    /// Starts the log's thread. From now on the caller's threads drive the log: each calls
    /// <see cref="StartWrites"/> after posting and after <see cref="NanosecondsToUpkeep"/>. When they have ended, the
    /// caller calls <see cref="Finish"/>.
    /// </summary>
    /// <param name="writes">
    /// Asynchronous writes for each thread; null for one that has none. The log disposes them.
    /// </param>
    public void Start(params DurableWrites?[] writes)
    {
        Invariant.That(_thread is null, "the writer was started already");
        _writes = writes;
        _log.OnBackgroundWork = () => _wake.Set();
        Action<WalWriter> run = static writer => writer.RunThread();
        _thread = new Thread(FullHeap.ThreadOf(() => FullHeap.Guard(run, this))) { IsBackground = true, Name = "raftkv-log" };
        _thread.Start();
    }

    /// <summary>True if <see cref="Finish"/> leaves the files of a quiet log, because the next start reads every segment.</summary>
    public bool ShrinksAtFinish { get; set; }

    /// <summary>True while a write that this thread has started is under way.</summary>
    public bool IsWriting(int thread = 0) => WritesOf(thread) is { IsBusy: true };

    /// <summary>
    /// Nanoseconds after which this thread must call <see cref="StartWrites"/> even if it posts no batch;
    /// <see cref="long.MaxValue"/> for never.
    /// </summary>
    public long NanosecondsToUpkeep(int thread = 0)
    {
        // Only the end of its own write wakes a shard for certain. The call of the log's thread can come before the shard sleeps.
        if (_thread is not null && HasPostedBatches && !IsWriting(thread))
            return LookInterval;
        return Volatile.Read(ref _upkeepThread) == thread && Volatile.Read(ref _upkeepAt) is var at and not long.MaxValue
            ? Math.Max(0, at - _log.Now) : long.MaxValue;
    }

    /// <summary>
    /// Starts to write the posted batches, or a due step of upkeep, unless the log is in use. Then the batches follow:
    /// the thread that uses the log calls this method again after its write. What would wait for the disk is left to the
    /// log's thread. The batches are completed on any of these threads.
    /// </summary>
    /// <param name="thread">Number of the calling thread.</param>
    public void StartWrites(int thread = 0)
    {
        do
        {
            var user = Interlocked.CompareExchange(ref _user, thread, Nobody);
            if (user == Nobody ? !TryWritePosted(thread) : !TryEndWriteOf(user, thread))
                return;
        }
        // Another thread may have posted a batch and found the log in use.
        while (HasPostedBatches);
    }

    /// <summary>Writes the remaining batches and the empty frame. To be called when no thread drives the log any more.</summary>
    public void Finish()
    {
        StopThread();
        // A failed shard has left a write, or a step after which the log's index may differ from its files.
        if (HasWriteInFlight || _user != Nobody)
            return;
        while (HasPostedBatches && _failure is null)
            RunOnce();
        if (ShrinksAtFinish && _failure is null)
            Shrink();
        _ = Compact() || Seal();
        if (_failure is null)
            _log.SaveGroups();
    }

    /// <summary>Queues a batch. The log owns the batch until it calls <paramref name="target"/>. Any thread; never blocks.</summary>
    public void Post(WalBatch batch, IWalCompletion target)
    {
        ArgumentNullException.ThrowIfNull(batch);
        Invariant.That(batch.Target is null, "a batch was posted twice");
        batch.Target = target;
        WalBatch? head;
        do
        {
            head = _posted;
            batch.Next = head;
        }
        while (Interlocked.CompareExchange(ref _posted, batch, head) != head);
    }

    /// <summary>
    /// Writes the posted batches as one frame and completes them. Without batches, runs one step of upkeep:
    /// compaction, the empty frame, or preparing a segment.
    /// False if there was nothing to do. For a caller without threads.
    /// </summary>
    public bool RunOnce()
    {
        CollectPosted();
        return RunCollected();
    }

    /// <summary>Like <see cref="RunOnce"/>, without the batches that were posted after <see cref="CollectPosted"/>.</summary>
    internal bool RunCollected()
    {
        if (_pending.Count == 0)
            return Compact() || Seal() || (_failure is null && _log.RunBackgroundStep());
        WritePending();
        // A busy log is compacted too, one step between two frames.
        Compact();
        return true;
    }

    /// <summary>Closes the writer. Batches that are not written yet are never completed.</summary>
    public void Dispose()
    {
        if (_isDisposed)
            return;
        _isDisposed = true;
        StopThread();
        foreach (var writes in _writes)
            writes?.Dispose();
        _wake.Dispose();
    }

    private DurableWrites? WritesOf(int thread) => thread < _writes.Length ? _writes[thread] : null;

    /// <summary>
    /// Writes the posted batches or a due step of upkeep, and releases the log. False if a write is under way, or if the log's thread
    /// continues.
    /// </summary>
    private bool TryWritePosted(int thread)
    {
        Volatile.Write(ref _upkeepAt, long.MaxValue);
        for (var isFirst = true; (isFirst && TryAddUpkeep()) || HasPostedBatches; isFirst = false)
        {
            CollectPosted();
            if (TryBegin(WritesOf(thread)))
                return false;
            if (_thread is not null)
            {
                LeaveToThread();
                return false;
            }

            RunOnce();
        }

        Release(thread);
        return true;
    }

    /// <summary>
    /// Ends the write of another shard whose thread stands still, if the disk has answered. False if the log is still in use.
    /// </summary>
    private bool TryEndWriteOf(int user, int thread)
    {
        if (user == thread || _log.Now - Volatile.Read(ref _beganAt) < LookInterval || WritesOf(user) is not { IsBusy: true } writes)
            return false;
        writes.Poll();
        return Volatile.Read(ref _user) == Nobody;
    }

    private void LeaveToThread()
    {
        _isLeftToThread = true;
        _wake.Set();
    }

    /// <summary>Lets other threads use the log.</summary>
    private void Release(int thread)
    {
        var time = TimeToUpkeep;
        Volatile.Write(ref _upkeepThread, thread);
        Volatile.Write(ref _upkeepAt, time == long.MaxValue ? long.MaxValue : _log.Now + time);
        // A full fence, before the caller looks for posted batches.
        Interlocked.Exchange(ref _user, Nobody);
    }

    /// <summary>Does what waits for the disk: writes that a shard has left to this thread, and the log's background work.</summary>
    private void RunThread()
    {
        while (!_stopping || _isLeftToThread)
        {
            if (_isLeftToThread)
                WriteForShard(_user);
            // Also between two writes: under load, a batch is always waiting.
            var pause = TryBackgroundStep() ? PreparePause : PrepareIdle;
            if (!_isLeftToThread && !_stopping)
                _wake.WaitOne(pause);
        }
    }

    private bool TryBackgroundStep()
    {
        try
        {
            return _log.RunBackgroundStep();
        }
#pragma warning disable CA1031 // A defect ends the node, not the process, which may belong to an application.
        catch (Exception e)
#pragma warning restore CA1031
        {
            FullHeap.Handle(_failSegments, e);
            return false;
        }
    }

    private void WriteForShard(int shard)
    {
        _isLeftToThread = false;
        var writes = WritesOf(shard);
        try
        {
            if (HasWriteInFlight)
            {
                OnWritten(writes!.WriteRest());
            }
            else
            {
                RunOnce();
                Release(shard);
            }
        }
#pragma warning disable CA1031 // A defect ends the node, not the process, which may belong to an application.
        catch (Exception e)
#pragma warning restore CA1031
        {
            FullHeap.Handle(_failPending, e);
            Release(shard);
        }

        if (!HasPostedBatches)
            return;
        // The next frame may need no waiting.
        if (writes is { IsRefused: false })
            writes.Wake();
        else
            StartWrites(shard);
    }

    private void FailPending(Exception failure)
    {
        (_failure, _inFlightCount) = (failure, 0);
        // The exception can have come within the completion of a batch, whose shard would wait for ever.
        FullHeap.TryReport(failure);
        _pending.RemoveAll(static batch => batch.Target is null);
        CompleteBatches(_pending.Count, failure);
    }

    private void Shrink()
    {
        _log.IsClosing = true;
        var end = _log.Now + ShrinkTime;
        try
        {
            // This step chooses the size of a quiet log's segments.
            TryRunStep(static log => log.RunBackgroundStep());
            for (var steps = 0; steps < MaxShrinkSteps && _log.Now < end && RunCollected();)
                steps++;
        }
        catch (OutOfMemoryException e)
        {
            // The log's index may differ from its files now.
            _failure = e;
        }
    }

    private void StopThread()
    {
        _stopping = true;
        _wake.Set();
        _thread?.Join();
        _thread = null;
        _log.OnBackgroundWork = null;
    }

    /// <summary>Appends the posted batches to the pending ones, in the order of posting.</summary>
    internal void CollectPosted()
    {
        if (Volatile.Read(ref _posted) is null)
            return;
        var chain = Interlocked.Exchange(ref _posted, null);
        var from = _pending.Count;
        for (; chain is not null; chain = chain.Next)
            _pending.Add(chain);
        CollectionsMarshal.AsSpan(_pending)[from..].Reverse();
    }

    /// <summary>
    /// Starts an asynchronous write. False if the disk must be waited for, and after an error or a refusal:
    /// <see cref="WritePending"/> handles these cases.
    /// </summary>
    private bool TryBegin(DurableWrites? writes)
    {
        if (writes is null or { IsRefused: true } || _failure is not null || _refusedTargets.Count > 0)
            return false;
        BeginMeasurement();
        try
        {
            if (_log.TryBeginWrite(CollectionsMarshal.AsSpan(_pending), writes, _onWritten, out _inFlightCount))
                return true;
        }
        catch (IOException)
        {
            // The synchronous attempt that follows reports the error.
        }

        _inFlightCount = 0;
        return false;
    }

    private void OnWritten(IOException? failure)
    {
        if (failure is null && WritesOf(_user)!.HasRest)
        {
            LeaveToThread();
            return;
        }

        var count = _inFlightCount;
        _inFlightCount = 0;
        try
        {
            _log.EndWrite(CollectionsMarshal.AsSpan(_pending)[..count], failure);
        }
        catch (IOException e)
        {
            _failure = e;
            count = _pending.Count;
        }

        CompleteBatches(count, _failure);
        Release(_user);
    }

    /// <summary>
    /// Inserts a due step of upkeep before all pending batches, because copies are valid only in the very next frame.
    /// </summary>
    private bool TryAddUpkeep()
    {
        var isIdle = !HasPostedBatches && TimeToUpkeep == 0;
        if (_failure is not null || _refusedTargets.Count > 0 || !(isIdle || _log.NeedsCompaction))
            return false;
        try
        {
            if (_log.GetUpkeepBatch(isIdle) is not { } step)
                return false;
            step.Target = _upkeepCompletion;
            _pending.Insert(0, step);
            return true;
        }
        catch (IOException e)
        {
            _failure = e;
            return false;
        }
    }

    private void WritePending()
    {
        var count = CountWritable();
        if (count == 0)
        {
            CompleteBatches(1, _diskFull);
            return;
        }

        try
        {
            if (_failure is { } failure)
                throw new WalFailedException(failure.Message, failure);
            BeginMeasurement();
            CompleteBatches(_log.Write(CollectionsMarshal.AsSpan(_pending)[..count]), null);
        }
        catch (DiskFullException e)
        {
            // Only the first batch was tried. Later batches of other targets may fit, or may use the reserve.
            _diskFull = e;
            if (_pending[0].Target != _upkeepCompletion)
                _refusedTargets.Add(_pending[0].Target!);
            CompleteBatches(1, e);
        }
        catch (IOException e)
        {
            _failure = e;
            CompleteBatches(_pending.Count, e);
        }
    }

    /// <summary>Counts the first pending batches that are not blocked by an earlier refusal.</summary>
    private int CountWritable()
    {
        if (_refusedTargets.Count == 0)
            return _pending.Count;
        for (var i = 0; i < _pending.Count; i++)
        {
            if (!_refusedTargets.Contains(_pending[i].Target!))
                continue;
            if (i > 0 || !_pending[i].IsRetryAfterRefusal)
                return i;
            _refusedTargets.Remove(_pending[i].Target!);
        }

        return _pending.Count;
    }

    private void BeginMeasurement()
    {
        _isMeasured = SyncDuration is { Enabled: true };
        Volatile.Write(ref _beganAt, _log.Now);
    }

    private void CompleteBatches(int count, Exception? failure)
    {
        _writtenAt = _log.Now;
        if (failure is null && _isMeasured)
            ListenerQueue.Record(SyncDuration!, (_writtenAt - _beganAt) / 1e9);
        _isMeasured = false;
        for (var i = 0; i < count; i++)
        {
            var batch = _pending[i];
            var target = batch.Target!;
            batch.Target = null;
            batch.Next = null;
            if (failure is null)
                target.OnDurable(batch);
            else
                target.OnFailed(batch, failure);
        }

        _pending.RemoveRange(0, count);
    }

    // The log's thread reads the records between two frames, not before one.
    private bool Compact() =>
        _failure is null && _log.NeedsCompaction && (_thread is null || _log.IsCompactionReady) && TryRunStep(static log => log.Compact());

    private bool Seal() => _failure is null && TryRunStep(static log => log.Seal());

    /// <summary>
    /// Runs a step of upkeep. A full disk postpones it. Any other error fails the log, and the next batch reports it.
    /// </summary>
    private bool TryRunStep(Func<WriteAheadLog, bool> step)
    {
        try
        {
            return step(_log);
        }
        catch (DiskFullException)
        {
            return false;
        }
        catch (IOException e)
        {
            _failure = e;
            return false;
        }
    }

    /// <summary>Completes the writer's own batches. If a full disk refuses one, it is collected again later.</summary>
    private sealed class UpkeepCompletion(WriteAheadLog log) : IWalCompletion
    {
        public void OnDurable(WalBatch batch) => log.OnUpkeepWritten(batch);

        public void OnFailed(WalBatch batch, Exception exception)
        {
        }
    }
}
