using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// The way of all requests of one tenant on one node. While the tenure of a partition is known, its operations go straight to its group,
/// without a lock or an allocation. Otherwise they wait in the partition's queue. See docs/inside/routing.md. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: the writes that one thread submits to a partition take effect on each key in their order (TenantRouterTests, simulation).
/// Invariant: an operation with several keys never reaches a partition that has only some of them (TenantRouterTests).
/// Invariant: a waiting operation ends at its own deadline (TenantRouterTests).
/// </remarks>
internal sealed class TenantRouter : IKeyRouter
{
    /// <summary>Commands up to this length are counted only when they have to wait, so that the usual request takes no lock.</summary>
    private const int ShortCommand = 4096;

    private static readonly TimeSpan SweepInterval = TimeSpan.FromMilliseconds(20);

    private readonly IOperationExecutor _executor;
    private readonly TimeProvider _time;
    private readonly RouterWork _work;
    private readonly PartitionQueues _queues;
    private readonly RecordLookup _lookup;
    private ITimer? _sweep;
    private long _lastTicket;

    public TenantRouter(string name, IOperationExecutor executor, TimeProvider time, TenantRouters node)
    {
        Name = name;
        IsDefault = name == TenantRecord.Default;
        Account = (node.Memory, Label);
        _executor = executor;
        _time = time;
        _work = new RouterWork(executor, Advance);
        _queues = new PartitionQueues(_work, Label, () => _lookup!.IsInDoubt = true);
        _lookup = new RecordLookup(this, _work, _queues, node);
    }

    public string Name { get; }

    /// <summary>Name for messages. Users do not know the names of databases.</summary>
    public string Label => TenantDatabase.TenantOf(Name);

    public bool IsDefault { get; }

    /// <summary>The last <see cref="Operation.Ticket"/> that was given out.</summary>
    public long LastTicket => Volatile.Read(ref _lastTicket);

    public RouteTable Table => _queues.Table;

    /// <summary>Fires when a restore gives the tenant the data of another one. Callbacks can run on a shard's thread.</summary>
    public CancellationToken TakenOver => _lookup.TakenOver;

    public int Partitions => Table.Slots.Count;

    public KeyLayout? Layout => Table.Layout;

    public bool FollowsName => true;

    public (RequestMemory? Memory, string Tenant) Account { get; }

    public ulong HashOf(ReadOnlySpan<byte> key) => IsDefault ? 0 : KeyPartitioner.HashOf(key);

    public PartitionRoute RouteOf(ulong hash) => Table.SlotOf(hash).Route;

    public PartitionRoute RouteOfPartition(int index) => Table.RouteOfPartition(index);

    public bool TrySubmit(Operation operation)
    {
        if (operation.Command.Length > ShortCommand && !operation.TryReserveMemory())
        {
            operation.Refuse(Operation.NoMemory);
            return true;
        }

        var table = Table;
        // Until the tenant is known, a caller has to address each batch as a transaction. Its keys may be in one partition after all.
        if (operation.IsTransaction && table.Slots.Count > 1)
            return false;
        operation.Ticket = Interlocked.Increment(ref _lastTicket);
        if (!TrySendAtOnce(table, operation))
            Enqueue(operation);
        return true;
    }

    public bool TryReroute(Operation operation)
    {
        var flight = operation.Flight;
        operation.Flight = null;
        // This node's replica may only lag behind. That says nothing about the tenure.
        if (operation.Kind == OperationKind.StaleRead)
        {
            operation.Kind = OperationKind.Read;
            Enqueue(operation);
            return true;
        }

        operation.Begin();
        _work.Change(() => _queues.Return(operation, flight));
        flight?.Leave();
        return true;
    }

    public void Refresh(long deadline, Action<Refusal?> refreshed) =>
        _work.Change(() => _lookup.AddRefresh(Interlocked.Increment(ref _lastTicket), deadline, refreshed));

    /// <inheritdoc cref="RecordLookup.FindId"/>
    public StrongBox<uint> FindId(long deadline)
    {
        StrongBox<uint> id = null!;
        _work.Change(() => id = _lookup.FindId(Interlocked.Increment(ref _lastTicket), deadline));
        return id;
    }

    /// <summary>Uses a record that a caller has read, unless a later one is known.</summary>
    public void Offer(TenantRecord record, ulong revision) => _work.Change(() => _lookup.Offer(record, revision));

    /// <summary>Uses the answer of this node's replica of the catalogue. If the record is missing, the replica may only lag behind.</summary>
    public void OnLocalRead(RouterRead read) => _work.Change(() =>
    {
        if (read.Answer == ResultStatus.Ok)
            _ = _lookup.Offer(read);
        _lookup.IsInDoubt |= read.Answer == ResultStatus.NotFound;
    });

    /// <summary>Continues after a change of <see cref="TenantRouters.Awaited"/>.</summary>
    public void Wake() => _work.Change(static () => { });

    private bool TrySendAtOnce(RouteTable table, Operation operation)
    {
        if (table.Map is null || table.IsForEarlierTenant(operation) || table.Find(operation) is not { } slot)
            return false;
        operation.TenantId = table.TenantId;
        // A stale read must not wait for a leader, so it waits for no other operation.
        if (operation.Kind == OperationKind.StaleRead)
        {
            operation.Dispatch(_executor, slot.Route, 0, null);
            return true;
        }

        if (slot.OpenFlight is not { } flight || _queues.LacksTenure(flight))
            return false;
        var isOrdered = PartitionQueues.IsOrdered(operation);
        if (isOrdered && !flight.TryEnter())
            return false;
        operation.Dispatch(_executor, slot.Route, flight.Tenure, isOrdered ? flight : null);
        return true;
    }

    private void Enqueue(Operation operation)
    {
        operation.Begin();
        _work.Change(() => _queues.Add(operation));
    }

    private void Advance()
    {
        _lookup.Advance();
        _queues.Advance();
        if (_sweep is null && (_queues.HasWaiting || _lookup.HasRefreshes))
            _sweep = _time.CreateTimer(_ => _work.Change(Sweep), null, SweepInterval, Timeout.InfiniteTimeSpan);
    }

    private void Sweep()
    {
        _sweep!.Dispose();
        _sweep = null;
        _queues.Expire(_lookup.TimeoutReason);
        _lookup.Expire();
    }
}
