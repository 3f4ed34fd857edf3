using System.Diagnostics;
using System.Runtime.CompilerServices;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups;

/// <summary>Kinds of operations.</summary>
public enum OperationKind : byte
{
    /// <summary>Replicates and applies a command.</summary>
    Write,

    /// <summary>Runs a read-only command, linearizably.</summary>
    Read,

    /// <summary>Runs a read-only command on the present state of this node's replica.</summary>
    StaleRead,

    /// <summary>Changes the replicas of a group: <c>NodeRuntime.ChangeReplicasAsync</c>. It has no command.</summary>
    ChangeReplicas,
}

/// <summary>Outcomes of an operation. No other outcome is ever reported.</summary>
public enum OperationStatus : byte
{
    /// <summary>The operation is not complete.</summary>
    Pending,

    /// <summary>The command was applied, or refused without effect. The result says which.</summary>
    Completed,

    /// <summary>
    /// The command had no effect and never will: no leader accepted it before the deadline, or the node is overloaded
    /// or stopping.
    /// </summary>
    Unavailable,

    /// <summary>
    /// The deadline passed after a leader may have received the command. The command may have taken effect, or still
    /// may.
    /// </summary>
    OutcomeUnknown,

    /// <summary>
    /// The operation had no effect; submit it again. The caller had no room for the result of a read (<see cref="Operation.HasRoom"/>),
    /// the result of a write would have exceeded the limit in its <see cref="Operation.Place"/>, or its predecessor in an
    /// <see cref="OperationChain"/> has not run.
    /// </summary>
    Deferred,
}

/// <summary>
/// One request on its way through a node. The caller sets <see cref="Kind"/>, the command and the address, and submits
/// the operation to <see cref="IOperationExecutor"/>. The node completes it once and calls <see cref="OnCompleted"/>.
/// The caller may then use the object again.
/// </summary>
/// <remarks>
/// The address is a fixed <see cref="Route"/>, or keys that a router finds (<see cref="Address(IKeyRouter, ulong)"/>
/// and the methods after it). With a router the operation follows its partition if that moves to another group.
/// Invariant: operations that one thread submits to one group are proposed in the order of submission
/// (ForwardedOperationTests).
/// Invariant: an operation is completed exactly once (checked at run time).
/// </remarks>
public abstract class Operation
{
    /// <summary>The refusal after <see cref="TryReserveMemory"/>.</summary>
    internal static readonly Refusal NoMemory =
        new(RefusalKind.Overloaded, "too many requests of this tenant wait in the memory of this node; this one had no effect");

    /// <summary>Approximate memory of an operation without its command.</summary>
    private const int OwnBytes = 512;

    private (RequestMemory? Memory, string Tenant, int Bytes) _reserved;
    private IKeyRouter? _router;
    private IReadOnlyList<IKeyRouter>? _routersOfParts;
    private uint[]? _groupsOfResults;

    // True from the moment at which the router sends the operation until the group completes it.
    private bool _isDispatched;

    // Milliseconds that the dates in the command are behind the wall clocks.
    private long _dateShift;

    public OperationKind Kind { get; set; }

    /// <summary>The operation's place in a chain; default if it is in none. Must not be changed until completion.</summary>
    public ChainPlace Place { get; set; }

    /// <summary>
    /// The encoded command (<see cref="CommandEnvelope"/>). The node writes the partition and the identity into it.
    /// Must not be changed until completion.
    /// </summary>
    public PooledBuffer Command { get; } = new();

    /// <summary>
    /// True if the command contains dates (<see cref="ExpiryMode.At"/>). The caller encodes them as time of the wall clocks. The node
    /// converts them to the log time of the group, which the caller may not know yet (GroupTimeTests). Set it with the command.
    /// </summary>
    public bool HasDates
    {
        get;
        set => (field, _dateShift) = (value, 0);
    }

    /// <summary>True if the caller has a read-only token. It then gets the result as <see cref="ReaderView"/> allows.</summary>
    public bool IsForReader { get; set; }

    /// <summary>The shift of dates with which the caller has predicted the result. See <see cref="GroupTime.ShiftNear"/>.</summary>
    public long PreferredDateShift { get; set; }

    /// <summary>Monotonic nanoseconds after which the operation ends as Unavailable or OutcomeUnknown.</summary>
    public long Deadline { get; set; } = long.MaxValue;

