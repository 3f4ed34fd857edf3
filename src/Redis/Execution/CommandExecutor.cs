using System.Diagnostics;
using System.Runtime.ExceptionServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Executes the commands of one client. Commands that need no group, and reads under the leader lease, are answered at
/// once. The others are submitted, and answered when their operations have completed. Used by its connection only.
/// </summary>
/// <remarks>
/// Invariant: replies are sent in the order of the commands (RespConnectionTests).
/// Invariant: no command is executed while AUTH is in flight, because AUTH decides which keys the client sees
/// (TenantCommandTests).
/// Invariant: a client sees its own writes in order, see <see cref="PipelineOrder"/> (RespConnectionTests, ClusterPublishTests).
/// Invariant: slow commands never run on a thread that serves sockets (RespConnectionTests).
/// </remarks>
internal sealed class CommandExecutor(ServerContext context, CommandIndex commands, RespSession session, PendingOperations pending) : IDisposable
{
    private const int MaxKeptBuffer = 16 << 10;

    /// <summary>Parsing and encoding more arguments takes milliseconds.</summary>
    private const int ManyArguments = 10_000;

    private const string UnknownCommand = "unknown";

    /// <summary>Value of <see cref="Current"/> while no command is executed or answered.</summary>
    public const string NoCommand = "received bytes";

    private readonly CommandSink _sink = new();
    private readonly PooledBuffer _localValue = new();

    // True while the last operation must complete before the next command begins: AUTH, which changes the tenant,
    // and commands that visit all partitions one after the other.
    private bool _isExclusive;

    // Timestamp at which the last command began; 0 if it is not measured.
    private long _startedAt;
    private bool _isTraced;

    // Error of the parser that waits for earlier replies.
    private string? _pendingError;
    private bool _closesAfterError;

    /// <summary>
    /// True if the last command was an EXEC that is in flight. The replies to its queued commands can wait for its own
    /// reply.
    /// </summary>
    public bool AwaitsExec { get; private set; }

    /// <summary>Name of the command that is executed or answered, for the message about a defect.</summary>
    public string Current { get; set; } = NoCommand;

    /// <summary>True while an error of the parser waits for earlier replies. No command is executed until then.</summary>
    public bool HasPendingError => _pendingError is not null;

