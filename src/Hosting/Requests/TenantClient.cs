using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Requests;

/// <summary>
/// Sends the requests of one tenant: rent an operation, encode its command, run it, and read its result. The features add their requests as
/// extension methods in their own folders. The client needs an executor and a router, but no node or replica. Thread-safe.
/// </summary>
internal sealed class TenantClient(
    IOperationExecutor executor,
    IKeyRouter keys,
    CommandLimits limits,
    TimeSpan timeout,
    TenantLimiter? limiter = null,
    ClientContext? context = null)
{
    private volatile IOperationExecutor _executor = executor;

    // Completes when all writes that have waited for a feature level are submitted or have failed.
    private Task _delayedWrites = Task.CompletedTask;

    // The client from which this one was pinned. The two keep one order of delayed writes.
    private TenantClient? _parent;

    public IOperationExecutor Executor => _executor;

    public IKeyRouter Keys => keys;

    public CommandLimits Limits => Context.ReportedLimits ?? limits;

    /// <summary>Timeout of a request that has none of its own.</summary>
    public TimeSpan Timeout => timeout;

    /// <summary>The tenant's quota of operations; null for the library's own requests.</summary>
    public TenantLimiter? Limiter => limiter;

    /// <summary>True if a later page of a listing would wait for the quota now.</summary>
    public bool IsPaced => limiter?.TimeUntilHalfFull > TimeSpan.Zero;

    /// <summary>Null unless the client serves one call: see <see cref="AdmitOnce"/>.</summary>
    public QuotaAdmission? Admission { get; private init; }

    /// <inheritdoc cref="Operation.IsForReader"/>
    public bool IsForReader { get; private init; }

    /// <summary>Keeps the tenant's limits up to date while this object is in use.</summary>
    public object? LimiterUser { get; init; }

    /// <summary>Set if this client was opened to create its tenant. The task returns null, or the reason for a failure.</summary>
    public Task<string?>? Creation { get; init; }

    /// <summary>Returns the <see cref="PendingOperation{T}.HasRoomFor"/> of each operation; null if the results are the application's.</summary>
    public Func<Func<int, bool>>? ReserveResult { get; private init; }

    /// <summary>Name of the tenant whose quota applies; null for the library's own requests.</summary>
    public string? Name => limiter?.Name;

    public ClientContext Context { get; } = context ?? new ClientContext(ClientClock.Of(executor));

    public ClientClock Clock => Context.Clock;

    public LevelGate? Level => Context.Level;

    public WriteOrder Order => field ??= WriteOrder.Of(keys.ByName);

    /// <summary>Fires when the tenant of a pinned client is known to be dropped. Read it after an answer. Callbacks must be quick.</summary>
    public CancellationToken Dropped => keys is PinnedRouter pinned ? pinned.Dropped : default;

    /// <inheritdoc cref="WallTime.Of"/>
    public long WallNow => WallTime.Of(_executor);

    /// <summary>Returns the result of a completed operation, or throws. Of a write that was wrapped into a batch, it is the write's own.</summary>
    public static CommandResult ReadResult<T>(PendingOperation<T> operation)
    {
        TenantChecks.ThrowUnlessCompleted(operation);
        var result = new CommandResult(operation.Result.Span);
        if (operation.Wrapped is null)
            return result;
        return result.Status == ResultStatus.Ok ? result.Batch.First : HasFailedCommand(result) ? result.FailedResult : result;
    }

    /// <summary>Like <see cref="ReadResult"/>, and throws for any status but Ok.</summary>
    public static CommandResult ReadOk<T>(PendingOperation<T> operation)
    {
        var result = ReadResult(operation);
        return result.Status == ResultStatus.Ok ? result : throw TenantChecks.ErrorOf(result, operation.Request);
    }

    /// <summary>True if a command has failed its batch. False for a failed condition, and for a refusal of the whole batch.</summary>
    public static bool HasFailedCommand(CommandResult batch) =>
        batch is { Status: not (ResultStatus.Ok or ResultStatus.Conflict), Body.Length: > CommandResult.HeadSize, FailedOnCondition: false };

    /// <summary>True if the caller has no room for the result. Nothing was changed then.</summary>
    public static bool LacksRoom(Operation operation) => operation.Status == OperationStatus.Deferred;

    /// <summary>Sends later operations to another executor.</summary>
    public void SetExecutor(IOperationExecutor next) => _executor = next;

    /// <summary>
    /// Returns a client for work of several requests. It stays with one tenant, and never reaches a later one of the same name.
    /// </summary>
    /// <param name="id">Id of a tenant whose record the router has had; 0 for the tenant that answers first.</param>
    public TenantClient Pin(uint id = 0) => keys is not TenantRouter { IsDefault: false } named ? this
        : new(_executor, new PinnedRouter(named, id), limits, timeout, limiter, Context)
        {
            LimiterUser = LimiterUser,
            Creation = Creation,
            IsForReader = IsForReader,
            _parent = this,
        };

    /// <summary>Returns a pinned client for one call of several requests. They wait for the quota in the first half of the timeout.</summary>
    public TenantClient AdmitOnce(TimeSpan? ownTimeout) => limiter is null || Admission is not null || !(limiter.LimitsOperations || Context.IsRemote)
        ? Pin()
        : new(_executor, Pin().Keys, limits, timeout, limiter, Context)
        {
            LimiterUser = LimiterUser,
            Creation = Creation,
            ReserveResult = ReserveResult,
            IsForReader = IsForReader,
            Admission = new QuotaAdmission(_executor.Now + (TenantChecks.Nanoseconds(ownTimeout, timeout) / 2)),
            _parent = _parent ?? this,
        };

    /// <summary>Returns a pinned client for reads whose results need memory. Without room, a read is unavailable.</summary>
    public TenantClient WithResultMemory(Func<Func<int, bool>> reserve) => CopyPinned(reserve, IsForReader);

    /// <summary>Returns a pinned client for the requests of a read-only token.</summary>
    public TenantClient ForReader() => CopyPinned(ReserveResult, isForReader: true);

    /// <summary>True if a read of a key would be refused, so that no shortcut may serve it.</summary>
    public bool Hides(ReadOnlySpan<byte> key) => IsForReader && LibraryKeys.IsSecret(key);

    /// <summary>True if the other client was opened with the same name.</summary>
    public bool IsSameTenant(TenantClient other) => keys.IsSameTenant(other.Keys);

    /// <summary>Keeps pinned work with the tenant of a handle that takes part in it. False if the handle was opened with another name.</summary>
    /// <exception cref="UnknownTenantException">The two are pinned to different tenants of one name.</exception>
    public bool TryJoin(TenantClient handle)
    {
        if (!IsSameTenant(handle))
            return false;
        if (keys is PinnedRouter own && handle.Keys is PinnedRouter { Id: not 0 and var id })
        {
            own.OnReached(id);
            if (!own.Allows(id))
                throw UnknownTenantException.Because($"tenant {Name} was dropped");
        }

        return true;
    }

    /// <summary>Returns the partition and the group of a key, as the router knows them.</summary>
    public PartitionRoute RouteOf(ReadOnlySpan<byte> key) => keys.RouteOf(keys.HashOf(key));

    public void CheckKey(ReadOnlyMemory<byte> key) => TenantChecks.Key(Limits, key.Length);

    /// <summary>Returns an operation that is addressed to a key.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public PendingOperation<T> Rent<T>(ReadOnlySpan<byte> key, OperationKind kind, TimeSpan? ownTimeout, bool continues = false)
    {
        var operation = Rent<T>(kind, ownTimeout, continues);
        operation.Address(keys, keys.HashOf(key));
        return operation;
    }

    /// <summary>If <paramref name="continues"/> is true, the quota has admitted the operation with an earlier one. Only its bytes count.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public PendingOperation<T> Rent<T>(OperationKind kind, TimeSpan? ownTimeout, bool continues = false)
    {
        var operation = RentWithoutQuota<T>(kind, ownTimeout);
        if (limiter is null)
            return operation;
        operation.IsFollowUp = continues;
        operation.QuotaRefusal = continues ? null : limiter.OperationRefusal;
        if (Context.Metrics is { MeasuresCalls: true } metrics)
            operation.BeginMeasurement(metrics, limiter.Name);
        if (!continues && (operation.QuotaRefusal is not null || Admission is not null || Context.IsRemote) && !TryAdmit(operation))
            return operation;
        if (!continues)
            limiter.CountOperations();
        operation.Limiter = limiter;
        return operation;
    }

    /// <summary>Returns an operation that is neither counted nor measured, because the library decides how often it is sent.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public PendingOperation<T> RentWithoutQuota<T>(OperationKind kind, TimeSpan? ownTimeout = null)
    {
        if (kind == OperationKind.Write)
            Order.BeforeWrite();
        var operation = PendingOperation<T>.Rent();
        operation.Client = this;
        operation.IsFollowUp = true;
        operation.IsForReader = IsForReader;
        operation.Kind = kind;
        operation.Deadline = _executor.Now + TenantChecks.Nanoseconds(ownTimeout, timeout);
        return operation;
    }

    /// <summary>Submits an operation: see <see cref="PendingOperation{T}.RunAsync"/>.</summary>
    public ValueTask<T> RunAsync<T>(PendingOperation<T> operation, Func<PendingOperation<T>, T> read, CancellationToken cancellationToken)
    {
        if (ReserveResult is { } reserve)
            operation.HasRoomFor = reserve();
        return operation.RunAsync(_executor, read, cancellationToken);
    }

    /// <summary>Runs an operation when the cluster has the feature level of its command. Waits only if the level can come by itself.</summary>
    public ValueTask<T> RunAtLevelAsync<T>(PendingOperation<T> operation, Func<PendingOperation<T>, T> read, CancellationToken cancellationToken)
    {
        var level = CommandEnvelope.Level(operation.Command.Span);
        var isBehindOthers = !Volatile.Read(ref (_parent ?? this)._delayedWrites).IsCompleted && KeepsOrder(operation, level);
        return (_executor.MayHaveLevel(level) && !isBehindOthers) || cancellationToken.IsCancellationRequested
            ? RunAsync(operation, read, cancellationToken)
            : RunWhenRaisedAsync(operation, level, read, cancellationToken);
    }

    /// <summary>
    /// Runs an operation when it has no obstacle. Waits at the <see cref="LevelGate"/> while <paramref name="isTemporary"/> holds, at most
    /// until the deadline. An obstacle that remains is the message of an <see cref="UnavailableException"/>.
    /// The gate wakes its waiters in any order. Those with <paramref name="keepsOrder"/> are submitted in the order of their calls.
    /// </summary>
    public async ValueTask<T> RunWhenAllowedAsync<T>(
        PendingOperation<T> operation,
        Func<string?> findObstacle,
        Func<bool> isTemporary,
        Func<PendingOperation<T>, T> read,
        CancellationToken cancellationToken,
        bool keepsOrder = false)
    {
        var turn = new Turn();
        var earlier = keepsOrder ? Interlocked.Exchange(ref (_parent ?? this)._delayedWrites, turn.Task) : Task.CompletedTask;
        try
        {
            var left = TimeSpan.FromTicks((operation.Deadline - _executor.Now) / TimeSpan.NanosecondsPerTick);
            if (Level is { } gate)
                await gate.WaitAsync(IsDecided, left, cancellationToken).ConfigureAwait(false);
            // RunAsync refuses the operation of a disposed node.
            if (!_executor.IsDisposed && findObstacle() is { } obstacle)
                throw DescribeObstacle(obstacle, Level is not null && isTemporary());
            await earlier.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        catch
        {
            EndTurn();
            operation.Return();
            throw;
        }

        ValueTask<T> answer;
        try
        {
            answer = RunAsync(operation, read, cancellationToken);
        }
        finally
        {
            EndTurn();
        }

        return await answer.ConfigureAwait(false);

        void EndTurn() => _ = earlier.ContinueWith(
            _ => Clock.Continue(turn), CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);

        bool IsDecided() => _executor.IsDisposed || findObstacle() is null || !isTemporary();
    }

    /// <summary>Gives an encoded command its kind that no quota of keys or bytes refuses, if the cluster has the feature level.</summary>
    public void WaiveQuota(Span<byte> command, CommandKind kind) => CommandEnvelope.SetKind(command, Prefer(kind));

    /// <summary>Returns a variant of a command if the cluster has its level, and otherwise the plain kind.</summary>
    public CommandKind Prefer(CommandKind variant) => _executor.FeatureLevel >= FeatureLevel.Of(variant) ? variant : variant.ToPlain();

    /// <summary>Shows in the health check that a service of this tenant waits. Returns true if the caller should log the reason.</summary>
    /// <param name="service">Name of the service.</param>
    /// <param name="reason">Reason without stored values.</param>
    /// <param name="pause">Time before the service's next request.</param>
    public bool ReportProblem(string service, string reason, TimeSpan pause) =>
        Context.Problems.Report($"{service} of tenant {Name}", reason, pause + timeout);

    private TenantClient CopyPinned(Func<Func<int, bool>>? reserve, bool isForReader) => new(_executor, Pin().Keys, limits, timeout, limiter, Context)
    {
        LimiterUser = LimiterUser,
        Creation = Creation,
        ReserveResult = reserve,
        IsForReader = isForReader,
    };

    /// <summary>An obstacle that would pass by itself stays while the node has not started, or the catalogue has no leader.</summary>
    private UnavailableException DescribeObstacle(string obstacle, bool isTemporary) =>
        isTemporary && PartitionRoute.Catalogue.Group is var group && !_executor.IsLeaderReachable(group)
            ? new(UnavailableCause.NoLeader, $"Group {group} does not answer: {_executor.DescribeSilence(group)}. {obstacle}")
            : new(UnavailableCause.Maintenance, obstacle);

    private bool TryAdmit<T>(PendingOperation<T> operation) =>
        (Admission ?? QuotaAdmission.Overdue)?.TryAdmit(operation) ?? operation.QuotaRefusal is null;

    // A method of its own, so that the usual path allocates no closure.
    private ValueTask<T> RunWhenRaisedAsync<T>(
        PendingOperation<T> operation, int level, Func<PendingOperation<T>, T> read, CancellationToken cancellationToken) =>
        RunWhenAllowedAsync(operation, () => FindLevelObstacle(operation, level), () => !Level!.IsBlocked(level), read, cancellationToken,
            KeepsOrder(operation, level));

    private bool KeepsOrder(Operation operation, int level) =>
        operation.Kind == OperationKind.Write && level > FeatureLevel.First && Level is not null;

    private string? FindLevelObstacle(Operation operation, int level)
    {
        // A write above the level of its group would delay the writes of all tenants.
        if (Level is { } gate && (gate.Current >= level || (operation.Kind != OperationKind.Write && gate.IsReached(level))))
            return null;
        var feature = CommandEnvelope.Kind(operation.Command.Span) switch
        {
            CommandKind.Scan => "Reverse scans",
            CommandKind.CountRange => "Counts of ranges",
            _ when CommandTable.HasCommand(operation.Command.Span, static (kind, _) => kind == CommandKind.DeleteListed) => "Deletions of ranges",
            _ when CommandTable.HasCommand(operation.Command.Span, static (kind, _) => kind == CommandKind.RangeRequire) => "Ranges in transactions",
            CommandKind.GuardSet or CommandKind.ListGuards => "Guards of record sets",
            CommandKind.TakePermits => "Rate limiters",
            >= CommandKind.QueueAdd and <= CommandKind.QueueClear => "Queues",
            _ when CommandTable.HasCommand(operation.Command.Span, static (kind, _) => kind is CommandKind.QueuePost or CommandKind.QueueCancel) =>
                "Due dates and cancellations of messages",
            _ when CommandTable.HasCommand(operation.Command.Span, static (kind, _) => kind is CommandKind.QueueImport or CommandKind.StreamImport) =>
                "Imports of queues and of consumers",
            _ => "Collections",
        };
        return $"{feature} need feature level {level}, which the cluster does not have: "
            + $"{Level?.DescribeObstacle(level) ?? "upgrade all nodes"}. Nothing was changed.";
    }

    /// <summary>Completes when the next delayed write may be submitted.</summary>
    private sealed class Turn : TaskCompletionSource, IPoolWork
    {
        void IPoolWork.Run() => SetResult();
    }
}