    /// <summary>
    /// Monotonic nanoseconds before which the shard does not process the operation, for delayed retries; 0 for no
    /// delay.
    /// </summary>
    public long NotBefore { get; set; }

    /// <summary>
    /// The span of the request that the operation belongs to; default if it is not sampled. The leader adds its own span
    /// below it.
    /// </summary>
    public ActivityContext Trace { get; set; }

    /// <summary>
    /// The partition and group that the operation is sent to. Setting it removes the router: the operation then does
    /// not follow its partition.
    /// </summary>
    public PartitionRoute Route
    {
        get;
        set
        {
            field = value;
            (_router, _routersOfParts, IsTransaction) = (null, null, false);
        }
    }

    public uint Group => Route.Group;

    /// <summary>Index of the partition among its tenant's partitions; null if the route depends on a key.</summary>
    public int? PartitionIndex { get; private set; }

    /// <summary>Hash of the key that the route depends on.</summary>
    public ulong KeyHash { get; internal set; }

    /// <summary>True if all keys of the operation have this hash. They stay together when partitions are divided.</summary>
    public bool HasSingleHash { get; private set; }

    /// <summary>True for a batch whose keys may be in several partitions.</summary>
    public bool IsTransaction { get; private set; }

    public OperationStatus Status { get; internal set; }

    /// <summary>The encoded result, if <see cref="Status"/> is Completed.</summary>
    public PooledBuffer Result { get; } = new();

    /// <summary>For an operation that is Deferred because of the limit in its <see cref="Place"/>: the length of its result. Otherwise 0.</summary>
    public int NeededBytes { get; internal set; }

    /// <summary>The reason for Unavailable or OutcomeUnknown; null if completed.</summary>
    public Refusal? Refusal { get; internal set; }

    public string? Reason => Refusal?.Reason;

    /// <summary>
    /// The exception that ended the operation as OutcomeUnknown, if that was a defect of this node; otherwise null.
    /// </summary>
    public Exception? Defect { get; private set; }

    /// <summary>Identity of a write, once the node has accepted it.</summary>
    public RequestId Request { get; internal set; }

    /// <summary>True if the operation is Unavailable because a division of its partition has separated its keys.</summary>
    public bool IsPartitionDivided => IsRefusedAs(RefusalKind.PartitionSplit);

    /// <summary>True if the operation is Unavailable because its tenant does not exist.</summary>
    public bool IsTenantMissing => IsRefusedAs(RefusalKind.NoTenant);

    /// <summary>Place of the operation among all that were submitted to its router.</summary>
    internal long Ticket { get; set; }

    /// <summary>The flight that counts the operation until it ends or returns to its router; null if there is none.</summary>
    internal Flight? Flight { get; set; }

    // The shard that owns the operation uses the following properties.

    /// <summary>Number of completions. A reference with an earlier number means an earlier use of the object.</summary>
    internal int Generation { get; private set; }

    /// <summary>Receives the status of the next completion, for code that reads it after the caller may have used the object again.</summary>
    internal StrongBox<OperationStatus>? StatusCopy { get; set; }

    /// <summary>The state of a write. A change must be one of the <see cref="WriteTransitions"/>.</summary>
    internal WriteState WriteState
    {
        get;
        set
        {
            Invariant.That(field.CanBecome(value), $"a write on group {Group} went from {field} to {value}");
            field = value;
        }
    }

    /// <summary>Sequence number in the client session; 0 until it is assigned.</summary>
    internal ulong Sequence { get; set; }

    /// <summary>
    /// True for a write that got a second identity, because its session had ended or was full. Sequence numbers no longer
    /// ascend in the list of outstanding writes then.
    /// </summary>
    internal bool HasNewIdentity { get; set; }

    /// <summary>True if the leader has answered that a forwarded read waits there.</summary>
    internal bool IsHeld { get; set; }

    /// <summary>The tenant whose allowance counts a held write, or whose window counts a forwarded one.</summary>
    internal uint CountedFor { get; set; }

    /// <summary>The tenant whose backlog counts a write while it waits; null if it is urgent, or was submitted on the leader.</summary>
    internal uint? BacklogTenant { get; set; }

    /// <summary>Number of sends that a leader may have accepted, including this node. While it is 0, the operation has had no effect.</summary>
    internal int Attempts { get; set; }

