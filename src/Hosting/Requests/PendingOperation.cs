using System.Buffers;
using System.Diagnostics;
using System.Runtime.CompilerServices;
using System.Threading.Tasks.Sources;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Requests;

/// <summary>
/// A pooled operation whose result a caller awaits. Rent it, set its command, and run it. The caller's read of the result
/// returns it to the pool. Continuations run on the thread pool or on a <see cref="BlockedCaller"/>, never on a shard's thread.
/// </summary>
/// <remarks>
/// Invariant: the operation returns to the pool after both the caller and the shard have finished with it. A caller that
/// stops waiting therefore does not disturb the shard: <c>TenantTests</c>.
/// Invariant: a caller can read the result once. A second await, or a read before the end, throws an exception and
/// changes nothing: <c>TenantMisuseTests</c>. The pooled async methods of the runtime would reuse the memory twice, and
/// mix up the operations of other callers.
/// </remarks>
internal sealed class PendingOperation<T> : Operation, IValueTaskSource<T>, IPoolWork, IQuotaUse, IOpenCall
{
    private const int MaxPooled = 4_096;
    private const int MaxKeptBytes = 8 * 1024;
    private const int Waiting = 0;
    private const int Answered = 1;
    private const int Abandoned = 2;
    private const int Lost = 3;

    /// <summary>
    /// Flag beside the token in <see cref="_unread"/> and <see cref="_unawaited"/>, so that token 0 differs from no
    /// token.
    /// </summary>
    private const int Unread = 1 << 16;

    private static readonly ObjectPool<PendingOperation<T>> Pool = new(MaxPooled);

    private readonly LinkedListNode<IOpenCall> _open;
    private ManualResetValueTaskSourceCore<bool> _core;
    private CancellationTokenRegistration _registration;
    private CancellationToken _cancellation;
    private Func<PendingOperation<T>, T>? _read;

    // Null for callers that continue on the thread pool.
    private ClientClock? _clock;

    // Null unless the caller's thread waits for the result.
    private BlockedCaller? _blocked;

    // Null unless the node has ended its open calls.
    private Exception? _noAnswer;

    // The exception of a task whose result is false. The core would allocate to store it.
    private Exception? _failure;
    private bool _isListed;
    private int _owners;
    private int _state;
    private int _unread;
    private int _unawaited;

    // Measurement of the call; all are default if it is not measured.
    private RequestMetrics? _metrics;
    private string? _tenant;
    private Activity? _span;
    private long _startedAt;
    private TimeSpan _duration;
    private bool _isLoad;

    private PendingOperation() => _open = new(this);

    /// <summary>The client that has rented the operation, so that a reader of the result needs no closure. Unset if no client has.</summary>
    public TenantClient Client { get; set; } = null!;

    /// <summary>Buffer of the caller that receives the value of a read; null if there is none.</summary>
    public IBufferWriter<byte>? Destination { get; set; }

    /// <summary>
    /// Returns whether the caller has room for a result of this length; null for always. Without room, a read ends as Deferred.
    /// For a write it only learns the length that the result has, or would have had without its limit.
    /// </summary>
    public Func<int, bool>? HasRoomFor { get; set; }

    /// <summary>Message for the caller if the tenant's quota of operations is used up; null if not. The operation is then not submitted.</summary>
    public string? QuotaRefusal { get; set; }

    /// <summary>Counts the bytes of the command and its result for the tenant's quota; null for none.</summary>
    public TenantLimiter? Limiter { get; set; }

    public bool IsFollowUp { get; set; }

    public QuotaAdmission? Admission { get; set; }

    /// <summary>Time after which the operation is submitted despite its <see cref="QuotaRefusal"/>; null if the refusal is final.</summary>
    public TimeSpan? QuotaWait { get; set; }

    /// <summary>Kind of a single write that was wrapped into a batch, to add conditions; null if there is none.</summary>
    public CommandKind? Wrapped { get; set; }

    /// <summary>Write whose outcome the operation requests, so that the caller can repeat the request.</summary>
    public RequestId About { get; set; }

    private CommandKind MeasuredKind => Wrapped ?? CommandEnvelope.Kind(Command.Span);