    /// <summary>Executes one command, prepares it for its group, or returns the event that the command waits for.</summary>
    /// <param name="isPoolThread">True on a thread that serves no sockets, so that slow commands may run.</param>
    public CommandProgress Execute(RespArguments arguments, bool isPoolThread)
    {
        if (_isExclusive)
            return CommandProgress.AwaitsReplies;
        AwaitsExec = false;
        BeginMeasurement();
        var command = session.LastCommand = commands.Find(arguments);
        Current = command?.Name ?? UnknownCommand;
        // The application's sampler may block, and a write needs its decision before it is submitted.
        if (_isTraced && !isPoolThread && !context.Metrics!.HasOwnExporter)
            return CommandProgress.AwaitsPoolThread;
        if (!isPoolThread && command is not null
            && (command.IsSlow || arguments.Count > ManyArguments || command.IsSlowWhen?.Invoke(session, arguments) is true))
            return CommandProgress.AwaitsPoolThread;
        if (command is not null && session.DescribeRefusal(command) is { } refusal)
            return Refuse(command, refusal);
        if (command is not null && command.AcceptsCount(arguments.Count))
        {
            if (arguments.Count > CommandLimits.AccessCeiling && command.CountKeys(arguments) > session.MaxKeys)
                return Refuse(command, "ERR " + CommandLimits.Describe(CeilingKind.Accesses));
            if (!session.TryLoadRoutes(command, out var failure))
                return failure is null ? CommandProgress.AwaitsPause : Refuse(command, failure);
            if (command.TryPrepare?.Invoke(session, arguments) is false)
                return CommandProgress.AwaitsPause;
            if (!session.MultiExec.IsOpen && command.AsksNodesWhen?.Invoke(session, arguments) is true)
                return pending.Count == 0 || pending.Order.AreQuestions ? AskNodes(command, arguments) : CommandProgress.AwaitsReplies;
            var followsScript = pending.Order.AreScripts && pending.Count > 0 && context.Scripts!.CanFollow(session, command);
            if ((command.IsScript || followsScript) && !session.MultiExec.IsOpen && KeysFit(command, arguments))
                return pending.Count == 0 || followsScript ? RunAsScript(command, arguments) : CommandProgress.AwaitsReplies;
        }

        if (command is null || session.MultiExec.IsOpen || !command.AcceptsCount(arguments.Count) || !command.NeedsGroup(session, arguments)
            || !KeysFit(command, arguments))
            return pending.Count == 0 || IsIndependent(command, arguments) ? ExecuteLocally(command, arguments) : CommandProgress.AwaitsReplies;

        if (pending.Count == 0)
            session.RenamedKeys = null;
        else if (session.RenamedKeys?.Delay(session.Keys, command, arguments) is true)
            return CommandProgress.AwaitsReplies;

        var kind = command.IsWrite && !command.ReadsBeforeWriting ? OperationKind.Write : OperationKind.Read;
        var writesLater = command.ReadsBeforeWriting && command.WritesWhen?.Invoke(arguments) is not false;
        if (pending.Count > 0 && writesLater)
            return CommandProgress.AwaitsReplies;
        if (writesLater && !session.TryBeginWriteTurn(arguments[command.Keys.First]))
            return CommandProgress.AwaitsPause;

        var keys = new RequestKeys(session.Keys);
        var isOnePartition = command.TryAddKeys(arguments, ref keys);
        if (pending.Count > 0
            && (!isOnePartition || pending.Order.MustWait(kind, keys.Route, keys.Hash is not null && HasOneStep(command, arguments))))
            return CommandProgress.AwaitsReplies;
        if (isOnePartition && keys.Hash is not null && kind == OperationKind.Read && pending.Count == 0 && command.ReadsOneRecord(arguments.Count)
            && TryReadLocally(command, arguments, keys.Route))
            return CommandProgress.Executed;

        var operation = pending.Rent();
        operation.Arguments = arguments.Count;
        _sink.Begin(operation.Command, isOnePartition);
        var plan = command.Encode!(session, arguments, _sink);
        if (plan.Error is not null)
        {
            pending.Return(operation);
            return Refuse(command, plan.Error);
        }

        // The first step only reads its sources. As a log entry it would return them without an allotment.
        if (plan.Steps is ReadThenWrite)
        {
            (kind, keys) = (OperationKind.Read, new RequestKeys(session.Keys));
            isOnePartition = _sink.TryAddKeys(ref keys);
        }

        Submit(operation, keys, isOnePartition, kind, plan.AsBatch(_sink.Complete(mustBeBatch: !isOnePartition)));
        session.OnCommandExecuted();
        return CommandProgress.Executed;
    }

    /// <summary>Reports a parse error to the client. False if the error has to wait for earlier replies.</summary>
    public bool ReportParseError(string problem, bool thenClose)
    {
        _pendingError = problem;
        _closesAfterError = thenClose;
        return TryWritePendingError();
    }

    /// <summary>Writes the waiting error. False if earlier replies are still missing.</summary>
    public bool TryWritePendingError()
    {
        if (pending.Count > 0)
            return false;
        // The error is the reply to a command, so CLIENT REPLY can suppress it.
        session.MultiExec.Invalidate();
        session.Channel.Begin();
        session.Writer.Error(_pendingError!);
        session.Channel.End();
        session.OnCommandExecuted();
        session.ClosesAfterReply |= _closesAfterError;
        _pendingError = null;
        return true;
    }

