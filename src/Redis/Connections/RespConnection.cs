using System.IO.Pipelines;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Sockets;
using RaftKv.Redis.Commands;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Connections;

/// <summary>
/// One client connection: an actor without a lock. Each event sets a bit of <see cref="Signals"/>. The thread that sets the first bit runs
/// the connection until no bit is left. A run is <see cref="Process"/>. Its parts are <see cref="CommandInput"/>,
/// <see cref="CommandExecutor"/>, <see cref="PendingOperations"/> and <see cref="ReplyOutput"/>.
/// </summary>
/// <remarks>
/// Invariant: only the thread that runs the connection touches its parts, except for members that are documented as
/// called by shards (RespConnectionTests).
/// Invariant: no wake-up is lost. An event changes its state before it sets its bit, and a run clears the bits before it reads any state
/// (RespConnectionTests).
/// Invariant: memory is bounded. The connection is not read while its commands are in flight, and only up to a limit
/// while the client does not read. A command begins only while commands and expected replies fit their limits. <see
/// cref="ClientMemory"/> limits all connections together (RespMemoryTests, RespMemoryFuzzTests).
/// Invariant: a connection is not released while an operation is in flight, because a shard owns its buffers
/// (RespConnectionTests).
/// Invariant: an exception ends this connection only, never the thread, which serves other clients and perhaps a shard
/// (CommandDefectTests).
/// </remarks>
internal sealed partial class RespConnection : IConnectionBuffers, IDisposable
{
    [Flags]
    private enum Signals
    {
        None = 0,

        /// <summary>No event: a thread runs the connection, or it is in the queue of a <see cref="ReplyPump"/>.</summary>
        Running = 1,

        /// <summary>The read of <see cref="CommandInput"/> has ended.</summary>
        Received = 2,

        /// <summary>The flush of <see cref="ReplyOutput"/> has ended.</summary>
        Flushed = 4,

        /// <summary>The server stops.</summary>
        Stop = 8,

        /// <summary>Each run checks the rest: an operation is done, a message waits, a pause is over, or the client is evicted.</summary>
        Changed = 16,
    }

    /// <summary>What the connection waits for after this run.</summary>
    private enum NextRun
    {
        AtSignal,

        /// <summary>Work is left, but the other connections of the thread go first.</summary>
        AfterOthers,

        /// <summary>The next command or reply is too slow for a thread that serves sockets.</summary>
        OnPoolThread,
    }

    /// <summary>Replies up to this size may wait for the reply of an EXEC.</summary>
    private const int MaxHeldBackBytes = 1024;

    /// <summary>Bytes that are read ahead before it is known that the client does not read its replies.</summary>
    private const int MaxEagerBytes = 256 << 10;

    /// <summary>Number of runs between two checks of the thread that serves the socket, a power of two.</summary>
    private const int RunsBetweenMoves = 16;

    private static readonly TimeSpan MaxRunTime = TimeSpan.FromMilliseconds(2);

    private readonly RespServer _server;
    private ReplyPump _pump;
    private readonly ConnectedClient _client;
    private readonly CommandInput _input;
    private readonly CommandExecutor _executor;
    private readonly PendingOperations _pending;
    private readonly ResultLimits _results;
    private readonly InputMemory _inputMemory;
    private readonly ReplyOutput _output;
    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Action _onResume;
    private int _signals;
    private NextRun _nextRun;

    // True while a pause has yet to call OnResume.
    private bool _awaitsResume;
    private bool _hasFailed, _dropsDeferred;
    private long _runStartedAt;
    private int _runs;
    private int _executed;
    private long _sentBefore, _awaitedSince;

