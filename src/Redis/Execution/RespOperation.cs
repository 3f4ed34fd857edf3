using System.Diagnostics;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Hosting.Audit;
using RaftKv.Redis.Channels;

namespace RaftKv.Redis.Execution;

/// <summary>
/// A submitted command of a connection, with the plan for its reply. The connection reuses these objects.
/// Invariant: while the operation is <see cref="OperationStage.InFlight"/>, the connection touches neither its command nor its result
/// (RespConnectionTests, PendingOperationsTests).
/// </summary>
internal sealed class RespOperation(PendingOperations pending) : Operation
{
    private const int MaxKeptBuffer = 16 << 10, UsualBuffer = 4 << 10;

    /// <summary>Results up to this length are not counted against limits, because the number of operations limits them.</summary>
    public const int UncountedResultBytes = RequestMemory.ShortResultBytes;

    private volatile OperationStage _stage;

    /// <summary>Set by <see cref="PendingOperations"/> only.</summary>
    public OperationStage Stage { get => _stage; set => _stage = value; }

    /// <summary>The operation whose reply follows this one's; null for the last.</summary>
    public RespOperation? Following { get; set; }

    public ReplyPlan Plan { get; set; }

    /// <inheritdoc cref="CommandSink.AuditAction"/>
    public string? AuditAction { get; set; }

    /// <summary>The command in the cluster's audit log; null if it is not there.</summary>
    public AuditAction? Audit { get; set; }

    /// <summary>Name of the client's command.</summary>
    public string Name { get; set; } = "";

    /// <summary>Number of the arguments of the client's command; 0 for a transaction or a local command.</summary>
    public int Arguments { get; set; }

    /// <summary>Timestamp of <see cref="Stopwatch"/> at which the command began; 0 if it is not measured.</summary>
    public long StartedAt { get; set; }

    /// <summary>The span of the command; null if it is not traced.</summary>
    public Activity? Span
    {
        get;
        set
        {
            field = value;
            Trace = value is { Recorded: true } ? value.Context : default;
        }
    }

    /// <summary>True if the client requested no reply.</summary>
    public bool IsSilent { get; set; }

    /// <summary>True if the completion wakes the connection. Set on the last operation of a submission, and on an EXEC with messages.</summary>
    public bool WakesConnection { get; set; }

    /// <summary>True for the operation whose reply is next. Its result is always accepted.</summary>
    public bool IsNext { get; set; }

    public string Tenant { get; set; } = "";

    /// <summary>The allotment for a long command; otherwise null.</summary>
    public MemoryAccount.Allotment? InputMemory { get; set; }

    /// <summary>Bytes of the result that count against limits.</summary>
    public int CountedBytes => Result.Length > UncountedResultBytes ? Result.Length : 0;

    /// <summary>Results of earlier steps that the command holds, such as the keys of KEYS.</summary>
    public long StepBytes => Plan.Steps is { } steps and not BlockingCommand ? steps.Bytes : 0;

    /// <summary>True for a write whose reply may contain a value.</summary>
    public bool ReturnsValue { get; set; }

    /// <summary>The allotment for a long result and its reply; otherwise null.</summary>
    public MemoryAccount.Allotment? ReplyMemory { get; set; }

    /// <summary>Length of the result for which a read has had no memory; otherwise 0.</summary>
    public long LackedBytes { get; set; }

    /// <summary>True if the reply has waited for other nodes. The command has no further step then.</summary>
    public bool HasWaited { get; private set; }

    /// <summary>True for a command with one step on keys of one partition, which can be in an <see cref="OperationChain"/>.</summary>
    public bool CanBeChained { get; set; }

    /// <summary>True if the command may travel in a <see cref="SharedRequest"/>.</summary>
    public bool CanShare { get; set; }

    /// <summary>If the command <see cref="CanShare"/>: the hash of the key that it writes, or null for a read.</summary>
    public ulong? WrittenKey { get; set; }

    /// <summary>If the command <see cref="CanShare"/>: true if it changes a collection, whose changes have no value in a watch.</summary>
    public bool WritesElements { get; set; }

    /// <summary>The request that carries this operation as its first one; otherwise null.</summary>
    public SharedRequest? Carrier { get; set; }

    /// <summary>True if the operation has not run, and waits for the replies before it: its chain broke, or it could not join them.</summary>
    public bool IsHeldBack { get; set; }

    /// <summary>True if the operation is done without a result, and has to be submitted when it is the first.</summary>
    public bool IsDeferred => IsHeldBack || Status == OperationStatus.Deferred;

    /// <summary>True for a deferred operation that has further steps, or a long result, which may be the only copy of its data.</summary>
    public bool NeedsClient => Plan.Steps is not null || NeededBytes > 0 || LackedBytes > 0;

    /// <summary>True if the next command is one that the node has answered itself.</summary>
    public bool PrecedesLocalCommand { get; set; }

    /// <summary>The replies of such commands, which are sent after this operation's reply; null if there never were any.</summary>
    public PooledBuffer? LaterReplies { get; set; }

    public bool IsExec { get; set; }

    /// <summary>For an EXEC: the replies of its commands.</summary>
    public ExecReplies ExecReplies => field ??= new ExecReplies();

    /// <summary>Memory of <see cref="LaterReplies"/> and <see cref="ExecReplies"/> that the connection has counted, bytes.</summary>
    public long ReplyBytes { get; set; }

    public void Reset(bool keepsLarge)
    {
        var kept = keepsLarge ? MaxKeptBuffer : UsualBuffer;
        WakesConnection = false;
        IsSilent = false;
        IsNext = false;
        HasWaited = false;
        ReturnsValue = false;
        HasDates = false;
        CanBeChained = CanShare = false;
        WrittenKey = null;
        IsHeldBack = false;
        PrecedesLocalCommand = false;
        ReplyBytes = LackedBytes = 0;
        InputMemory?.Dispose();
        InputMemory = null;
        LaterReplies?.Dispose();
        if (IsExec)
            ExecReplies.Clear(keepsLarge);
        IsExec = false;
        Arguments = 0;
        Plan = default;
        AuditAction = null;
        Audit = null;
        // An idle connection does not keep the buffers of a large value. Decided by capacity, because a result that was
        // too long has been cleared.
        if (Command.Capacity > kept)
            Command.Dispose();
        else
            Command.Clear();
        if (Result.Capacity > kept)
            Result.Dispose();
        else
            Result.Clear();
    }

    /// <summary>Delays the reply until a question has ended; it is then written again. False without a question.</summary>
    public bool WaitsFor(NodeQuestion? question)
    {
        if (question is null)
            return false;
        pending.WaitFor(this, question);
        HasWaited = true;
        return true;
    }

    public void Release()
    {
        Command.Dispose();
        Result.Dispose();
    }

    protected override bool HasTimeoutPerTurn => true;

    protected override int MaxTransactionResultBytes => 2 * CommandLimits.ResultCeiling;

    protected override bool NeedsResultLength => pending.Results.IsBusy;

    protected override bool HasRoom(int resultBytes) => pending.HasRoom(this, resultBytes);

    protected override void OnCompleted() => pending.OnCompleted(this);

    /// <summary>Reserves for the present <see cref="StepBytes"/> of the first operation, without waiting.</summary>
    public bool TryReserveStep() => ReserveStep?.Invoke(StepBytes) ?? pending.Results.TryReserve(this, Result.Length, isNext: true);

    /// <summary>Reserves the bytes of a step for an operation that belongs to no connection; otherwise null.</summary>
    public Func<long, bool>? ReserveStep { get; init; }
}
