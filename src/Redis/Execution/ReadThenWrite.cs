using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Base class of commands that compute a new value from the old ones on this node, such as BITOP. The command reads the
/// values, writes on the condition that their keys are unchanged, and begins again if they have changed. So it takes
/// effect atomically and once.
/// Invariant: the write has a condition for each key that was read (BitCommandTests, TenantCommandTests).
/// Invariant: the read reserves the memory of the write, so a built write never waits for an allotment (StepMemoryTests).
/// </summary>
internal abstract class ReadThenWrite : SteppedCommand
{
    /// <summary>Memory for each byte of the write: the command, its transaction, the log, the frames to peers and the prepared vote.</summary>
    protected const long WriteCopies = 8;

    /// <summary>Attempts before the command fails because other clients keep changing the keys.</summary>
    private const int MaxAttempts = 1_000;

    /// <summary>Bytes that failed attempts may read and write. Beyond them, no attempt begins after the request timeout.</summary>
    private const long MaxWastedBytes = 16 << 20;

    private RespOperation? _operation;
    private int _attempts;
    private long _spentBytes;

    // Deadline of the first read. Each step has its own.
    private long? _deadline;

    public bool IsWriting { get; private set; }

    /// <summary>Encodes the first step.</summary>
    public ReplyPlan Begin(CommandSink sink)
    {
        EncodeReads(sink);
        return Plan with { IsSlow = IsSlow, WorkBytes = WorkBytes };
    }

    public sealed override bool ContinueAfterSplit(RespSession session, RespOperation operation) => !TryReadAgain(session, operation);

    /// <summary>
    /// For writes to several databases: a router for each condition, then one for each command. Null if all keys are in
    /// the selected database. Reads always use that database.
    /// </summary>
    protected virtual IReadOnlyList<IKeyRouter>? RoutersOfWrites => null;

    /// <summary>True if the computation may take too long for a thread that serves sockets.</summary>
    protected virtual bool IsSlow => false;

    /// <inheritdoc cref="ReplyPlan.WorkBytes"/>
    protected virtual Func<long, long> WorkBytes => static read => WriteCopies * read;

    /// <summary>True if the command ends without effect when the condition with this index fails, instead of retrying.</summary>
    protected virtual bool EndsOnFailedCondition(uint condition) => false;

    /// <summary>Reserves for <see cref="SteppedCommand.Bytes"/> that grow during a computation. After false, the next read waits for them.</summary>
    protected bool TryReserve() => _operation?.TryReserveStep() is not false;

    protected abstract void EncodeReads(CommandSink sink);

    /// <summary>True if the values show that other reads are needed. <see cref="EncodeReads"/> is then called again.</summary>
    protected virtual bool TryWidenReads(ResultCursor values) => false;

    /// <summary>
    /// Encodes the writes and their conditions; nothing if no key has to change. Returns an error text, or null.
    /// </summary>
    protected abstract string? EncodeWrites(RespSession session, ref ResultCursor values, CommandSink sink);

    protected abstract void Reply(RespWriter writer);

    protected sealed override bool Continue(RespSession session, RespOperation operation, ref ResultCursor results) =>
        IsWriting ? AfterWrite(session, operation, ref results) : AfterRead(session, operation, ref results);

    private bool AfterRead(RespSession session, RespOperation operation, ref ResultCursor results)
    {
        _operation = operation;
        _deadline ??= operation.Deadline;
        _spentBytes += operation.Result.Length;
        if (TryWidenReads(results))
            return !TryReadAgain(session, operation);

        using var sink = new CommandSink();
        sink.Begin(operation.Command, isOnePartition: false);
        sink.IsAllOrNothing = true;
        if (EncodeWrites(session, ref results, sink) is { } error)
            session.Writer.Error(error);
        else if (sink.Count == 0)
            Reply(session.Writer);
        else
        {
            Submit(session, operation, sink, OperationKind.Write);
            // The write belongs to the operation that was counted for its read.
            session.CountBytes(operation.Command.Length);
            _spentBytes += operation.Command.Length;
            return false;
        }

        return true;
    }

    private bool AfterWrite(RespSession session, RespOperation operation, ref ResultCursor results)
    {
        if (results.Overall.Status == ResultStatus.Ok
            || (results.Overall.Status == ResultStatus.ConditionFailed && EndsOnFailedCondition(results.Overall.FailedNumber)))
            Reply(session.Writer);
        else if (results.Overall.Status != ResultStatus.ConditionFailed)
            Replies.TryWriteError(session, results.Failure);
        else
            return !TryReadAgain(session, operation);

        return true;
    }

    /// <summary>Begins the next attempt. Returns false if there were too many; the error is written then.</summary>
    private bool TryReadAgain(RespSession session, RespOperation operation)
    {
        if (++_attempts == MaxAttempts || (_spentBytes > MaxWastedBytes && session.Server.Executor.Now >= _deadline))
        {
            session.Writer.Error($"TRYAGAIN other clients changed the keys during each of {_attempts} attempts; nothing was changed");
            return false;
        }

        // The read may wait for memory, and the buffer of a failed write has no allotment.
        operation.Command.Dispose();
        using var sink = new CommandSink();
        sink.Begin(operation.Command, isOnePartition: false);
        EncodeReads(sink);
        Submit(session, operation, sink, OperationKind.Read);
        session.CountOperation(operation.Command.Length);
        return true;
    }

    /// <summary>Addresses each step by its own keys: values can name further keys, and a partition can be split between two steps.</summary>
    private void Submit(RespSession session, RespOperation operation, CommandSink sink, OperationKind kind)
    {
        IsWriting = kind == OperationKind.Write;
        var several = IsWriting ? RoutersOfWrites : null;
        var keys = new RequestKeys(session.Keys);
        var isOnePartition = several is null && sink.TryAddKeys(ref keys);
        var isBatch = sink.Complete(mustBeBatch: !isOnePartition);
        if (isOnePartition)
            operation.Address(keys);
        else if (several is not null)
            operation.AddressTransaction(several);
        else
            operation.AddressTransaction(session.Keys);
        // A read in several partitions is a transaction.
        operation.Kind = isOnePartition ? kind : OperationKind.Write;
        operation.HasDates = sink.HasDates;
        operation.Plan = Plan with { IsBatch = isBatch, IsSlow = IsSlow, WorkBytes = WorkBytes };
    }
}