    /// <summary>Takes an operation from the pool, for <see cref="RunAsync"/> or <see cref="Return"/>.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static PendingOperation<T> Rent()
    {
        if (!Pool.TryTake(out var operation))
            operation = new PendingOperation<T>();
        operation._owners = 1;
        operation.HasDates = operation.IsForReader = false;
        operation.PreferredDateShift = 0;
        operation.Place = default;
        return operation;
    }

    /// <summary>Sends a command of the node itself, which no tenant's quota counts.</summary>
    public static ValueTask<T> SendAsync(
        IOperationExecutor executor,
        PartitionRoute route,
        OperationKind kind,
        TimeSpan timeout,
        Action<PooledBuffer> encode,
        Func<PendingOperation<T>, T> read,
        CancellationToken cancellationToken)
    {
        var operation = Rent();
        (operation.Route, operation.Kind, operation.Deadline) = (route, kind, executor.Now + TenantChecks.Nanoseconds(null, timeout));
        encode(operation.Command);
        return operation.RunAsync(executor, read, cancellationToken);
    }

    /// <summary>Begins to measure the duration of a tenant's call.</summary>
    public void BeginMeasurement(RequestMetrics metrics, string tenant) =>
        (_metrics, _tenant, _startedAt, _isLoad) = (metrics, tenant, Stopwatch.GetTimestamp(), metrics.IsCallLoad);

    /// <summary>Reports the duration of a read that this thread has served without a command, if it is measured.</summary>
    public void ReportLocalRead()
    {
        if (_metrics is null)
            return;
        EndMeasurement();
        _metrics.RecordCall(_tenant!, CommandKind.Get, _duration, null, _metrics.StartCall(CommandKind.Get, _startedAt));
    }

    /// <summary>
    /// Submits the operation. The task ends with the operation. <paramref name="read"/> converts the result on the thread
    /// that reads the task.
    /// </summary>
    /// <param name="executor">Executes the operation.</param>
    /// <param name="read">Reads the result, or throws the exception for the caller.</param>
    /// <param name="cancellationToken">If it has fired before the call, nothing is submitted. If it fires later, the task
    /// is cancelled, and a write can still take effect.</param>
    public ValueTask<T> RunAsync(IOperationExecutor executor, Func<PendingOperation<T>, T> read, CancellationToken cancellationToken)
    {
        if (cancellationToken.IsCancellationRequested)
        {
            Return();
            return ValueTask.FromCanceled<T>(cancellationToken);
        }

        if (executor.IsDisposed)
        {
            var disposed = Client?.Context.IsRemote == true ? TenantChecks.ClientDisposed() : TenantChecks.NodeDisposed();
            Return();
            return ValueTask.FromException<T>(disposed);
        }

        StartSpan();
        if (QuotaRefusal is { } refusal && QuotaWait is null)
        {
            var refused = new QuotaExceededException(refusal) { Quota = TenantQuota.Operations };
            EndMeasurement();
            ReportMeasurement(refused);
            Return();
            return ValueTask.FromException<T>(refused);
        }

        Limiter?.CountBytes(Command.Length);
        _read = read;
        _clock = executor.CallerClock as ClientClock;
        _blocked = BlockedCaller.Current;
        _state = Waiting;
        _owners = 2;
        _cancellation = cancellationToken;
        // Read this before the submission: afterwards, another caller can have the operation.
        var token = _core.Version;
        // The token belongs to this use of the pooled object, so that a late await of an earlier use does not match.
        Volatile.Write(ref _unawaited, Unread | (ushort)token);
        Volatile.Write(ref _unread, Unread | (ushort)token);
        var calls = executor.OpenCalls;
        _isListed = calls is not null;
        var failure = calls?.Add(_open);
        _registration = cancellationToken.UnsafeRegister(static operation => ((PendingOperation<T>)operation!).Abandon(), this);
        if (failure is not null)
            Refuse(failure);
        else if (QuotaWait is { } wait)
            SubmitAfter(wait);
        else if (Kind == OperationKind.Write || !TryScanHere(executor))
            executor.Submit(this);
        return new ValueTask<T>(this, token);
    }

    /// <summary>Returns an operation that was not run to the pool.</summary>
    public void Return() => Release();

