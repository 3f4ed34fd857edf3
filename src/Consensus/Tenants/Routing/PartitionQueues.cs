using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Tenants;

/// <summary>Closes and opens the queues of one tenant's partitions. Under the router's lock, except for <see cref="Table"/>.</summary>
/// <remarks>
/// 1. A partition gets a queue when its group answers Moved, when the tenant's record names another group, or at its first use.
/// 2. The queue waits until each operation that was sent before has ended or returned.
/// 3. It reads the tenure, until a group serves the partition.
/// 4. It sends its operations in their order. When it is empty, new operations go straight to the group again.
/// </remarks>
/// <param name="tenant">Name of the tenant, for messages.</param>
/// <param name="onDoubt">Called if the tenant's record may be outdated.</param>
internal sealed class PartitionQueues(RouterWork work, string tenant, Action onDoubt)
{
    /// <summary>
    /// Nanoseconds for which a queue waits for answers of an ended tenure. The group may have lost its majority since, and never answer.
    /// </summary>
    private const long Patience = 3_000_000_000;

    private readonly List<PartitionQueue> _queues = [];
    private volatile RouteTable _table = new();

    public RouteTable Table => _table;

    public bool HasWaiting => _queues.Exists(static queue => !queue.IsEmpty);

    /// <summary>The operations that wait for the tenant's record; null if there are none.</summary>
    public PartitionQueue? Unrouted => _table.Map is null && _table.Slots[0].Queue is { IsEmpty: false } queue ? queue : null;

    private long Now => work.Executor.Now;

    /// <summary>True if later operations wait for this one's answer. A read that waits for a change or a lock can take any time.</summary>
    public static bool IsOrdered(Operation operation) => operation.Kind == OperationKind.Write
        || (operation.Kind == OperationKind.Read
            && CommandEnvelope.Kind(operation.Command.Span) is not (CommandKind.Watch or CommandKind.AwaitLock or CommandKind.ReserveKeys));

    /// <summary>True if a flight began before the cluster had tenures, and it has them now. From any thread.</summary>
    public bool LacksTenure(Flight flight) => flight.Tenure == 0 && work.Executor.FeatureLevel >= CommandEnvelope.TenureLevel;

    /// <summary>Adds a new operation, or refuses it if the tenant has used up its share of the memory.</summary>
    public void Add(Operation operation)
    {
        if (operation.TryReserveMemory())
            Place(new WaitingOperation(operation));
        else
            work.Refuse(operation, Operation.NoMemory);
    }

    /// <summary>Takes back an operation that its group has answered with Moved.</summary>
    public void Return(Operation operation, Flight? flight)
    {
        if (_table.Find(operation) is { Flight: not null } slot && slot.Route == operation.Route)
        {
            EndFlight(slot, Now + Patience);
            slot.OnNotServed(isAway: true);
            onDoubt();
        }

        if (flight is { IsAbandoned: true } || operation.Deadline <= Now)
            work.Refuse(operation, DescribeAway(operation.Route));
        else
            Place(new WaitingOperation(operation));
    }

    /// <summary>Uses a later record; null if the tenant was dropped. The new slots inherit the queue of those that they replace.</summary>
    public void SetRecord(TenantRecord? record)
    {
        var next = record is null ? new RouteTable() : new RouteTable(record, _table);
        var replaced = _table.Slots.Except(next.Slots).ToList();
        if (replaced.Count == 0)
            return;
        var queue = Join([.. replaced, .. next.Slots.Except(_table.Slots)], Now + Patience);
        queue.Slots.RemoveAll(replaced.ToHashSet().Contains);
        replaced.ForEach(static slot => slot.Queue = null);
        if (_table.Lifetime is { } ended && ended != next.Lifetime)
            work.Add(ended.Cancel);
        _table = next;
        queue.Take(static _ => true).ForEach(Place);
    }

    /// <summary>Ends the operations that are past their deadline.</summary>
    /// <param name="unrouted">The reason if the tenant is unknown.</param>
    public void Expire(Refusal unrouted)
    {
        foreach (var queue in _queues)
        {
            foreach (var waiting in queue.TakeExpired(Now))
            {
                work.Refuse(waiting.Operation, _table.Map is null ? unrouted : DescribeWait(waiting.Slot ?? queue.Slots[0]));
                if (_table.Map is not null)
                    onDoubt();
            }
        }
    }