    public RespConnection(RespServer server, IDuplexPipe transport, ReplyPump pump, ConnectedClient client)
    {
        var context = server.Context;
        var session = client.Session;
        _server = server;
        _pump = pump;
        _client = client;
        _input = new CommandInput(transport.Input, context.Limits, client, context.Clock, () => SignalAndRun(Signals.Received));
        _output = new ReplyOutput(transport.Output, session, context.Logger, OnFlushed);
        _results = new ResultLimits(context.Memory.Replies, OnOperationsCompleted) { HasClient = () => !_output.IsBroken };
        _pending = new PendingOperations(context.Executor, context.RequestTimeoutNanoseconds, context.Limits, _results, OnOperationsCompleted);
        _inputMemory = new InputMemory(context.Memory.Input, session, _input, _pending, OnOperationsCompleted);
        _executor = new CommandExecutor(context, CommandTable.Index, session, _pending);
        session.Channel.Connect(transport.Output);
        session.Buffers = this;
        session.Wake = OnOperationsCompleted;
        _onResume = OnResume;
        client.OnDisconnect = () => SignalAndRun(Signals.Changed);
        session.Subscriber.OnMessage = OnMessage;
        session.Subscriber.OnFull = OnMessagesFull;
    }

    /// <summary>The client's socket; null if no reactor serves it.</summary>
    public ReactorSocket? Socket { get; init; }

    /// <summary>Completes when all commands are answered, or the client is gone, and no operation is in flight.</summary>
    public Task Closed => _closed.Task;

    /// <summary>True if the socket must be closed at once, without sending the waiting replies.</summary>
    public bool IsBroken => _output.IsBroken;

    public int UnreadBytes => _input.UnreadBytes;

    public int FreeInputBytes => _input.FreeBytes;

    public long CommandBytes => _pending.CommandBytes;

    public long ReplyBytes => _output.HeldBytes;

    public long PeakReplyBytes => _output.PeakFlushBytes;

    public long ReceivedBytes => _input.ReceivedBytes;

    public long SentBytes => _output.SentBytes;

    public bool IsBlocked { get; private set; }

    /// <summary>True while a thread runs the connection, or it waits in the queue of a <see cref="ReplyPump"/>.</summary>
    public bool IsRunning => (Volatile.Read(ref _signals) & (int)Signals.Running) != 0;

    private bool IsClosing => _client.Session.ClosesAfterReply || _output.IsBroken;

    private bool IsStopping => _client.Session.IsServerStopping;

    public void Start() => SignalAndRun(Signals.Changed);

    /// <summary>Answers the received commands, then closes. Callable from any thread.</summary>
    public void Stop() => SignalAndRun(Signals.Stop);

    /// <summary>Runs until no signal is left. Only the thread that set the first signal may call it.</summary>
    /// <param name="isPoolThread">True on a thread that serves no other sockets, so that slow commands may run.</param>
    public void Run(bool isPoolThread = false)
    {
        do
        {
            var signals = (Signals)Interlocked.Exchange(ref _signals, (int)Signals.Running);
            try
            {
                _runStartedAt = _server.Context.Clock.GetTimestamp();
                Process(signals, isPoolThread);
            }
#pragma warning disable CA1031 // see the last invariant of the class
            catch (Exception e)
#pragma warning restore CA1031
            {
                Fail(e);
            }

            if (_nextRun != NextRun.AtSignal)
            {
                // The Running bit stays set. After Enqueue another thread may run the connection.
                var needsPoolThread = _nextRun == NextRun.OnPoolThread;
                _nextRun = NextRun.AtSignal;
                _pump.Enqueue(this, needsPoolThread);
                return;
            }
        }
        while (Interlocked.CompareExchange(ref _signals, (int)Signals.None, (int)Signals.Running) != (int)Signals.Running);
    }

    public void Dispose()
    {
        _inputMemory.Dispose();
        _input.Dispose();
        _executor.Dispose();
        _pending.Dispose();
        _results.Dispose();
        _client.Session.Dispose();
    }

    /// <summary>Called on a shard's thread, so it never runs the connection here.</summary>
    private void OnOperationsCompleted()
    {
        if (TrySignal(Signals.Changed))
            _pump.Enqueue(this, _pending.HasLargeResults);
    }