    /// <summary>
    /// Writes the reply of the first operation, which has completed. False if its command needs another step, which is
    /// then submitted, or waits for data.
    /// </summary>
    public bool WriteReply(RespOperation operation)
    {
        if (session.Blocked is { IsResting: true, CanContinue: false })
            return false;
        Current = operation.Name;
        if (operation.Defect is { } defect)
            ExceptionDispatchInfo.Throw(defect);
        var commandBytes = operation.Command.Length;
        if (!operation.HasWaited)
            session.CountBytes(operation.Result.Length);
        session.Channel.Begin(operation.IsSilent);
        session.Writer.LastError = null;
        var answered = OperationReply.Write(session, operation);
        if (answered && operation.AuditAction is { } action)
        {
            var result = session.Writer.LastError ?? "OK";
            context.Administration.Add($"tenant {session.Tenant}", session.RemoteAddress, action, result);
            operation.Audit?.End(result);
        }

        session.Channel.End();
        if (answered)
        {
            EndMeasurement(operation.Name, operation.StartedAt, operation.Span);
            if (operation.LaterReplies is { Length: > 0 } later)
                session.Channel.WriteWaiting(later.Span);
            if (_isExclusive && AwaitsExec)
                session.Prepared = null;
            pending.RemoveFirst(commandBytes);
            session.EndWriteTurn();
        }
        else if (session.Blocked is not { IsResting: true })
            pending.Resubmit(operation, commandBytes);
        // A RENAME becomes exclusive after a split. Any other exclusive operation is the last one: no command began after it.
        _isExclusive |= !answered && operation.Plan.IsExclusive;
        _isExclusive &= pending.Count > 0;
        return answered;
    }

    /// <summary>Removes the first operation, which has completed, without a reply: the client is gone.</summary>
    public void DropResult(RespOperation operation)
    {
        session.Blocked?.Leave();
        (operation.Plan.Steps as ScriptedCommand)?.Finish(session);
        if (operation.AuditAction is { } action)
        {
            const string Result = "the client disconnected before the end";
            context.Administration.Add($"tenant {session.Tenant}", session.RemoteAddress, action, Result);
            operation.Audit?.End(Result);
        }

        pending.RemoveFirst(operation.Command.Length);
    }

    /// <summary>Drops the waiting error and the queue of MULTI: the client is disconnected.</summary>
    public void Reset()
    {
        _pendingError = null;
        session.MultiExec.Discard();
    }

    public void Dispose()
    {
        _sink.Dispose();
        _localValue.Dispose();
    }

    private static bool HasOneStep(RespCommand command, RespArguments arguments) =>
        !command.ReadsBeforeWriting && !command.IsWatch && !command.CanWait(arguments);

    /// <summary>True if a command that the node handles itself need not wait for the operations in flight.</summary>
    private bool IsIndependent(RespCommand? command, RespArguments arguments)
    {
        if (command is null || !command.AcceptsCount(arguments.Count))
            return false;
        return command.IsExec ? session.MultiExec.IsIndependent : command.IsIndependent || (session.MultiExec.IsOpen && !command.RunsInsideMulti);
    }

    private void BeginMeasurement()
    {
        _startedAt = context.Metrics is { MeasuresRequests: true } ? Stopwatch.GetTimestamp() : 0;
        _isTraced = _startedAt != 0 && RequestMetrics.IsTracing;
        if (_startedAt != 0)
            session.Writer.LastError = null;
    }

    private Activity? StartSpan(string command) => _isTraced ? context.Metrics!.StartRequest(command, _startedAt) : null;

    /// <summary>Reports the last command, which was answered at once, if it is measured.</summary>
    private void EndMeasurement(string? command) => EndMeasurement(command, _startedAt, StartSpan(command ?? UnknownCommand));

    /// <summary>Reports a command whose reply is written, if it is measured.</summary>
    private void EndMeasurement(string? command, long startedAt, Activity? span)
    {
        if (startedAt == 0)
            return;
        var code = session.Writer.LastError?.Split(' ', 2)[0];
        context.Metrics!.PostRequest(session.Tenant, command ?? UnknownCommand, startedAt, code, code == Replies.QuotaCode, span);
    }

    private bool KeysFit(RespCommand command, RespArguments arguments) => command.LongestKeyLength(arguments) <= context.Limits.MaxKeyBytes;

    private CommandProgress Refuse(RespCommand command, string error)
    {
        if (pending.Count > 0)
            return CommandProgress.AwaitsReplies;
        session.EndWriteTurn();
        session.MultiExec.OnCommandRefused(command);
        session.Channel.Begin();
        session.Writer.Error(error);
        session.Channel.End();
        session.OnCommandExecuted();
        EndMeasurement(command.Name);
        return CommandProgress.Executed;
    }