    /// <summary>Decides the next step of each queue. All operations that were taken from a queue before have reached the executor.</summary>
    public void Advance()
    {
        var now = Now;
        // Dealing a queue out appends further ones.
        for (var i = 0; i < _queues.Count; i++)
        {
            if (_queues[i] is { Slots.Count: > 0 } queue && queue.TryEndEarlierFlights(now))
                Advance(queue);
        }

        _queues.RemoveAll(static queue => queue.Slots.Count == 0);
    }

    private void Advance(PartitionQueue queue)
    {
        if (queue.IsEmpty)
        {
            queue.Slots.ForEach(static slot => slot.Queue = null);
            queue.Slots.Clear();
        }
        else if (queue.Slots.Count > 1 && !queue.HasSeparated)
        {
            DealOut(queue);
        }
        else if (queue.Slots.Exists(static slot => slot.Flight is null))
        {
            foreach (var slot in queue.Slots.Where(s => s is { Flight: null, IsReadingTenure: false } && _table.Map is not null))
                ReadTenure(slot, queue);
        }
        else if (queue.Slots is [var slot])
        {
            queue.Take(static _ => true).ForEach(waiting => Send(waiting, slot.Flight!));
        }
        else
        {
            var wave = new Flight(OnFlightChanged);
            queue.TakeWave(Now).ForEach(waiting => Send(waiting, wave));
            queue.WaitFor(wave, long.MaxValue);
        }
    }

    /// <summary>Adds an operation to the queue of its keys, or ends it if the present partitions cannot run it.</summary>
    private void Place(WaitingOperation waiting)
    {
        var operation = waiting.Operation;
        if (TryRefuseAsDropped(operation))
            return;
        var slots = _table.Find(operation) is { } found ? [found] : waiting.FindSlots(_table);
        waiting.Slot = slots is [var only] ? only : null;
        if (waiting.Slot is { Flight: { } flight } && LacksTenure(flight))
            EndFlight(waiting.Slot, Now + Patience);
        if (waiting.Slot is { } slot)
            QueueOf(slot).Add(waiting);
        // A transaction of the caller has only waited for the record.
        else if (operation.IsTransaction)
            work.Add(() => operation.DispatchTransaction(work.Executor, null));
        else if (slots is not null)
            Join(slots, long.MaxValue).Add(waiting);
        else
            work.Refuse(operation,
                new(RefusalKind.PartitionSplit, $"a partition of tenant {tenant} was split while the request was on its way to it; try again"));
    }

    private bool TryRefuseAsDropped(Operation operation)
    {
        if (!_table.IsForEarlierTenant(operation))
            return false;
        work.Refuse(operation, new(RefusalKind.NoTenant, $"tenant {tenant} was dropped"));
        return true;
    }

    private void Send(WaitingOperation waiting, Flight flight)
    {
        var operation = waiting.Operation;
        // A late answer of the earlier tenant can have pinned the caller during the wait.
        if (TryRefuseAsDropped(operation))
            return;
        operation.TenantId = _table.TenantId;
        var entered = IsOrdered(operation) && flight.TryEnter() ? flight : null;
        if (waiting.Slot is not { } slot)
        {
            work.Add(() => operation.DispatchTransaction(work.Executor, entered));
            return;
        }

        // A later return finds the slot by this hash.
        if (operation.PartitionIndex is null && _table.SlotOf(operation.KeyHash) != slot)
            operation.KeyHash = waiting.Parts[0][0];
        var tenure = slot.Flight!.Tenure;
        work.Add(() => operation.Dispatch(work.Executor, slot.Route, tenure, entered));
    }

    private PartitionQueue QueueOf(PartitionSlot slot) => slot.Queue ?? AddQueue(slot);

    private PartitionQueue AddQueue(PartitionSlot slot)
    {
        var queue = new PartitionQueue { Slots = { slot } };
        _queues.Add(queue);
        return slot.Queue = queue;
    }

    /// <summary>Gives each partition of a queue its own.</summary>
    private void DealOut(PartitionQueue queue)
    {
        queue.Slots.ForEach(slot => AddQueue(slot));
        queue.Slots.Clear();
        queue.Take(static _ => true).ForEach(static waiting => waiting.Slot!.Queue!.Add(waiting));
    }