    void IPoolWork.Run()
    {
        // Waits for a running callback, so that none runs during the next use of the operation.
        _registration.Dispose();
        EndMeasurement();
        var failure = Volatile.Read(ref _state) switch
        {
            Answered => null,
            Lost => _noAnswer,
            _ => new OperationCanceledException(_cancellation),
        };
        // After EndWithoutAnswer, this method can run twice. No failed allocation may prevent the end of a call that has left the list.
        if (_isListed && !OpenCalls.Remove(_open))
            return;
        if (failure is not null)
        {
            _failure = failure;
            _core.SetResult(false);
            return;
        }

        try
        {
            // The result is the application's from here on. It may await a later call first, which would wait for this memory.
            ReleaseFetched();
        }
        finally
        {
            _core.SetResult(true);
        }
    }

    void IOpenCall.EndWithoutAnswer(Refusal reason)
    {
        // This owner never releases the operation, so a late run cannot meet another caller.
        Interlocked.Increment(ref _owners);
        _noAnswer = TenantChecks.NoAnswer(reason, Kind == OperationKind.Write, About);
        Interlocked.CompareExchange(ref _state, Lost, Waiting);
        // Also after an answer, whose continuation may be the lost work.
        ContinueCaller();
    }

    T IValueTaskSource<T>.GetResult(short token)
    {
        if (StatusOf(token) == ValueTaskSourceStatus.Pending)
            throw new InvalidOperationException(
                "The operation has not ended yet: await it, once. To block until it ends, or to wait for it several times, use AsTask().");
        if (Interlocked.CompareExchange(ref _unread, 0, Unread | (ushort)token) != (Unread | (ushort)token))
            throw new InvalidOperationException("The result of the operation was taken already: await each task once.");
        try
        {
            if (!_core.GetResult(token))
                throw _failure!;
            Limiter?.CountBytes(Result.Length);
            var result = ReadResult();
            ReportMeasurement(null);
            return result;
        }
        catch (Exception e) when (_metrics is not null)
        {
            ReportMeasurement(e);
            throw;
        }
        finally
        {
            Release();
        }
    }

    ValueTaskSourceStatus IValueTaskSource<T>.GetStatus(short token) => StatusOf(token);