    private void Submit(RespOperation operation, in RequestKeys keys, bool isOnePartition, OperationKind kind, in ReplyPlan plan,
        IReadOnlyList<IKeyRouter>? keysOfParts = null)
    {
        _isExclusive = plan.IsForCatalogue || plan.IsExclusive || !isOnePartition
            || (kind == OperationKind.Write && keys.Hash is null && keys.Router.Partitions > 1);
        if (plan.Steps is WalkingCommand walk)
            walk.Address(operation);
        else if (plan.IsForCatalogue)
            operation.Route = PartitionRoute.Catalogue;
        else if (keysOfParts is not null)
            operation.AddressTransaction(keysOfParts);
        else if (!isOnePartition)
            operation.AddressTransaction(keys.Router);
        else if (keys.Hash is not null)
            operation.Address(keys);
        else
            operation.Address(keys.Router, 0);
        operation.CanBeChained = !_isExclusive && plan.Steps is null && keys.Hash is not null
            && CommandEnvelope.Kind(operation.Command.Span).CanBeLinked();
        session.CountOperation(operation.Command.Length);
        // A read in several partitions is a transaction.
        operation.Kind = isOnePartition ? kind : OperationKind.Write;
        (operation.AuditAction, operation.HasDates) = (_sink.AuditAction, _sink.HasDates);
        if (operation.AuditAction is { } action)
            operation.Audit = session.BeginAudit(action);
        AddPending(operation, plan);
    }

    private void AddPending(RespOperation operation, in ReplyPlan plan)
    {
        operation.Plan = plan;
        (operation.Name, operation.StartedAt) = (session.LastCommand!.Name, _startedAt);
        operation.Span = StartSpan(operation.Name);
        (operation.Tenant, operation.IsForReader) = (session.Tenant, session.IsReader);
        operation.IsSilent = session.Channel.IsSilent;
        pending.Add(operation);
    }

    /// <summary>Executes a command whose reply waits for other nodes. Further commands of its kind need not wait for the reply.</summary>
    private CommandProgress AskNodes(RespCommand command, RespArguments arguments)
    {
        AddPending(pending.Rent(), command.AskNodes!(session, arguments));
        session.OnCommandExecuted();
        return CommandProgress.ExecutedLocally;
    }

    /// <summary>Executes a script, or a command that keeps its place behind one.</summary>
    private CommandProgress RunAsScript(RespCommand command, RespArguments arguments)
    {
        var plan = command.IsScript ? command.Encode!(session, arguments, _sink) : context.Scripts!.Plan(session, command, arguments);
        if (plan.Error is not null)
        {
            // A script that does not compile has taken time too.
            if (pending.Count == 0)
                session.CountOperation(arguments[1].Length);
            return Refuse(command, plan.Error);
        }

        AddScripted(pending.Rent(), plan);
        session.OnCommandExecuted();
        return CommandProgress.ExecutedLocally;
    }

    private void AddScripted(RespOperation operation, in ReplyPlan plan)
    {
        operation.Kind = OperationKind.Read;
        operation.ReplyBytes = ((ScriptedCommand)plan.Steps!).ArgumentBytes;
        session.CountOperation(operation.ReplyBytes);
        AddPending(operation, plan);
    }