    /// <summary>Number of the node that a write was forwarded to; 0 in every other state.</summary>
    internal ulong SentTo { get; set; }

    /// <summary>Request number under which a write was forwarded; 0 in every other state.</summary>
    internal ulong ForwardedAs { get; set; }

    /// <summary>Request number of an earlier copy of a write whose answer is overdue; 0 if there is none.</summary>
    internal ulong OverdueAs { get; set; }

    /// <summary>When the operation began to wait in the shard's queue or at the leader, monotonic nanoseconds.</summary>
    internal long WaitsSince { get; set; }

    /// <summary>For a read that waits for transactions: the applied index when it arrived; otherwise 0.</summary>
    internal ulong WaitsSinceIndex { get; set; }

    /// <summary>Records on disk that were read for this query; null if it has met none.</summary>
    internal FetchedRecords? Fetched { get; set; }

    /// <summary>The query's part of <see cref="RequestMemory.Reads"/>; null if it has needed none.</summary>
    internal MemoryAccount.Allotment? ReadMemory { get; set; }

    /// <summary>True if a result keeps its <see cref="ReadMemory"/> until the subclass calls <see cref="ReleaseFetched"/>.</summary>
    internal virtual bool KeepsReadMemory => false;

    /// <summary>The partition's flow while this is a write under way, or null. <see cref="Cost"/> is counted there.</summary>
    internal PartitionFlow? Flow { get; set; }

    /// <summary>True if the read has had slices. If it needs more after records came from disk, it does not wait for its share again.</summary>
    internal bool HasRunInSlices { get; set; }

    /// <summary>Cost of the write in <see cref="Flow"/>.</summary>
    internal long Cost { get; set; }

    /// <summary>Node for the group's lists of waiting operations. The operation owns it, so queueing allocates nothing.</summary>
    internal LinkedListNode<Operation> ListNode => field ??= new(this);

    /// <summary>True if a router sends the operation again when a group does not hold its partition.</summary>
    internal bool HasRouter => _router is not (null or FixedRoute);

    public IKeyRouter? Router => _router;

    /// <summary>Id of the tenant to which the operation was sent last; 0 if it was not sent, and for the default tenant.</summary>
    internal uint TenantId { get; set; }

    /// <summary>True if a write has its identity from its sender, and not from this node's session.</summary>
    internal virtual bool HasOwnIdentity => false;

    /// <summary>True if the operation passes its tenant's waiting requests, although its kind is not urgent.</summary>
    internal virtual bool SkipsFairQueue => false;

    /// <summary>The group of each result of a transaction; null for other operations.</summary>
    internal uint[]? GroupsOfResults => _groupsOfResults;

    /// <summary>True if the sender finds the partition again when a group does not hold it.</summary>
    internal virtual bool CanPartitionMove => false;

    /// <summary>True if a forwarded write will not run. It then waits for no turn, because its sender needs the answer to continue.</summary>
    internal virtual bool IsObsolete => false;

    /// <summary>True if <see cref="HasRoom"/> needs the length of a read's result before its first run. That costs a lookup.</summary>
    protected internal virtual bool NeedsResultLength => false;

    /// <summary>
    /// True if the timeout does not include the time in which earlier operations run one after the other, as for the commands of a pipeline.
    /// </summary>
    protected internal virtual bool HasTimeoutPerTurn => false;

    /// <summary>Bytes of all results of a transaction above which it is refused, if it only reads or its place has a limit.</summary>
    protected internal virtual int MaxTransactionResultBytes => int.MaxValue;

    private protected bool HasMoved => Result.Length > 0 && Result.Span[0] == (byte)ResultStatus.Moved;

    /// <summary>
    /// True if the caller has room for a read's result of this length. Without room, the read ends as Deferred. The result of a write is
    /// always delivered, so a caller limits it beforehand, by <see cref="Place"/>. Called on the same threads as <see cref="OnCompleted"/>.
    /// </summary>
    /// <param name="resultBytes">Length of the result; 0 if it is not known yet. A long result is announced before it is delivered.</param>
    protected internal virtual bool HasRoom(int resultBytes) => true;

    /// <summary>
    /// Called once, on a shard's thread or on a thread that reads from the disk. Must be quick, must not block and must
    /// not throw. The operation may be submitted again from within.
    /// </summary>
    protected internal abstract void OnCompleted();