    /// <summary>Called on the transport's thread, which serves other sockets. The pump writes large replies.</summary>
    private void OnFlushed()
    {
        if (!TrySignal(Signals.Flushed))
            return;
        if (_pending.HasLargeResults)
            _pump.Enqueue(this, isLarge: true);
        else
            Run();
    }

    private void SignalAndRun(Signals signal)
    {
        if (TrySignal(signal))
            Run();
    }

    private bool TrySignal(Signals signal) => (Interlocked.Or(ref _signals, (int)(signal | Signals.Running)) & (int)Signals.Running) == 0;

    private void Process(Signals signals, bool isPoolThread)
    {
        if (Closed.IsCompleted)
            return;
        if (_client.IsAwaited)
            ChargeWait();
        if ((signals & Signals.Received) != 0)
        {
            if ((++_runs & (RunsBetweenMoves - 1)) == 0)
                MoveToGroup();
            _client.Session.LastActiveAt = _runStartedAt;
            _input.CompleteRead();
        }

        if (_client.IsEvicted || (_input.IsConnectionLost && !_output.IsBroken))
            Abandon();
        if ((signals & Signals.Flushed) != 0)
            _output.CompleteFlush();
        ReleaseSentResults();
        if ((signals & Signals.Stop) != 0)
            _client.Session.IsServerStopping = true;
        // Replies first, because they make room for further commands. All commands of a run are submitted together, and
        // all replies are flushed together. The replies of a MULTI wait for the reply of its EXEC, which wakes the
        // client once.
        do
        {
            _client.Session.IsDisconnecting = IsStopping || _input.HasEnded || _output.IsBroken;
            var unanswered = _pending.Count;
            WriteCompleted(isPoolThread);
            var hasAnswered = _pending.Count < unanswered;
            var executed = _executed;
            ExecuteCommands(isPoolThread);
            _input.DropExecuted();
            WriteMessages();
            _pending.Submit();
            if (hasAnswered || _executed == executed || !_executor.AwaitsExec || _output.UnflushedBytes > MaxHeldBackBytes)
                _output.Flush();
        }
        while (_nextRun == NextRun.AtSignal && !IsClosing && !IsStopping && !_executor.HasPendingError
            && !_input.HasUnparsed && MayRead() && _input.TryRead());
        // One read in each run, so that a client that sends for a long time does not occupy the thread.
        // A client that waits for data or memory is read too: the end of its connection may be behind further commands.
        var blocked = _client.Session.Blocked;
        _client.DelaysReadAhead = _input.UnreadBytes > MaxEagerBytes && Socket is { IsInBatch: true };
        var shouldReadAhead = (_output.IsFlushing || blocked is not null || _results.IsWaiting) && !_client.DelaysReadAhead;
        if (shouldReadAhead && !IsClosing && !IsStopping && MayRead() && _input.ReadAhead())
            YieldToOthers();
        blocked?.SetAway(_output.IsFlushing);
        IsBlocked = _pending.IsBlocked || blocked is not null;
        ReportHeldBytes();
        FinishIfDone();
    }

    private bool MayRead() => _inputMemory.TryReserveRead() || (_client.MustBeRead && _output.IsFlushing);

    private void YieldToOthers()
    {
        if (_nextRun == NextRun.AtSignal)
            _nextRun = NextRun.AfterOthers;
    }

    /// <summary>Lets the thread that owns the client's group serve the socket.</summary>
    private void MoveToGroup()
    {
        if (Socket is not null && _server.ReactorOf(_client.Session) is { } reactor && reactor != Socket.Reactor && Socket.TryMoveTo(reactor))
            _pump = _server.PumpOf(_client, reactor);
    }