    /// <summary>Reads one key on this thread, without a hop to the shard, while this node holds the group's lease.</summary>
    private bool TryReadLocally(RespCommand command, RespArguments arguments, PartitionRoute route)
    {
        // This thread serves other sockets. A client that reads large values is served by the shard, which shares its
        // time fairly.
        if (pending.ExpectsLargeResult)
            return false;
        if (session.IsReader && LibraryKeys.IsSecret(arguments[command.Keys.First]))
            return false;
        var plan = command.PrepareRead!(arguments);
        if (plan.Record is null)
            return false;
        _localValue.Clear();
        if (!context.Executor.TryReadLocal(route, arguments[command.Keys.First], _localValue, out var found, out var header)
            || header.Kind != ValueKind.Bytes
            || (_localValue.Length > MaxKeptBuffer && !pending.Results.TryReserveUnsent(session.Tenant, _localValue.Length)))
        {
            _localValue.ClearAndTrim();
            return false;
        }

        session.CountOperation(_localValue.Length);
        session.Channel.Begin();
        plan.Record(session, plan, found ? new RecordView(true, route.Group, header.ExpireAt, _localValue.Span) : default);
        session.Channel.End();
        session.OnCommandExecuted();
        EndMeasurement(command.Name);
        pending.ExpectsLargeResult = _localValue.Length > PendingOperations.LargeResultBytes;
        if (_localValue.Length > MaxKeptBuffer)
            _localValue.Dispose();

        return true;
    }

    /// <summary>
    /// Executes commands that are answered at once, and commands between MULTI and EXEC. The reply waits behind those of operations in flight.
    /// </summary>
    private CommandProgress ExecuteLocally(RespCommand? command, RespArguments arguments)
    {
        var waiting = pending.Count > 0 ? pending.BeginLaterReply() : null;
        var waitingBytes = waiting?.Length ?? 0;
        if (waiting is null)
            session.Channel.Begin();
        else
            session.Channel.Begin(waiting);
        var multi = session.MultiExec;
        var isQueued = false;
        if (command is null && arguments.IsHttp)
        {
            // A web page may have made a browser send this request, and the following lines may contain commands. Redis
            // disconnects, too.
            // Invariant: nothing of an HTTP request is executed (RespConnectionTests).
            context.HttpWarning.LogHttpRequest(session);
            session.ClosesAfterReply = true;
        }
        else if (command is null)
        {
            multi.Invalidate();
            session.Writer.Error(commands.DescribeUnknown(arguments));
        }
        else if (!command.AcceptsCount(arguments.Count))
        {
            var problem = $"wrong number of arguments for '{command.Name}' command";
            if (command.IsExec)
                multi.Discard();
            else
                multi.Invalidate();
            session.Writer.Error(command.IsExec ? $"EXECABORT Transaction discarded because of: {problem}" : $"ERR {problem}");
        }
        else if (!KeysFit(command, arguments))
        {
            multi.OnCommandRefused(command);
            session.Writer.Error($"ERR the key has {command.LongestKeyLength(arguments)} bytes; the limit is {context.Limits.MaxKeyBytes} bytes");
        }
        else if (multi.IsOpen && !command.RunsInsideMulti)
        {
            session.CountOperation();
            if (command.DescribeRefusalInMulti(session, arguments) is { } refusal)
            {
                multi.Invalidate();
                session.Writer.Error(refusal);
            }
            else
            {
                multi.Queue(command, arguments, session.Writer, context.Limits);
                isQueued = true;
            }
        }
        else if (command.IsExec)
            Exec();
        else
            command.Handle!(session, arguments);
        session.Channel.End();
        if (waiting is not null)
            pending.EndLaterReply(waiting.Length - waitingBytes);
        session.OnCommandExecuted(keepsPrepared: _isExclusive && AwaitsExec);
        // EXEC stands for its queued commands, and ends later.
        if (!isQueued && !AwaitsExec)
            EndMeasurement(command?.Name);
        return CommandProgress.ExecutedLocally;
    }

    private void Exec()
    {
        var operation = pending.Rent();
        if (!session.MultiExec.TryExecute(session, _sink, operation, out var plan, out var keys, out var isOnePartition, out var writes))
        {
            pending.Return(operation);
        }
        else if (plan.Steps is ScriptedCommand)
        {
            AwaitsExec = _isExclusive = true;
            AddScripted(operation, plan);
        }
        else if (plan.IsLocal)
        {
            AwaitsExec = _isExclusive = true;
            AddPending(operation, plan);
        }
        else
        {
            AwaitsExec = true;
            Submit(operation, keys, isOnePartition, writes ? OperationKind.Write : OperationKind.Read, plan, operation.ExecReplies.RoutersOfParts);
        }
    }
}