    /// <summary>Addresses the operation to the partition that holds a tenant's keys with this hash.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Address(IKeyRouter keys, ulong hash)
    {
        (KeyHash, HasSingleHash, PartitionIndex) = (hash, true, null);
        Address(keys);
    }

    /// <summary>Addresses the operation to the partition that holds several keys, at least one.</summary>
    public void Address(in RequestKeys found)
    {
        (KeyHash, HasSingleHash, PartitionIndex) = (found.Hash!.Value, found.HaveSingleHash, null);
        Route = found.Route;
        _router = found.Router;
    }

    /// <summary>Addresses the operation to a partition by its index among the tenant's partitions.</summary>
    public void AddressPartition(IKeyRouter keys, int index)
    {
        (KeyHash, HasSingleHash, PartitionIndex) = (0, false, index);
        Address(keys);
    }

    /// <summary>
    /// Addresses the operation to a partition of a layout, which may be out of date. If that partition was split, the operation ends with
    /// <see cref="IsPartitionDivided"/>.
    /// </summary>
    public void AddressPartition(IKeyRouter keys, KeyLayout layout, int index)
    {
        ArgumentNullException.ThrowIfNull(keys);
        ArgumentNullException.ThrowIfNull(layout);
        var number = layout.Partitions[index].Number;
        AddressPartition(keys, index);
        if (Route.Partition != number)
            SetRoute(PartitionRoute.Unknown with { Partition = number });
    }

    /// <summary>Addresses a batch whose keys may be in several partitions. The node runs it as a transaction.</summary>
    public void AddressTransaction(IKeyRouter keys)
    {
        Route = PartitionRoute.Unknown;
        (KeyHash, HasSingleHash, PartitionIndex) = (0, false, null);
        (_router, IsTransaction) = (keys, true);
    }

    /// <summary>Addresses a batch whose keys may be in several databases.</summary>
    /// <param name="keys">The router for each condition of the batch, then for each command. The operation keeps a copy.</param>
    public void AddressTransaction(IReadOnlyList<IKeyRouter> keys)
    {
        ArgumentNullException.ThrowIfNull(keys);
        AddressTransaction(keys[0]);
        // Each attempt reads the routers on a shard's thread. A connection clears its list when its client is gone.
        _routersOfParts = [.. keys];
    }

    /// <summary>
    /// Returns the group that a result of a batch comes from. Its log time applies to the result's expiry time.
    /// </summary>
    public uint GroupOf(int result) => _groupsOfResults?[result] ?? Group;

    /// <summary>True if the operation is Unavailable for a reason of this kind.</summary>
    public bool IsRefusedAs(RefusalKind kind) => Status == OperationStatus.Unavailable && Refusal?.Kind == kind;

    /// <summary>Sets the groups of a transaction's results.</summary>
    internal void SetGroupsOfResults(uint[] groups) => _groupsOfResults = groups;

    /// <summary>Returns the router for one part of a transaction's batch. Parts are the conditions, then the commands.</summary>
    internal IKeyRouter RouterOfPart(int part) => _routersOfParts?[part] ?? _router!;

    /// <summary>
    /// Resets the outcome, writes the partition into the command and converts its dates. The node calls it for each submission.
    /// </summary>
    /// <param name="executor">Returns the log time of groups. Null if the command has no dates.</param>
    internal void Begin(IOperationExecutor? executor = null)
    {
        if (HasDates && executor is not null)
            ConvertDates(Route == PartitionRoute.Unknown ? 0 : executor.TimeOf(Group).WallLead);
        _groupsOfResults = null;
        // A change of replicas has no command.
        if (Command.Length > 0)
            CommandEnvelope.SetPartition(Command.WritableSpan, Route.Partition);
        Status = OperationStatus.Pending;
        Refusal = null;
        (IsHeld, Defect) = (false, null);
        WaitsSinceIndex = 0;
        NeededBytes = 0;
        Result.Clear();
    }

    /// <summary>Counts the operation's memory for its tenant until it ends. False if there is no room: the operation must be refused.</summary>
    internal bool TryReserveMemory()
    {
        if (_reserved.Memory is not null || _router?.Account is not ({ } memory, var tenant))
            return true;
        var bytes = Command.Capacity + OwnBytes;
        if (!memory.HasRoom(tenant, bytes) && !CommandEnvelope.Kind(Command.Span).IsUrgent())
            return false;
        memory.Add(tenant, bytes);
        _reserved = (memory, tenant, bytes);
        return true;
    }

