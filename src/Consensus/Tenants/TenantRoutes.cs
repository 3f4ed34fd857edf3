using System.Text.Json;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// Routes of one tenant's keys, as this node knows them. A request waits here if the tenant's record has not been
/// read, or if a group does not have its partition. The record is then read from the catalogue, once for all waiting
/// requests, and the requests are sent again. Thread-safe.
/// Invariant: waiting requests are sent in their order and before the new routes are published, so later requests
/// cannot overtake them (TenantRoutesTests).
/// Invariant: a caller that was admitted to a tenant never reaches a later tenant with the same name
/// (TenantCommandTests).
/// Invariant: a request for several keys never reaches a half of a divided partition that has only some of them
/// (StaleRouteTests).
/// </summary>
/// <param name="executor">Executes requests.</param>
/// <param name="name">Name of the tenant.</param>
/// <param name="record">The tenant's record, if it is known. The caller was admitted to this tenant only.</param>
/// <param name="onMissing">Called if requests find no tenant. Returns null if it has created the tenant, else the reason
/// for the failure of the requests and whether the tenant does not exist. Null for a plain reason.</param>
public sealed class TenantRoutes(
    IOperationExecutor executor, string name, TenantRecord? record = null, Func<Task<(string Reason, bool HasNoTenant)?>>? onMissing = null)
    : IKeyRouter
{
    /// <summary>
    /// Minimum time in nanoseconds for reading the record. A slow network needs more: the read lasts until the first waiting request is
    /// past its deadline. Under load that request may have little time left, so the minimum doubles each time that a reachable leader has
    /// not answered.
    /// </summary>
    private const long ShortestReadTime = 250_000_000, LongestReadTime = 4_000_000_000;

    /// <summary>
    /// Pauses in nanoseconds between two reads while a partition moves. Each is twice as long as the previous one.
    /// </summary>
    private const long ShortestPause = 500_000, LongestPause = 32_000_000;

    private readonly Lock _gate = new();
    private readonly uint? _admittedTo = record?.Id;

    // Name for messages. Users do not know the names of databases.
    private readonly string _label = TenantDatabase.TenantOf(name);
    private readonly (IOperationExecutor, string, uint?) _tenant = (executor, name, record?.Id);
    private List<Operation> _waiting = [];
    private List<PendingRefresh> _refreshes = [];
    private volatile TenantMap? _map = record is null ? null : new TenantMap(record);
    private volatile TenantMap? _latest;
    private volatile int _partitions = record?.Partitions.Count ?? 1;
    private volatile int _version;
    private bool _isReading;

    // The latest read of the record. It ends when the first waiting request is past its deadline.
    private RecordRead? _read;

    // Current minimum time for a read.
    private long _readTime = ShortestReadTime;

    // Current pause. Used only while the record is being read.
    private long _pause = ShortestPause;

    public int Partitions => _partitions;

    public int Version => _version;

    public KeyLayout? Layout => _map?.Layout;

    public bool IsSameTenant(IKeyRouter other) => other is TenantRoutes routes && routes._tenant == _tenant;

    public ulong HashOf(ReadOnlySpan<byte> key) => KeyPartitioner.HashOf(key);

    public PartitionRoute RouteOf(ulong hash) => _map?.RouteOf(hash) ?? PartitionRoute.Unknown;

    public PartitionRoute RouteOfPartition(int index)
    {
        // A caller that has just read Partitions may ask for a partition that is not published yet.
        var partitions = _map?.Record.Partitions;
        return partitions is not null && index < partitions.Count ? partitions[index].Route : PartitionRoute.Unknown;
    }

    public bool TryReroute(Operation operation)
    {
        TenantMap? known;
        lock (_gate)
        {
            // The record was read while the request was on its way here.
            known = !_isReading && operation.Route == PartitionRoute.Unknown && _map is { } map
                && (operation.PartitionIndex is not null || Route(map, operation) != PartitionRoute.Unknown) ? map : null;
            if (known is null)
            {
                _waiting.Add(operation);
                EndReadAt(operation.Deadline);
                if (_isReading)
                    return true;
                _isReading = true;
            }
        }

        if (known is null)
            ReadRecord(0);
        else
            SubmitAgain(known, operation);
        return true;
    }

    public Predicate<Operation> CreateStaleTest()
    {
        var latest = _latest;
        return operation => latest is not null && IsReady(latest, operation);
    }

    public void Refresh(long deadline, Action<(string Reason, bool HasNoTenant)?> refreshed)
    {
        lock (_gate)
        {
            _refreshes.Add(new PendingRefresh(deadline, refreshed));
            EndReadAt(deadline);
            if (_isReading)
                return;
            _isReading = true;
        }

        ReadRecord(0);
    }

    private void ReadRecord(long pause)
    {
        var notBefore = pause == 0 ? 0 : executor.Now + pause;
        var read = new RecordRead(this) { Kind = OperationKind.Read, Route = PartitionRoute.Catalogue, NotBefore = notBefore };
        GetCommand.Encode(read.Command, TenantRecord.KeyOf(name));
        lock (_gate)
        {
            _read = read;
            EndReadAt(_waiting.Select(o => o.Deadline).Concat(_refreshes.Select(r => r.Deadline)).Append(long.MaxValue).Min());
        }

        executor.Submit(read);
    }

    /// <summary>Lets the read end at the deadline of a waiting request, but not within <see cref="_readTime"/>.</summary>
    private void EndReadAt(long deadline)
    {
        if (_read is { } read && deadline < read.Deadline)
            read.Deadline = Math.Min(read.Deadline, Math.Max(deadline, Math.Max(read.NotBefore, executor.Now) + _readTime));
    }

    private void OnRecordRead(RecordRead read)
    {
        var isLate = read.Status == OperationStatus.Unavailable && executor.Now >= read.Deadline;
        var isSlow = isLate && executor.IsLeaderReachable(read.Group);
        lock (_gate)
            _readTime = isSlow ? Math.Min(2 * _readTime, LongestReadTime) : ShortestReadTime;
        var (found, problem) = Read(read);
        if (found is not null)
        {
            read.Release();
            SubmitWaiting(found);
            return;
        }

        if (onMissing is not null && read.Status == OperationStatus.Completed && new CommandResult(read.Result.Span).Status == ResultStatus.NotFound)
        {
            read.Release();
            _ = HandleMissingAsync(onMissing);
            return;
        }

        // The meta group has no leader, or a slow one. Requests with time left keep waiting.
        var deadline = isLate ? read.Deadline : long.MaxValue;
        EndWaiting(deadline, problem!, hasNoTenant: read.Status == OperationStatus.Completed, out var isAnyWaiting);
        read.Release();
        if (isAnyWaiting)
            ReadRecord(0);
    }

    /// <summary>Creates the tenant and reads its record, or ends the requests. They wait meanwhile.</summary>
    private async Task HandleMissingAsync(Func<Task<(string Reason, bool HasNoTenant)?>> onMissing)
    {
        (string Reason, bool HasNoTenant)? failure;
        try
        {
            failure = await onMissing().ConfigureAwait(false);
        }
#pragma warning disable CA1031 // no deadline ends the waiting requests, and later ones would wait behind them
        catch (Exception e)
#pragma warning restore CA1031
        {
            failure = ($"tenant {_label} could not be looked up: {e.Message.TrimEnd('.')}", false);
        }

        if (failure is var (reason, hasNoTenant))
            EndWaiting(long.MaxValue, reason, hasNoTenant, out _);
        else
            ReadRecord(0);
    }

    /// <summary>
    /// Ends the requests and refreshes whose deadline is not later than the given one. Reading stops if none is left.
    /// </summary>
    private void EndWaiting(long deadline, string reason, bool hasNoTenant, out bool isAnyLeft)
    {
        List<Operation> ended;
        List<PendingRefresh> failed;
        lock (_gate)
        {
            ended = [.. _waiting.Where(o => o.Deadline <= deadline)];
            failed = [.. _refreshes.Where(r => r.Deadline <= deadline)];
            _waiting = [.. _waiting.Where(o => o.Deadline > deadline)];
            _refreshes = [.. _refreshes.Where(r => r.Deadline > deadline)];
            isAnyLeft = _isReading = _waiting.Count + _refreshes.Count > 0;
        }

        foreach (var operation in ended)
            operation.CompleteUnrouted(reason, hasNoTenant: hasNoTenant);
        foreach (var refresh in failed)
            refresh.Refreshed((reason, hasNoTenant));
    }

    /// <summary>
    /// Sends the waiting requests again, in their order, and publishes the record only when none can be sent:
    /// otherwise later requests could overtake them. Requests that were returned by the group which the record still
    /// names keep waiting.
    /// </summary>
    private void SubmitWaiting(TenantMap found)
    {
        _latest = found;
        // A scan uses this number to continue with the next partition, so it is set before the first answer.
        _partitions = found.Record.Partitions.Count;
        var (now, isPaused, isAnyWaiting) = (executor.Now, true, false);
        // The group may know the partition now. Sent again only once, because a node that does not know the group
        // answers at once.
        var retriesSameGroup = _pause == LongestPause;
        List<PendingRefresh> refreshes;
        while (true)
        {
            List<Operation> ready, late;
            lock (_gate)
            {
                ready = [.. _waiting.Where(CanSend)];
                late = [.. _waiting.Where(o => !CanSend(o) && o.Deadline <= now)];
                if (ready.Count == 0 && late.Count == 0)
                {
                    Publish(found);
                    (refreshes, _refreshes) = (_refreshes, []);
                    isAnyWaiting = _isReading = _waiting.Count > 0;
                    break;
                }

                _waiting = [.. _waiting.Where(o => !CanSend(o) && o.Deadline > now)];
            }

            retriesSameGroup = false;
            isPaused &= ready.Count == 0;
            foreach (var operation in ready)
                SubmitAgain(found, operation);
            foreach (var operation in late)
                operation.CompleteUnrouted($"keys of tenant {_label} are on their way to another group, or it is being created");
        }

        foreach (var refresh in refreshes)
            refresh.Refreshed(null);
        _pause = isPaused ? Math.Min(2 * _pause, LongestPause) : ShortestPause;
        if (isAnyWaiting)
            ReadRecord(_pause);

        bool CanSend(Operation operation) => IsReady(found, operation) || (retriesSameGroup && operation.Deadline > now);
    }

    /// <summary>
    /// Publishes the routes. The version changes before and after, so that concurrent callers notice the change.
    /// </summary>
    private void Publish(TenantMap found)
    {
        if (_map is { } known && known.Record.Id == found.Record.Id && known.Record.Partitions.SequenceEqual(found.Record.Partitions))
            return;
        _version++;
        _map = found;
        _version++;
    }

    /// <summary>
    /// True if a request can be sent to another group than before, or must fail because its partition does not exist.
    /// </summary>
    private static bool IsReady(TenantMap found, Operation operation) =>
        Route(found, operation) != operation.Route || operation.PartitionIndex >= found.Record.Partitions.Count;

    private static PartitionRoute Route(TenantMap found, Operation operation)
    {
        if (operation.PartitionIndex is not { } index)
            return found.RouteOf(operation.KeyHash);
        var partitions = found.Record.Partitions;
        return index < partitions.Count ? partitions[index].Route : PartitionRoute.Unknown;
    }

    /// <summary>
    /// Sends a request to the current group of its partition. After a division, a request for several keys fits
    /// neither half, and its sender must route it again.
    /// </summary>
    private void SubmitAgain(TenantMap found, Operation operation)
    {
        var route = Route(found, operation);
        if (route == PartitionRoute.Unknown && operation.PartitionIndex is not null)
        {
            operation.CompleteUnrouted($"tenant {_label} was dropped, and created again with fewer partitions; try again", metDivision: true);
            return;
        }

        if (operation.HasSingleHash || operation.Route == PartitionRoute.Unknown || operation.Route.Partition == route.Partition)
        {
            operation.SubmitAgain(executor, route);
            return;
        }

        Sometimes.Reached(Sometimes.RequestMetDivision);
        operation.CompleteUnrouted($"a partition of tenant {_label} was divided while the request was on its way to it; try again",
            metDivision: true);
    }

    private (TenantMap? Found, string? Problem) Read(RecordRead read)
    {
        if (read.Status != OperationStatus.Completed)
            return (null, $"tenant {_label} could not be looked up: {read.Reason}");
        var result = new CommandResult(read.Result.Span);
        if (result.Status != ResultStatus.Ok)
            return (null, $"there is no tenant {_label}");
        try
        {
            var found = TenantRecord.Read(result.Value);
            return _admittedTo is null || found.Id == _admittedTo ? (new TenantMap(found), null) : (null, $"tenant {_label} was dropped");
        }
        catch (JsonException e)
        {
            return (null, $"the record of tenant {_label} cannot be read: {e.Message}");
        }
    }

    private readonly record struct PendingRefresh(long Deadline, Action<(string Reason, bool HasNoTenant)?> Refreshed);

    private sealed class RecordRead(TenantRoutes owner) : Operation
    {
        public void Release()
        {
            Command.Dispose();
            Result.Dispose();
        }

        protected internal override void OnCompleted() => owner.OnRecordRead(this);
    }
}