    private void WriteCompleted(bool isPoolThread)
    {
        while (_pending.First is { Stage: OperationStage.Done } operation)
        {
            // The messages of later commits wait for these, so these do not wait for the client.
            if (ExecReplies.HasMessages(operation))
            {
                if (TryDeferToPool(operation, isPoolThread))
                    return;
                operation.ExecReplies.PublishOnce(_client.Session, operation);
            }

            if (_output.IsBroken)
            {
                _results.CancelWait();
                // A later script that is still in its lane would become the first operation, and run without this one.
                if (operation.IsDeferred && (!_pending.AreAllDone || TryRepeatWithoutClient(operation)))
                    return;
                // The client is gone, and a flush in progress may never end. The results must not wait for it.
                _executor.DropResult(operation);
                continue;
            }
            // While the client does not read, results stay unwritten.
            if (_output.IsFlushing)
                return;
            if (operation.IsDeferred)
            {
                // Resubmit only when all operations are back, so that a later read is not served before an earlier one.
                if (_pending.AreAllDone)
                    ResumeDeferred(operation);
                return;
            }
            if (!_results.TryReserveWork(operation) || TryDeferToPool(operation, isPoolThread) || !_executor.WriteReply(operation))
                return;
            if (_output.UnflushedBytes > _server.Context.Limits.OutputHighWater)
                _output.Flush();
        }
    }

    /// <summary>
    /// Repeats the deferred writes of a client that has left without waiting, because a neighbour may be the only reason that they have not run.
    /// That ends for good at the first write that <see cref="RespOperation.NeedsClient"/>.
    /// </summary>
    private bool TryRepeatWithoutClient(RespOperation first)
    {
        if (first is { Kind: OperationKind.Read, Plan.Steps: null })
            return false;
        _dropsDeferred |= _client.IsEvicted || _hasFailed || first.NeedsClient;
        if (!_dropsDeferred)
            _pending.ResubmitDeferred();
        return !_dropsDeferred;
    }

    /// <summary>Submits the deferred operations again if the result of the first one has room.</summary>
    private void ResumeDeferred(RespOperation first)
    {
        var session = _client.Session;
        if (!first.ReturnsValue)
        {
            if (_results.TryReserveNeeded(first))
                _pending.ResubmitDeferred();
        }
        else if (session.Blocked is not { HasEnded: true } && _results.TryReserveNeeded(first))
        {
            _pending.ResubmitDeferred();
        }
        else if (session.IsDisconnecting || session.Blocked is { HasEnded: true })
        {
            // A client that has given up waiting would not read the element.
            _pending.RefuseFirst("the node had no memory for the reply; nothing was changed");
        }
    }

    private void ReleaseSentResults()
    {
        if (_results.HasUnsent && (_output.IsBroken || _output.HeldBytes == 0))
            _results.OnSent();
    }

    /// <summary>True if an operation is too slow for this thread. The connection then continues on the thread pool.</summary>
    private bool TryDeferToPool(RespOperation operation, bool isPoolThread)
    {
        if (!operation.Plan.IsSlow || isPoolThread)
            return false;
        _nextRun = NextRun.OnPoolThread;
        return true;
    }

    /// <summary>
    /// Writes messages of channels between two replies. Messages that the client does not read stay in <see
    /// cref="Channels.Subscriber"/>, which limits them.
    /// </summary>
    private void WriteMessages()
    {
        while (!_output.IsFlushing && !IsClosing && _client.Session.Subscriber.TryWrite(_client.Session.Writer))
        {
            if (_output.UnflushedBytes > _server.Context.Limits.OutputHighWater)
                _output.Flush();
        }
    }