    /// <summary>Writes the place into a command that has just got its identity. False if the operation has to be deferred.</summary>
    internal bool TryLink()
    {
        if (Place is { HasPredecessor: false, MaxResultBytes: > 0 })
            CommandLink.First(Place.MaxResultBytes).WriteTo(Command.WritableSpan);
        return Place.Chain?.TryLink(this) is not false;
    }

    /// <summary>Takes the result of a write. Returns the status with which to complete the operation.</summary>
    internal OperationStatus AcceptResult(ReadOnlySpan<byte> result)
    {
        Result.Clear();
        NeededBytes = Place.MaxResultBytes == 0 ? 0 : CommandLink.NeededBytes(result);
        if (NeededBytes > 0 || (Place.HasPredecessor && result is [(byte)ResultStatus.Cancelled, ..]))
            return OperationStatus.Deferred;
        Result.Write(result);
        return OperationStatus.Completed;
    }

    /// <summary>Converts the dates in the command to a log time. This replaces an earlier conversion.</summary>
    /// <param name="wallLead">See <see cref="GroupTime.WallLead"/>.</param>
    internal void ConvertDates(long wallLead)
    {
        var shift = new GroupTime(0, wallLead).ShiftNear(PreferredDateShift);
        if (shift != _dateShift)
            CommandTable.ShiftDates(Command.WritableSpan, _dateShift - shift);
        _dateShift = shift;
    }

    /// <summary>
    /// Completes the operation. If its group does not hold the partition, the router takes the operation over instead
    /// and sends it to the right group.
    /// </summary>
    internal void Complete(OperationStatus status, Refusal? reason)
    {
        Invariant.That(Status == OperationStatus.Pending, $"an operation on group {Group} was completed twice");
        Status = status;
        Refusal = reason;
        if (StatusCopy is { } copy)
            (copy.Value, StatusCopy) = (status, null);
        Generation++;
        Flow?.End(Cost);
        Flow = null;
        HasRunInSlices = false;
        ReleaseFetched(keepsResult: ReadMemory is not null && KeepsReadMemory && status == OperationStatus.Completed && !HasMoved);
        _isDispatched = false;
        if (status == OperationStatus.Completed && HasMoved && _router?.TryReroute(this) is true)
            return;
        if (TenantId != 0 && status is OperationStatus.Completed or OperationStatus.OutcomeUnknown)
            _router?.OnReached(TenantId);
        var flight = Flight;
        Flight = null;
        ReturnToCaller();
        flight?.Leave(isUnanswered: status is OperationStatus.Unavailable or OperationStatus.OutcomeUnknown);
    }

    /// <summary>Completes the operation as Unavailable instead of submitting it.</summary>
    public void Refuse(Refusal reason)
    {
        Begin();
        Status = OperationStatus.Unavailable;
        Refusal = reason;
        ReturnToCaller();
    }

    /// <summary>Completes another operation, which was not submitted because this one has carried its command. It has its result.</summary>
    /// <param name="number">The place of its command in this operation's batch.</param>
    protected void CompletePart(Operation part, int number, OperationStatus status)
    {
        ArgumentNullException.ThrowIfNull(part);
        (part.Status, part.Request, part.NeededBytes, part._groupsOfResults) = (status, Request, 0, null);
        (part.Refusal, part.Defect) = status == Status ? (Refusal, Defect) : default;
        if (status == OperationStatus.Completed && GroupOf(number) is var group && group != part.Group)
            part.SetRoute(part.Route with { Group = group });
        part.OnCompleted();
    }

    /// <summary>Ends the operation after an exception, so that a defect costs its caller the request, and no shard.</summary>
    internal void CompleteAfterDefect(Exception defect)
    {
        Defect = defect;
        Result.Clear();
        Complete(OperationStatus.OutcomeUnknown, new(RefusalKind.Fault, $"this node has a defect: {defect.Message}"));
    }

    internal void ReleaseFetched(bool keepsResult = false)
    {
        Fetched?.Release();
        Fetched = null;
        ReadMemory?.Shrink(keepsResult ? Result.Capacity : 0);
        if (!keepsResult)
            ReadMemory = null;
    }