    /// <summary>Registers the continuation of an await.</summary>
    /// <remarks>
    /// The runtime rethrows exceptions of this method on a pool thread, which ends the process. So a second await, or one
    /// after the result was read, continues at once and gets its exception from the read of the result.
    /// </remarks>
    void IValueTaskSource<T>.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags)
    {
        var mark = Unread | (ushort)token;
        try
        {
            if (Volatile.Read(ref _unread) == mark && Interlocked.CompareExchange(ref _unawaited, 0, mark) == mark)
            {
                _core.OnCompleted(continuation, state, token, flags);
                return;
            }
        }
        catch (InvalidOperationException)
        {
            // Another thread took the result between the two checks.
        }

        Ambient.Post(continuation, state);
    }

    /// <inheritdoc/>
    internal override bool KeepsReadMemory => HasRoomFor is null;

    /// <inheritdoc/>
    protected internal override bool NeedsResultLength => HasRoomFor is not null;

    /// <inheritdoc/>
    protected internal override bool HasRoom(int resultBytes) => HasRoomFor is null || HasRoomFor(resultBytes);

    /// <inheritdoc/>
    protected internal override void OnCompleted()
    {
        if (Admission?.OnAnswer(this) is { } pause)
        {
            SubmitAfter(pause);
            return;
        }

        if (Kind == OperationKind.Write)
            HasRoomFor?.Invoke(Math.Max(NeededBytes, Result.Length));
        // The length of changes, and of a result from another node, is known only now. The caller's thread may come much later.
        if (Status == Consensus.Groups.OperationStatus.Completed && Kind != OperationKind.Write && !HasRoom(Result.Length))
        {
            Status = Consensus.Groups.OperationStatus.Deferred;
            Result.Dispose();
        }

        if (Interlocked.CompareExchange(ref _state, Answered, Waiting) == Waiting)
            ContinueCaller();
        else
            ReleaseFetched();
        Release();
    }

    private void SubmitAfter(TimeSpan pause) =>
        Client.Clock.DelayAsync(pause, _cancellation).ConfigureAwait(false).GetAwaiter().UnsafeOnCompleted(SubmitUnlessCancelled);

    private void SubmitUnlessCancelled()
    {
        if (_cancellation.IsCancellationRequested)
        {
            Abandon();
            Release();
        }
        else
        {
            Client.Executor.Submit(this);
        }
    }

    /// <summary>Completes a tenant's scan on this thread. False for other commands, and if the shard must serve it.</summary>
    private bool TryScanHere(IOperationExecutor executor)
    {
        if (Limiter is null || HasRoomFor is not null || !LocalScans.TryRun(executor, this))
            return false;
        if (LocalScans.ShouldYield(Result.Length))
        {
            OnCompleted();
            return true;
        }

        if (Interlocked.CompareExchange(ref _state, Answered, Waiting) == Waiting)
            ((IPoolWork)this).Run();
        Release();
        return true;
    }

    private T ReadResult()
    {
        if (IsTenantMissing && Client?.Creation is { IsCompletedSuccessfully: true, Result: { } failure })
            throw new UnavailableException(UnavailableCause.UnknownTenant, failure);
        try
        {
            return _read!(this);
        }
        catch (WrongValueException e)
        {
            // A result has no keys, but the command does.
            throw TenantChecks.WithKey(e, this);
        }
    }

    /// <summary>Ends the measurement when the answer arrives. The caller may read the result much later.</summary>
    private void EndMeasurement()
    {
        if (_metrics is null)
            return;
        _duration = Stopwatch.GetElapsedTime(_startedAt);
        if (_isLoad)
            _metrics.LoadObserver?.Invoke(_tenant, _duration.TotalSeconds);
    }

    private void ReportMeasurement(Exception? failure) => _metrics?.RecordCall(_tenant!, MeasuredKind, _duration, failure, _span);

    private void StartSpan()
    {
        _span = _metrics?.StartCall(MeasuredKind, _startedAt);
        if (_span is { Recorded: true })
            Trace = _span.Context;
    }

    private void Abandon()
    {
        if (Interlocked.CompareExchange(ref _state, Abandoned, Waiting) == Waiting)
            ContinueCaller();
    }

    private void ContinueCaller()
    {
        if (_clock is not null)
            _clock.Continue(this);
        else if (_blocked is not null)
            _blocked.Continue(this);
        else
            NextCaller.Continue(this);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Release()
    {
        if (Interlocked.Decrement(ref _owners) > 0)
            return;
        Trim(Command);
        Trim(Result);
        (Destination, HasRoomFor) = (null, null);
        About = default;
        (QuotaRefusal, QuotaWait, Admission) = (null, null, null);
        Limiter = null;
        IsFollowUp = false;
        Wrapped = null;
        (_metrics, _tenant, _span, Trace) = (null, null, null, default);
        // They refer to their tenant and node. In the pool, they would keep a stopped node in memory.
        (_read, _clock, _blocked) = (null, null, null);
        Client = null!;
        Route = default;
        _cancellation = default;
        _registration = default;
        _failure = null;
        _core.Reset();
        // All 65,536 tokens have been used. A reused token could match an old task, so the object leaves the pool.
        if (_core.Version == 0)
            return;
        Pool.Return(this);
    }

    /// <summary>Returns the status for a token. An old token counts as ended: the read of the result then throws.</summary>
    private ValueTaskSourceStatus StatusOf(short token)
    {
        try
        {
            var status = _core.Version == token ? _core.GetStatus(token) : ValueTaskSourceStatus.Faulted;
            return status != ValueTaskSourceStatus.Succeeded || _core.GetResult(token) ? status
                : _failure is OperationCanceledException ? ValueTaskSourceStatus.Canceled : ValueTaskSourceStatus.Faulted;
        }
        catch (InvalidOperationException)
        {
            return ValueTaskSourceStatus.Faulted;
        }
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static void Trim(PooledBuffer buffer)
    {
        if (buffer.Capacity > MaxKeptBytes)
            buffer.Dispose();
        buffer.Clear();
    }
}