    private void ExecuteCommands(bool isPoolThread)
    {
        // During a flush another thread sends from the same buffers.
        if (_output.IsFlushing)
            return;
        if (_executor.HasPendingError && !_executor.TryWritePendingError())
            return;
        if (IsClosing)
            return;
        var data = _input.Data;
        while (_pending.CanBeginOperation && _inputMemory.TryReserveOperation() && !IsClosing && !IsPaused())
        {
            if (_output.UnflushedBytes > _server.Context.Limits.OutputHighWater && !_output.Flush())
                return;
            _executor.Current = CommandExecutor.NoCommand;
            var status = _input.ParseNext(data);
            if (status != RespParseStatus.Command)
            {
                _input.Advance();
                if (status == RespParseStatus.Incomplete)
                {
                    _input.KeepIncomplete(data);
                    if (_input.UnreadBytes == 0)
                        _pending.OnInputEnded();
                    else if (_inputMemory.ExceedsHeap)
                        _executor.ReportParseError("OOM the node has no memory for this long command, which had no effect", thenClose: true);
                    return;
                }
                if (status is RespParseStatus.Oversized or RespParseStatus.Error
                    && !_executor.ReportParseError(_input.Problem, thenClose: status == RespParseStatus.Error))
                    return;
                continue;
            }

            var unanswered = _pending.Count;
            var progress = _executor.Execute(_input.Arguments(data), isPoolThread);
            switch (progress)
            {
                case CommandProgress.AwaitsReplies:
                    return;
                case CommandProgress.AwaitsPause:
                    // IsPaused asks for the next run, unless the pause is already over.
                    continue;
                case CommandProgress.AwaitsPoolThread:
                    _nextRun = NextRun.OnPoolThread;
                    return;
            }

            _input.Advance();
            if (_pending.Count > unanswered)
                _inputMemory.OnOperationAdded(_pending.Last!);
            if (((++_executed & 15) == 0 || progress == CommandProgress.ExecutedLocally)
                && _server.Context.Clock.GetElapsedTime(_runStartedAt) > MaxRunTime)
            {
                YieldToOthers();
                return;
            }
        }
    }

    /// <summary>
    /// True while <see cref="RespSession.PauseTask"/> delays the next command. The connection then runs again at its end.
    /// </summary>
    private bool IsPaused()
    {
        if (_client.Session.PauseTask is not { IsCompleted: false } pause)
            return false;
        if (!Interlocked.Exchange(ref _awaitsResume, true))
            pause.GetAwaiter().UnsafeOnCompleted(_onResume);
        return true;
    }

    /// <summary>Called on the publisher's thread.</summary>
    private void OnMessage()
    {
        if (TrySignal(Signals.Changed))
            _pump.Enqueue(this);
    }

    /// <summary>Does not disconnect on this thread: the publisher is still delivering to other subscribers.</summary>
    private void OnMessagesFull(long bytes)
    {
        if (!_client.IsEvicted)
            _server.Memory.LogSlowSubscriber(_client.Session.Id, _client.Session.RemoteAddress, bytes);
        _client.MarkEvicted();
        OnMessage();
    }

    private void OnResume()
    {
        Volatile.Write(ref _awaitsResume, false);
        OnOperationsCompleted();
    }

    /// <summary>Charges the time since the last run to the connection's memory, and evicts a client that has used up its time.</summary>
    private void ChargeWait()
    {
        // Input that waits for its own tenant's readers counts. Otherwise these could delay another tenant one after the other.
        if (_client.IsEvicted || (!_output.IsFlushing && _results is { IsWaiting: true, WaitsForOwnTenant: false }))
            return;
        var waited = _server.Context.Clock.GetElapsedTime(_awaitedSince, _runStartedAt);
        if (_inputMemory.TryCharge(waited) && (!_output.IsFlushing || _results.TryCharge(_pending.First, waited)))
            return;
        LogClientNotReading(_server.Context.Logger, _client.Session.Id, _client.Session.RemoteAddress);
        _client.MarkEvicted();
    }