    /// <summary>Completes an operation as if its group did not hold the partition, so that the router searches for it.</summary>
    internal void CompleteAsMoved()
    {
        CommandResult.Write(Result, ResultStatus.Moved);
        Complete(OperationStatus.Completed, null);
    }

    /// <summary>
    /// Completes an operation for a group that this node does not know. The group may have been removed, so an
    /// operation whose partition can move is rerouted.
    /// </summary>
    internal virtual void CompleteWithoutGroup()
    {
        if (!HasRouter && !CanPartitionMove)
            Complete(OperationStatus.Unavailable, new(RefusalKind.NoGroup, $"there is no group {Group}"));
        else
            CompleteAsMoved();
    }

    /// <summary>
    /// First step of <see cref="IOperationExecutor.Submit"/>. True if the operation's router has taken it over, and submits it in its turn.
    /// </summary>
    internal bool TryPassToRouter() => !_isDispatched && (_routersOfParts is null ? _router?.TrySubmit(this) is true : TryPassToRouterOfPart());

    /// <summary>Applies <see cref="ReaderView"/> to the outcome, if the operation <see cref="IsForReader"/>.</summary>
    internal void HideSecrets()
    {
        if (!IsForReader || Command.Length == 0)
            return;
        // The reason of a conflict names the key.
        if (Refusal is { } refusal && LibraryKeys.MayContainSecretName(System.Text.Encoding.UTF8.GetBytes(refusal.Reason)))
            Refusal = refusal with { Reason = "another transaction holds a key of the request" };
        if (Status != OperationStatus.Completed)
            return;
        try
        {
            if (ReaderView.TryFilter(Command.Span, Result))
                return;
            Refusal = Groups.Refusal.Secret;
        }
        catch (Exception e) when (e is InvalidDataException or OutOfMemoryException)
        {
            Refusal = new(RefusalKind.Fault, $"the result could not be checked: {e.Message}");
        }

        Status = OperationStatus.Unavailable;
        Result.Clear();
    }

    /// <summary>For a router: submits the operation to the group of its partition.</summary>
    internal void Dispatch(IOperationExecutor executor, PartitionRoute route, ushort tenure, Flight? flight)
    {
        SetRoute(route);
        Dispatch(executor, Kind == OperationKind.Write ? tenure : default, flight);
    }

    /// <summary>For a router: submits a batch whose keys are in several partitions.</summary>
    internal void DispatchTransaction(IOperationExecutor executor, Flight? flight)
    {
        AddressTransaction(_router!);
        Dispatch(executor, 0, flight);
    }

    /// <summary>For a router: ends the operation, which had no effect, with the reason.</summary>
    internal void CompleteUnrouted(Refusal reason)
    {
        (Status, Refusal) = (OperationStatus.Unavailable, reason);
        ReturnToCaller();
    }

    private bool TryPassToRouterOfPart() => _routersOfParts!.Any(router => router.TrySubmitWithOthers(this));

    private void ReturnToCaller()
    {
        HideSecrets();
        TenantId = 0;
        if (_reserved.Memory is { } memory)
        {
            memory.Add(_reserved.Tenant, -_reserved.Bytes);
            _reserved = default;
        }

        OnCompleted();
    }

    /// <summary>Changes the route, and keeps the router.</summary>
    private void SetRoute(PartitionRoute route)
    {
        var keys = _router;
        Route = route;
        _router = keys;
    }

    /// <summary>For a router: submits the operation as it is addressed. An exception ends the operation, and not the router.</summary>
    internal void Dispatch(IOperationExecutor executor, ushort tenure = 0, Flight? flight = null)
    {
        CommandEnvelope.SetTenure(Command.WritableSpan, tenure);
        Flight = flight;
        _isDispatched = true;
        var generation = Generation;
        try
        {
            executor.Submit(this);
        }
#pragma warning disable CA1031 // later operations may wait for this one, and this thread may not be the caller's
        catch (Exception defect) when (Generation == generation)
#pragma warning restore CA1031
        {
            Begin();
            CompleteAfterDefect(defect);
        }
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Address(IKeyRouter keys)
    {
        Route = PartitionIndex is { } index ? keys.RouteOfPartition(index) : keys.RouteOf(KeyHash);
        _router = keys;
    }
}
