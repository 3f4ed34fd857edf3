using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Unanswered operations of a connection, in the order of their replies, and their memory: commands, and results of unknown length.
/// An operation passes <see cref="Rent"/>, <see cref="Add"/>, <see cref="Submit"/>, <see cref="OnCompleted"/> and
/// <see cref="RemoveFirst"/>. Used by its connection only, except for the members that are called on a shard's thread.
/// </summary>
/// <remarks>
/// Invariant: the connection is woken when the last operation of a submission completes, and when none is in flight. So no reply is
/// lost, in whatever order operations complete (RespConnectionTests, PendingOperationsTests).
/// Invariant: unwritten results above <see cref="RespOperation.UncountedResultBytes"/> are counted. Over the limit no
/// operation begins, and submitted reads return without a result (RespMemoryTests).
/// Invariant: the result of a write is never dropped. <see cref="ResultLimits"/> limits it beforehand (ResultRoomTests).
/// Invariant: deferred operations are submitted again in their order and before any later one, so replies never go back in
/// time (RespMemoryTests, simulation with slow readers).
/// Invariant: a pipeline to a group without a leader takes one timeout, not one for each command (RespRoutingTests).
/// </remarks>
internal sealed class PendingOperations(IOperationExecutor executor, long timeoutNanoseconds, RespLimits limits, ResultLimits results, Action wake)
    : IDisposable
{
    private const int KeptOperations = 64;

    /// <summary>Writes in flight that return values while groups cannot limit results, as during an upgrade from version 0.3.</summary>
    private const int MaxUnlimitedWrites = 4;

    /// <summary>
    /// Free operations that keep the buffers of long commands and results. More of them would cost an idle connection
    /// megabytes.
    /// </summary>
    private const int KeptLarge = 2;

    /// <summary>Writing such a result takes some hundred microseconds.</summary>
    public const long LargeResultBytes = 256 << 10;

    /// <summary>Nanoseconds. An operation that takes longer shows that the node is overloaded.</summary>
    private const long SlowAfter = 100_000_000;

    private readonly Stack<RespOperation> _free = new();
    private readonly RequestSharing _sharing = new(executor, results);

    // End of the list, which begins at First and is linked by RespOperation.Following.
    private RespOperation? _last;

    // Number of prepared operations, and the first of them, so that Submit does not search the list.
    private int _prepared;
    private RespOperation? _firstPrepared;

    private long _commandBytes;
    private int _arguments;
    private int _valueWrites;
    private bool _hasDeferred;
    private int _answeredSinceDeferral;

    // After a timeout: the time until which the rest of the pipeline does not wait for groups without a leader.
    private long _refusesUntil = long.MinValue;

    // Shards change these fields too: operations in flight, bytes of results, and whether a read was deferred, so that later reads
    // must be deferred as well.
    private int _inFlight;
    private long _resultBytes;
    private volatile bool _defers;

    /// <summary>True if the last read had a large result.</summary>
    public bool ExpectsLargeResult { get; set; }

    public bool HasLargeResults => Interlocked.Read(ref _resultBytes) > LargeResultBytes;

    /// <summary>True if an unanswered write may return a value.</summary>
    public bool HasValueWrites => _valueWrites > 0;

    public int Count { get; private set; }

    /// <summary>The operation whose reply is next; null if there is none.</summary>
    public RespOperation? First { get; private set; }

    public RespOperation? Last => _last;

    public ResultLimits Results => results;

    public bool AreAllDone => _prepared == 0 && Volatile.Read(ref _inFlight) == 0;

    public PipelineOrder Order => field ??= new(executor, results, _sharing, () => First!);

    public long CommandBytes => _commandBytes;

    /// <summary>True if the first operation waits for a lock (LOCK.ACQUIRE with WAIT).</summary>
    public bool IsBlocked => First?.Plan.ExtraTimeout > 0;

    /// <summary>Memory of long results, bytes.</summary>
    public long ResultBytes => Interlocked.Read(ref _resultBytes) + (First?.StepBytes ?? 0);

    /// <summary>
    /// True if another operation may begin. False while an operation takes unusually long: the client is not read,
    /// which slows it down before requests have to be refused.
    /// </summary>
    public bool CanBeginOperation =>
        First is null
        || (Count < limits.MaxPendingOperations && _arguments < limits.MaxPendingArguments && (_prepared == Count || !IsSlow(First))
            && _commandBytes < limits.MaxPendingBytes && !_hasDeferred && !_defers && Interlocked.Read(ref _resultBytes) <= limits.MaxReplyBytes
            && (_valueWrites < MaxUnlimitedWrites || executor.SupportsChains));

    /// <summary>Returns an operation to fill, which is then passed to <see cref="Add"/> or <see cref="Return"/>.</summary>
    public RespOperation Rent() => _free.TryPop(out var operation) ? operation : new RespOperation(this);

    /// <summary>Appends a filled operation. A local one is done at once. One that cannot join those in flight is held back.</summary>
    public void Add(RespOperation operation)
    {
        operation.ReturnsValue = operation.Kind == OperationKind.Write && !operation.Plan.IsLocal
            && (operation.IsExec || operation.Plan.ReturnsValue || ReferenceEquals(operation.Plan.Write, Replies.Value)
                || ReferenceEquals(operation.Plan.Write, Replies.OldValue));
        if (operation.ReturnsValue)
            _valueWrites++;
        _commandBytes += operation.Command.Length + operation.ReplyBytes;
        _arguments += operation.Arguments;
        // After a timeout, each command is refused or sent for itself.
        if (_refusesUntil == long.MinValue || executor.Now >= _refusesUntil)
            _sharing.Classify(operation);
        var previous = _last is { Stage: OperationStage.Prepared } ? _last : null;
        if (_last is null)
            First = operation;
        else
            _last.Following = operation;
        _last = operation;
        Count++;
        if (Count == 1)
        {
            Order.Begin(operation);
        }
        else if (!Order.TryJoin(operation, previous))
        {
            operation.IsHeldBack = true;
            operation.Stage = OperationStage.Done;
            _hasDeferred = true;
            return;
        }

        if (!operation.Plan.IsLocal)
        {
            Prepare(operation);
            return;
        }

        operation.Stage = OperationStage.Done;
        operation.Deadline = executor.Now + timeoutNanoseconds;
        wake();
    }

    /// <summary>Returns the buffer for a reply that follows those of all operations. Call <see cref="EndLaterReply"/> afterwards.</summary>
    public PooledBuffer BeginLaterReply()
    {
        Order.OnLocalCommand();
        _last!.PrecedesLocalCommand = true;
        return _last.LaterReplies ??= new PooledBuffer();
    }

    /// <summary>Counts the bytes of such a reply.</summary>
    public void EndLaterReply(long bytes)
    {
        _last!.ReplyBytes += bytes;
        _commandBytes += bytes;
    }

    /// <summary>Call it when all received commands were executed.</summary>
    public void OnInputEnded()
    {
        Order.OnInputEnded();
        if (Count == 0)
            _refusesUntil = long.MinValue;
    }

    /// <summary>Submits the prepared operations in their order.</summary>
    public void Submit()
    {
        if (_defers && _prepared == 0 && Order.AreWrites && !AreAllDone && results.HasClient())
            RepeatEndedChains();
        if (_prepared == 0)
            return;
        Order.Close(_firstPrepared!);
        var now = executor.Now;
        var deadline = now + timeoutNanoseconds;
        // Counted first, because the first operation may complete before the last one is submitted.
        Interlocked.Add(ref _inFlight, _prepared);
        var operation = _firstPrepared!;
        try
        {
            for (; _prepared > 0; operation = operation.Following!)
            {
                if (operation.Stage != OperationStage.Prepared)
                    continue;
                if (operation.Carrier is { } carrier)
                {
                    SubmitShared(carrier, deadline);
                    continue;
                }

                operation.Deadline = deadline + operation.Plan.ExtraTimeout;
                operation.WakesConnection = _prepared == 1 || operation is { IsExec: true, ExecReplies.MessageCount: > 0 };
                operation.Stage = OperationStage.InFlight;
                if (operation.Plan.Steps is ScriptedCommand script)
                    script.Submit(operation, this);
                else if (now < _refusesUntil && !HasLeader(operation))
                    operation.Refuse(new(RefusalKind.NoLeader, "an earlier command of the pipeline got no answer in time; this one was not sent"));
                else
                    executor.Submit(operation);
                _prepared--;
            }
        }
        catch
        {
            // Out of memory. The earlier operations belong to shards, including their buffers.
            operation.Stage = OperationStage.Prepared;
            operation.Carrier?.Parts.ForEach(static part => part.Stage = OperationStage.Prepared);
            Interlocked.Add(ref _inFlight, -_prepared);
            throw;
        }
    }

    /// <summary>Called on a shard's thread: true if there is room for the result. See <see cref="Operation.HasRoom"/>.</summary>
    public bool HasRoom(RespOperation operation, int resultBytes)
    {
        var isNext = operation.IsNext || operation == First;
        if ((isNext || (!_defers && Interlocked.Read(ref _resultBytes) <= limits.MaxReplyBytes))
            && results.TryReserve(operation, resultBytes, isNext))
            return true;
        operation.LackedBytes = resultBytes;
        _defers = true;
        return false;
    }

    /// <summary>Called on a shard's thread: the result waits to be written.</summary>
    public void OnCompleted(RespOperation operation)
    {
        ResultLimits.OnCompleted(operation);
        if (operation.Place.Chain is not null || operation.Place.IsRead || operation is { CanShare: true, Status: OperationStatus.Deferred })
            OnChainedCompleted(operation);
        CountResult(operation.CountedBytes);
        EndFlight(operation, operation.WakesConnection || (operation.IsHeldBack && operation.Kind == OperationKind.Write));
    }

    /// <summary>Keeps a completed operation in flight until other nodes have answered a question.</summary>
    public void WaitFor(RespOperation operation, NodeQuestion question)
    {
        // Allocated first: without memory, the operation stays done.
        Action end = () => EndFlight(operation, wakes: true);
        operation.Stage = OperationStage.InFlight;
        Interlocked.Increment(ref _inFlight);
        question.WhenEnded(end);
    }

    /// <summary>
    /// Submits the first operation again with its next step, unless it waits for other nodes. The argument is the length of its last
    /// command.
    /// </summary>
    public void Resubmit(RespOperation operation, int commandBytes)
    {
        _commandBytes += operation.Command.Length - commandBytes;
        if (operation.HasWaited)
            return;
        CountResult(-operation.CountedBytes);
        // Such a command with several steps is the connection's only one.
        if (operation.ReturnsValue)
        {
            results.Leave(operation);
            results.OnWritten(operation);
            Order.Begin(operation);
        }

        Prepare(operation);
    }

    /// <summary>Ends the first operation, which is deferred, as Unavailable.</summary>
    public void RefuseFirst(string reason)
    {
        results.CancelWait();
        First!.IsHeldBack = false;
        Interlocked.Increment(ref _inFlight);
        First.Refuse(new(RefusalKind.Overloaded, reason));
    }

    /// <summary>Removes the first operation, which is answered.</summary>
    public void RemoveFirst(int commandBytes)
    {
        var operation = First!;
        (First, operation.Following) = (operation.Following, null);
        if (--Count == 0)
        {
            _last = null;
            _defers = false;
            _hasDeferred = false;
        }

        _answeredSinceDeferral++;
        _sharing.Release(operation);
        results.Leave(operation);
        results.OnWritten(operation);
        if (operation.Status is OperationStatus.Unavailable or OperationStatus.OutcomeUnknown && executor.Now >= operation.Deadline)
            _refusesUntil = operation.Deadline + timeoutNanoseconds;
        _commandBytes -= commandBytes + operation.ReplyBytes;
        _arguments -= operation.Arguments;
        if (operation.Kind == OperationKind.Read)
            ExpectsLargeResult = operation.CountedBytes > LargeResultBytes;
        CountResult(-operation.CountedBytes);
        if (operation.ReturnsValue)
            _valueWrites--;
        Return(operation);
    }

    /// <summary>
    /// Submits deferred operations again when none is in flight. Of those with results of unknown length, these are about twice as many as were
    /// answered since the last time. The first one is always allowed, because later results cannot be written before it.
    /// </summary>
    public void ResubmitDeferred()
    {
        _defers = false;
        _hasDeferred = false;
        var most = (2 * _answeredSinceDeferral) + 4;
        _answeredSinceDeferral = 0;
        for (var operation = First; operation is not null; operation = operation.Following)
            Unchain(operation);
        for (var operation = First; operation is not null; operation = operation.Following)
        {
            if (operation.IsDeferred)
            {
                if (_prepared == 0)
                {
                    Order.Begin(operation);
                }
                else if ((_prepared >= most && HasUnknownLength(operation)) || (operation.NeedsClient && !results.HasClient())
                    || !Order.TryJoin(operation, previous: null))
                {
                    _hasDeferred = true;
                    return;
                }

                operation.IsNext = _prepared == 0;
                operation.IsHeldBack = false;
                Prepare(operation);
            }

            if (operation.PrecedesLocalCommand)
                Order.OnLocalCommand();
        }
    }

    /// <summary>Marks the prepared operations as done without submitting them, after a defect.</summary>
    public void DropPrepared()
    {
        for (var operation = First; operation is not null; operation = operation.Following)
        {
            if (operation.Stage == OperationStage.Prepared)
                operation.Stage = OperationStage.Done;
        }

        _prepared = 0;
    }

    /// <summary>Resets an operation for another command.</summary>
    public void Return(RespOperation operation)
    {
        operation.Reset(keepsLarge: _free.Count < KeptLarge);
        if (_free.Count < KeptOperations)
            _free.Push(operation);
        else
            operation.Release();
    }

    public void Dispose()
    {
        results.CancelWait();
        for (var unanswered = First; unanswered is not null; unanswered = unanswered.Following)
        {
            results.OnWritten(unanswered);
            unanswered.InputMemory?.Dispose();
        }

        while (_free.TryPop(out var operation))
            operation.Release();
    }

    private static bool HasUnknownLength(RespOperation operation) => operation.WrittenKey is null || operation.ReturnsValue;

    /// <summary>Prepares the cancelled writes of each chain that has ended, so that they do not wait for a write to another key.</summary>
    private void RepeatEndedChains()
    {
        HashSet<OperationChain> open = [];
        for (var operation = First; operation is not null; operation = operation.Following)
        {
            // An ordinary write that begins a chain is never repeated.
            if (operation.Place is { Chain: { } chain } place && (operation.Stage == OperationStage.Done
                    ? operation is { IsDeferred: true, ReturnsValue: true }
                    : place.HasPredecessor || operation.ReturnsValue || operation.Carrier is not null))
                open.Add(chain);
        }

        for (var operation = First; operation is not null; operation = operation.Following)
        {
            if (operation is not { Stage: OperationStage.Done, IsDeferred: true, Place.Chain: { } chain } || open.Contains(chain))
                continue;
            Unchain(operation);
            operation.IsHeldBack = false;
            Prepare(operation);
        }
    }

    private void SubmitShared(SharedRequest request, long deadline)
    {
        var count = request.Parts.Count;
        foreach (var part in request.Parts)
            (part.Deadline, part.WakesConnection, part.Stage) = (deadline, false, OperationStage.InFlight);
        (request.Deadline, request.Parts[0].WakesConnection) = (deadline, _prepared == count);
        executor.Submit(request);
        _prepared -= count;
    }

    private bool IsSlow(RespOperation operation) => executor.Now > operation.Deadline - operation.Plan.ExtraTimeout - timeoutNanoseconds + SlowAfter;

    /// <summary>An operation without a route, such as a transaction, needs the catalogue or groups that are not known here.</summary>
    private bool HasLeader(RespOperation operation) =>
        executor.IsLeaderReachable(operation.Route == PartitionRoute.Unknown ? PartitionRoute.Catalogue.Group : operation.Group);

    /// <summary>Called on a shard's thread. A read that was refused as a log entry, for example by a full disk, is repeated as a read.</summary>
    private void OnChainedCompleted(RespOperation operation)
    {
        if (operation.Place.IsRead)
            operation.Kind = OperationKind.Read;
        if (operation.Status == OperationStatus.Deferred || (operation.Place.IsRead && operation.Status == OperationStatus.Unavailable))
        {
            (operation.IsHeldBack, operation.CanShare) = (true, false);
            _defers = true;
        }
    }

    /// <summary>
    /// Takes an operation out of a chain that has broken before it. A read is repeated whatever its outcome, because it has to see the writes
    /// that are repeated.
    /// </summary>
    private void Unchain(RespOperation operation)
    {
        _sharing.Release(operation);
        if (operation.Place.IsRead)
        {
            CountResult(-operation.CountedBytes);
            operation.Result.Clear();
            operation.IsHeldBack = true;
            CommandEnvelope.SetIdentity(operation.Command.WritableSpan, 0, 0, 0);
        }

        results.Leave(operation);
    }

    /// <summary>Marks an operation for the next <see cref="Submit"/>. Must be called in the order of the list.</summary>
    private void Prepare(RespOperation operation)
    {
        operation.Result.ClearAndTrim();
        operation.Stage = OperationStage.Prepared;
        if (_prepared++ == 0)
            _firstPrepared = operation;
    }

    private void EndFlight(RespOperation operation, bool wakes)
    {
        // After this write the connection may reuse the operation.
        operation.Stage = OperationStage.Done;
        if (Interlocked.Decrement(ref _inFlight) == 0 || wakes)
            wake();
    }

    private void CountResult(int bytes)
    {
        if (bytes != 0)
            Interlocked.Add(ref _resultBytes, bytes);
    }
}