    /// <summary>Returns one queue for several partitions, which waits for all operations that were sent to them.</summary>
    private PartitionQueue Join(List<PartitionSlot> slots, long abandonAt)
    {
        var queue = QueueOf(slots[0]);
        foreach (var slot in slots)
        {
            queue.Cover(slot);
            EndFlight(slot, abandonAt);
        }

        return queue;
    }

    private void EndFlight(PartitionSlot slot, long abandonAt)
    {
        if (slot.Flight is { } flight)
            QueueOf(slot).WaitFor(flight, abandonAt);
        slot.Flight = null;
    }

    private void OnFlightChanged(bool isUnanswered) => work.Change(isUnanswered ? onDoubt : static () => { });

    private void ReadTenure(PartitionSlot slot, PartitionQueue queue)
    {
        var lastTicket = queue.LastTicket;
        var hasTenures = work.Executor.FeatureLevel >= CommandEnvelope.TenureLevel;
        var read = new RouterRead(ended => work.Change(() => OnTenureRead(slot, ended, hasTenures, lastTicket)))
        {
            // The first read needs no leader. If this node's replica knows only a tenure that has ended, the writes return.
            Kind = slot.Pause == 0 ? OperationKind.StaleRead : OperationKind.Read,
            Route = slot.Route,
            NotBefore = slot.Pause == 0 ? 0 : Now + slot.Pause,
            Deadline = RouterRead.DeadlineFor(Now, queue.LastDeadline),
        };
        // Without tenures, any query tells whether the group serves the partition. For partition 0, a query of its usage would not.
        if (hasTenures)
            ReadTenureCommand.Encode(read.Command);
        else if (slot.Route.Partition == 0)
            CountCommand.Encode(read.Command);
        else
            UsageCommand.Encode(read.Command);
        slot.IsReadingTenure = true;
        work.Add(() => read.Dispatch(work.Executor));
    }

    private void OnTenureRead(PartitionSlot slot, RouterRead read, bool hasTenures, long lastTicket)
    {
        slot.IsReadingTenure = false;
        // A replaced slot must not open again: a caller may still have the earlier table.
        if (!_table.Slots.Contains(slot))
            return;
        if (read.Answer == ResultStatus.Ok)
        {
            var flight = new Flight(OnFlightChanged, hasTenures ? (ushort)new CommandResult(read.Result.Span).Number : default);
            // A starting node has learned its feature level during the read, and reads again.
            if (!LacksTenure(flight))
                slot.OnServed(flight);
            return;
        }

        slot.OnNotServed(isAway: read.Answer == ResultStatus.Moved);
        onDoubt();
        if (RefusalOf(read) is not { } reason)
            return;
        foreach (var waiting in slot.Queue?.Take(w => (w.Slot ?? slot) == slot && w.Operation.Ticket <= lastTicket) ?? [])
        {
            if (read.Defect is { } defect)
                work.Add(() => waiting.Operation.CompleteAfterDefect(defect));
            else
                work.Refuse(waiting.Operation, reason);
        }
    }

    /// <summary>Returns the reason why waiting would not help after a failed read of the tenure; null if it can.</summary>
    private Refusal? RefusalOf(RouterRead read) => read switch
    {
        { Kind: OperationKind.StaleRead, Defect: null } => null,
        // A restore can take hours, and the application's services must learn of it at once.
        { Answer: ResultStatus.Moved } when read.Route == work.Executor.DefaultRoute => FixedRoute.Restoring,
        // The node stops, or the group has halted.
        { Answer: null } when Now < read.Deadline => read.Refusal,
        _ => null,
    };

    private Refusal DescribeWait(PartitionSlot slot) => slot switch
    {
        { IsAway: true } => DescribeAway(slot.Route),
        { IsReadingTenure: true } => work.Executor.DescribeSilence(slot.Route.Group),
        _ => new(work.Executor.IsLeaderReachable(slot.Route.Group) ? RefusalKind.Overloaded : work.Executor.DescribeSilence(slot.Route.Group).Kind,
            $"the deadline of the request passed while it waited behind earlier requests for its partition of group {slot.Route.Group}"),
    };

    private Refusal DescribeAway(PartitionRoute route) => route == work.Executor.DefaultRoute ? FixedRoute.Restoring
        : new(RefusalKind.Maintenance, $"keys of tenant {tenant} are on their way to another group, or it is being created");
}