    /// <summary>Notes since when the client has not read its replies.</summary>
    private void TimeReplies()
    {
        // While the server stops, it waits for each client, even for small replies.
        var replies = _output.HeldBytes is var held && held >= (IsStopping || _client.ReservedBytes > 0 ? 1 : ClientMemory.ReportStep) ? held : 0;
        // Each flush begins anew: a client that has received the one before is reading.
        if (replies == 0)
            _client.ReplyStartedAt = null;
        else if (_client.ReplyStartedAt is null || _output.SentBytes != _sentBefore)
            _client.ReplyStartedAt = _server.Context.Clock.GetTimestamp();
        _sentBefore = _output.SentBytes;
    }

    /// <summary>Reports the memory of this connection if it has changed by a step.</summary>
    private void ReportHeldBytes()
    {
        ReleaseSentResults();
        _inputMemory.Trim();
        _client.ReservedBytes = _pending.ResultBytes + (_results.HasUnsent ? _output.HeldBytes : 0) + _results.GrantedBytes;
        _client.HasWriteResults = _pending.HasValueWrites || _results.HasUnsentWrites;
        var holdsInput = _inputMemory.IsHeld;
        _client.WaitsWithInput = holdsInput && _results.IsWaiting;
        _client.IsAwaited = _output.IsFlushing ? holdsInput || _client.ReservedBytes > 0 || _pending.First?.ReplyMemory is { Bytes: > 0 }
            : holdsInput && _nextRun == NextRun.AtSignal && (_pending.Count == 0 || IsBlocked || _results.IsWaiting);
        if (_client.IsAwaited)
            _awaitedSince = _server.Context.Clock.GetTimestamp();
        // The client is not to blame for an incomplete command while it is not read.
        if (_inputMemory.IsWaiting)
            _client.CommandStartedAt = null;
        TimeReplies();
        var held = _input.HeldBytes + _pending.CommandBytes + _client.Session.MultiExec.Bytes + _client.Session.Subscriber.HeldBytes
            + (_client.Session.Blocked?.Bytes ?? 0) + (_results.HasUnsent ? 0 : _output.HeldBytes);
        if (held < ClientMemory.ReportStep)
            held = 0;
        if (Math.Abs(held - _client.HeldBytes) >= ClientMemory.ReportStep)
            _server.Memory.Report(_client, held);
    }

    /// <summary>Disconnects without a reply.</summary>
    private void Abandon()
    {
        _output.Disconnect();
        _input.DropAll();
        _executor.Reset();
    }

    /// <summary>Disconnects the client after a defect. The next run drops the results of its commands.</summary>
    private void Fail(Exception defect)
    {
        var isFirst = !_hasFailed;
        _hasFailed = true;
        _nextRun = NextRun.AtSignal;
        _output.Disconnect();
        // Operations prepared in the failed run were never submitted. Without them, only submitted operations are left,
        // which will be completed.
        _pending.DropPrepared();
        if (isFirst)
        {
            LogDefect(_server.Context.Logger, defect, _client.Session.Id, _executor.Current);
            Interlocked.Or(ref _signals, (int)Signals.Changed);
        }
        else if (_pending.AreAllDone)
        {
            // Not even the results can be dropped.
            _closed.TrySetResult();
        }
    }

    private void FinishIfDone()
    {
        var isIdle = !_input.HasUnparsed && !_executor.HasPendingError;
        if (!IsClosing && !((_input.HasEnded || IsStopping) && isIdle))
            return;
        if (_pending.Count > 0 || (_output.IsFlushing && !_output.IsBroken))
            return;
        _input.ReturnBuffer();
        _closed.TrySetResult();
    }

    [LoggerMessage(20, LogLevel.Warning,
        "disconnected client {id} at {address}: it does not read its replies or complete its command, and other clients wait for the memory")]
    private static partial void LogClientNotReading(ILogger logger, long id, string address);

    [LoggerMessage(23, LogLevel.Error, "disconnected client {id} after an internal error in {command}")]
    private static partial void LogDefect(ILogger logger, Exception defect, long id, string command);
}
