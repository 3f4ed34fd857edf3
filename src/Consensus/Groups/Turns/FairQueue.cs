using RaftKv.Consensus.Groups.Clock;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>
/// Divides the time of a shard among the active tenants, by their weights. Every command is charged with its measured time. Short commands
/// share each turn by deficit round robin (Shreedhar and Varghese, 1995); a turn is at least one round. Long commands exceed any round, so
/// <see cref="TimeDebts"/> puts pauses between them. Requests beyond a tenant's share wait here. Used by the shard's thread.
/// </summary>
/// <param name="stateOf">Returns the state of a group; null if this node has no replica of it.</param>
/// <remarks>
/// Operations wait here before they reach their replica, so the code of the replicas does not depend on tenants. A
/// forwarded write therefore waits twice, on its node and on the leader. A maximum rate for each tenant was rejected,
/// because it wastes the time that other tenants do not use.
/// Invariant: the requests for a partition are admitted in the order in which they arrived (FairQueueTests).
/// Invariant: the writes under way of a partition cost no more than
/// <see cref="NodeConfiguration.MaxPartitionWriteBytes"/> together, unless there is only one. Nothing can overtake an
/// entry in the log, so more would delay the writes of other tenants by seconds (FairQueueTests).
/// Invariant: new requests are refused while their partition
/// <see cref="IsOverloaded"/>. Otherwise the node would serve requests whose callers have given up (FairQueueTests).
/// Invariant: urgent commands never wait here, however many requests a tenant sends. So locks are renewed and
/// transactions end under any load (FairQueueTests).
/// </remarks>
internal sealed class FairQueue(NodeConfiguration configuration, IClock clock, ShardTime time, Func<uint, IGroupState?> stateOf)
{
    /// <summary>Nanoseconds that a request takes in sockets and in the log, where tenants are not measured apart. Each byte takes one more.</summary>
    private const long RequestTime = 4096;

    /// <summary>Nanoseconds that each byte of a long entry takes later, when the store writes and compacts its log for all tenants.</summary>
    private const long StoredByteTime = 8;

    /// <summary>Bytes of an entry whose later work delays no other tenant.</summary>
    private const long FewStoredBytes = 1 << 20;

    /// <summary>Nanoseconds from which a command is slower than plain reads and writes, and the bytes that would explain it.</summary>
    private const long SlowTime = 64 << 10, ManyBytes = 16 << 10;

    /// <summary>
    /// A partition is overloaded when its oldest request has waited for this many nanoseconds. New requests are then
    /// refused at once.
    /// </summary>
    private const long OverloadedAfter = 2_000_000_000;

    /// <summary>Usual nanoseconds for which a move may stop the writes of its partition; less than <see cref="OverloadedAfter"/>.</summary>
    private const long LongestStop = 1_000_000_000;

    /// <summary>Longest pause of background work in nanoseconds. The expiry of other tenants' keys and locks waits as well.</summary>
    private const long LongestBackgroundPause = 20_000_000;

    /// <summary>Smallest cost of a write, in bytes: thousands of small writes take as long as a few large ones.</summary>
    private const long SmallestCost = 2048;

    /// <summary>Cost of a changed element of a collection, for the same reason. It takes about half as long as a small write.</summary>
    private const int ElementCost = 1024;

    /// <summary>Duration of a turn in which two tenants use up their shares, nanoseconds.</summary>
    private const long UsualTurn = 1_000_000;

    /// <summary>Number of partitions up to which idle ones are kept.</summary>
    private const int FewFlows = 1024;

    /// <summary>Rounds without a request after which a partition may be forgotten.</summary>
    private const long IdleRounds = 1024;

    private readonly Dictionary<ulong, PartitionFlow> _flows = [];
    private readonly Dictionary<ulong, TenantShare> _shares = [];
    private readonly ActiveTenants _active = new();

    // Partitions with waiting requests.
    private readonly List<PartitionFlow> _waiting = [];

    // Used by TryDequeue, which compacts the list above in place: the next partition to check, and the number of
    // checked partitions that stay in the list.
    private int _nextWaiting, _stillWaiting;

    private TenantWeights _weights = TenantWeights.Equal;

    // The last partition that Find returned: requests of a partition often follow each other.
    private PartitionFlow? _lastFound;
    private int _maxFlows = FewFlows;

    // Number of the current round. A turn advances it by _roundStep * _roundScale.
    private long _round;
    private long _roundStep = 1, _roundScale = 1;
    private long _roundBeganAt;

    // True until a request is charged in this round.
    private bool _isIdleRound;

    public required LargeWrites LargeWrites { private get; init; }

    public required CompactionBrake Brake { private get; init; }

    public TimeDebts Debts => field ??= new TimeDebts(time, _active);

    /// <summary>When the background work that has just ended should go on. Beside another active tenant it pauses for its own time.</summary>
    public long BackgroundResumesAt { get; private set; }

    public bool HasWaiting => _waiting.Count > 0;

    /// <summary>
    /// True if the next turn could admit a waiting request, so the shard should begin it at once. Writes that wait for
    /// other writes under way or for a debt do not count: the end of those causes a turn as well.
    /// </summary>
    public bool HasAdmissible
    {
        get
        {
            foreach (var flow in _waiting)
            {
                if (flow.Share.Line.Contains((flow, WaitKind.Writes)))
                    continue;
                if (flow.Waiting.Peek() is not { Kind: OperationKind.Write } write)
                    return true;
                var command = write.Command.Span;
                var cost = CostOf(flow, command);
                if (HasRoom(flow, command, cost) && CanBegin(flow, SizeOf(flow, command, cost)))
                    return true;
            }

            return false;
        }
    }

    /// <inheritdoc cref="ActiveTenants.AreSeveral"/>
    public bool IsShared => _active.AreSeveral;

    private LogCharges LogCharges => field ??= new LogCharges(time, Debts);

    /// <summary>Begins a round. <see cref="TryDequeue"/> returns the waiting requests that it admits.</summary>
    public void BeginRound(TenantWeights weights)
    {
        // A long turn counts as several rounds and admits more, so that each sync of the log serves more entries. This
        // lengthens the wait of a request by 50 % at most.
        _roundScale = HasWaiting ? Math.Clamp((time.Now - _roundBeganAt) / UsualTurn, 1, 32) : 1;
        _roundBeganAt = time.Now;
        // While no tenant has time left, each further turn counts twice as much, so the shard does not idle through hundreds of rounds.
        _roundStep = _isIdleRound ? Math.Min(2 * _roundStep, 1 << 20) : 1;
        _isIdleRound = true;
        _round += _roundStep * _roundScale;
        if (weights != _weights)
            SetWeights(weights);
        LogCharges.Charge();
        Debts.Pay();
        LargeWrites.BeginRound();
        _nextWaiting = _stillWaiting = 0;
    }

    /// <summary>
    /// Removes the next waiting request that this round admits; false after the last. Ends requests that are past their
    /// deadline.
    /// </summary>
    public bool TryDequeue(out Operation operation)
    {
        for (; _nextWaiting < _waiting.Count; _nextWaiting++)
        {
            var flow = _waiting[_nextWaiting];
            while (flow.Waiting.TryPeek(out operation!) && (operation.Deadline <= time.Now || operation.IsObsolete || TryAdmitNow(flow, operation)))
            {
                flow.Waiting.Dequeue();
                if (operation.Deadline > time.Now)
                    return true;
                EndLate(flow, operation);
            }

            if (flow.Waiting.Count > 0)
                _waiting[_stillWaiting++] = flow;
        }

        _waiting.RemoveRange(_stillWaiting, _waiting.Count - _stillWaiting);
        _nextWaiting = _stillWaiting;
        operation = null!;
        return false;
    }

    /// <summary>
    /// True if a new request may continue in this round. Otherwise the queue keeps it for a later round, or ends it
    /// because its partition is overloaded.
    /// </summary>
    public bool TryAdmit(Operation operation)
    {
        // A change of replicas belongs to no tenant and has no command.
        if (operation.Kind == OperationKind.ChangeReplicas)
            return true;
        var flow = FindForRequest(operation.Group, operation.Route.Partition, operation.Command.Span);
        // Linearizable reads wait in ClientReads instead, which calls CanServe: they need not wait behind writes.
        if (operation.Kind == OperationKind.Read || (flow.Waiting.Count == 0 && TryAdmitNow(flow, operation)) || CanPass(operation.Command.Span)
            || operation.SkipsFairQueue)
            return true;
        if (flow.Waiting.Count >= configuration.MaxOutstandingWrites || IsOverloaded(flow) || !operation.TryReserveMemory())
            operation.Complete(OperationStatus.Unavailable, flow.OverloadReason);
        else
            Enqueue(flow, operation);
        return false;
    }

    /// <summary>
    /// True if a write that a peer forwarded may be proposed in this round. Call <see cref="PartitionFlow.End"/> with
    /// its cost when it has ended. If false, pass the write to <see cref="Enqueue"/>.
    /// </summary>
    public bool TryAdmitForwarded(uint group, ReadOnlySpan<byte> command, out PartitionFlow flow, out long cost)
    {
        flow = FindForRequest(group, CommandEnvelope.Partition(command), command);
        if (flow.Waiting.Count == 0 && TryBeginWrite(flow, command, out cost))
            return true;
        // An urgent write is not counted among those under way.
        cost = 0;
        return CanPass(command);
    }

    /// <summary>Queues a request behind the other requests for its partition.</summary>
    public void Enqueue(PartitionFlow flow, Operation operation)
    {
        Sometimes.Reached(Sometimes.TenantHadItsShare);
        if (flow.Waiting.Count == 0)
            _waiting.Add(flow);
        operation.WaitsSince = time.Now;
        flow.Waiting.Enqueue(operation);
    }

    /// <summary>True if a read may be served in this round. Call <see cref="ChargeRead"/> afterwards.</summary>
    /// <param name="awaitsDebt">True if the read need not ask again before <see cref="TimeDebts.HasCalledReads"/>.</param>
    public bool TryBeginRead(Operation read, out bool awaitsDebt)
    {
        awaitsDebt = false;
        var flow = FindForRequest(read.Group, read.Route.Partition, read.Command.Span);
        var kind = CommandEnvelope.Kind(read.Command.Span);
        // A read that has its records from the disk has begun already.
        if (!IsShared || !IsExpectedLong(flow, kind) || read.Fetched is not null)
            return HasShareLeft(flow);
        awaitsDebt = !Debts.TryBegin(flow, WaitKind.Reads, flow.Share.Times.Expect(kind));
        return !awaitsDebt;
    }

    /// <summary>True if a read that needs slices may begin them. Otherwise it waits for <see cref="TimeDebts.HasCalledReads"/>.</summary>
    public bool TryBeginSlices(Operation read)
    {
        var flow = FindForRequest(read.Group, read.Route.Partition, read.Command.Span);
        return !IsShared || read.HasRunInSlices || !CanAwaitDebt(flow, CommandEnvelope.Kind(read.Command.Span))
            || Debts.TryBegin(flow, WaitKind.SlicedReads, configuration.LongCommandTime);
    }

    /// <summary>A caller's thread has read a key of a partition without the shard.</summary>
    public void OnLocalRead(uint group, uint partition) => _active.Add(Find(group, partition));

    /// <summary>Returns the start of a measurement for the methods that charge.</summary>
    public long StartTiming() => clock.Now;

    /// <summary>Charges a read to its tenant, whatever its result.</summary>
    public void ChargeRead(PartitionRoute route, CommandKind kind, long startedAt, long bytes)
    {
        var flow = Find(route.Group, route.Partition);
        ChargeRound(flow, RequestTime);
        ChargeCommand(flow, kind, clock.Now - startedAt, bytes);
    }

    /// <summary>Charges an applied entry to its tenant, whatever its result, and whichever node its caller is on.</summary>
    /// <param name="payer">See <see cref="StateMachine.FindPayer"/>.</param>
    /// <returns>The end of the measurement.</returns>
    public long ChargeEntry(uint group, uint payer, ReadOnlySpan<byte> command, long startedAt, long bytes)
    {
        var now = clock.Now;
        if (command.Length >= CommandEnvelope.Size)
            ChargeCommand(FindForEntry(group, payer, command), CommandEnvelope.Kind(command), now - startedAt, bytes);
        return now;
    }

    /// <summary>Charges the attempt which has shown that an entry needs slices.</summary>
    public void ChargeAttempt(uint group, uint payer, long startedAt)
    {
        var flow = Find(group, payer);
        LogCharges.OnSlicesBegun(flow);
        ChargeDebt(flow, clock.Now - startedAt);
    }

    /// <summary>
    /// Charges the attempt or the change of threads before a series of custom commands. As a part of the first command's time, it would make
    /// quick commands look slow.
    /// </summary>
    /// <returns>The end of the measurement.</returns>
    public long ChargeOverhead(uint group, uint payer, long startedAt, long endedAt)
    {
        // More than the time of a short command means that the thread was interrupted, or has waited for a processor.
        ChargeRound(Find(group, payer), Math.Min(endedAt - startedAt, configuration.LongCommandTime));
        return endedAt;
    }

    /// <summary>Charges time of a command that runs in slices.</summary>
    public void ChargeRunning(LongCommand command, long nanoseconds)
    {
        command.ChargedTime += nanoseconds;
        ChargeDebt(Find(command.Group, command.Payer), nanoseconds);
    }

    /// <summary>A command has had its last slice.</summary>
    public void OnEnded(LongCommand command)
    {
        ChargeRunning(command, Math.Max(0, command.Machine.TouchedBytes - command.ChargedTime));
        // Reads need no prediction: their attempt shows whether they need slices.
        if (!command.IsEntry)
            return;
        ChargeRunning(command, Math.Max(0, command.Machine.TouchedBytes - FewStoredBytes) * StoredByteTime);
        Record(FindForEntry(command.Group, command.Payer, command.Command.Span), command.Kind, command.ChargedTime);
    }

    /// <summary>Returns the number of changed keys and elements that the move of a partition has not sent yet.</summary>
    public long CountChanges(uint group, uint partition) => stateOf(group) is { } state
        ? state.Count(new Space(partition, Keyspace.Changes)) + state.Count(new Space(partition, Keyspace.ChangedElements)) : 0;

    /// <summary>A move has sent a page of changed keys. <paramref name="before"/> is their number before its entry was applied.</summary>
    public void OnMoveRound(uint group, uint partition, long before)
    {
        var flow = Find(group, partition);
        if (flow.Throttle is not { CopyPosition: null })
            flow.Throttle = NewThrottle();
        var hasElements = stateOf(group)?.Count(new Space(partition, Keyspace.ChangedElements)) > 0;
        flow.Throttle.OnRound(before, CountChanges(group, partition), hasElements, time.Now);
    }

    /// <summary>
    /// The first copy of a move has reached an element. The copy would never reach the end of a list or stream that grows faster, so pages that
    /// end with a new element count as rounds. The other pages need no throttle: their number cannot grow.
    /// </summary>
    public void OnMoveCopied(uint group, uint partition, ReadOnlySpan<byte> last)
    {
        var flow = Find(group, partition);
        if (stateOf(group) is not { } state || (state.GetValueLength(new Space(partition, Keyspace.Elements), last) >= 0
                && state.GetValueLength(new Space(partition, Keyspace.ChangedElements), last) < 0))
        {
            flow.Throttle = null;
            return;
        }

        byte[] position = [.. last, 0];
        var throttle = flow.Throttle ??= NewThrottle();
        var before = CountUnsent(flow, throttle.CopyPosition ?? position);
        throttle.CopyPosition = position;
        throttle.OnRound(before, CountUnsent(flow, position), hasElements: true, time.Now);
    }

    /// <summary>A partition was released, or its move was cancelled or begins again.</summary>
    public void OnMoveEnded(uint group, uint partition) => Find(group, partition).Throttle = null;

    /// <summary>Ends waiting requests that are past their deadline.</summary>
    public void Expire(long now)
    {
        foreach (var flow in _waiting)
        {
            for (var count = flow.Waiting.Count; count > 0; count--)
            {
                var operation = flow.Waiting.Dequeue();
                if (operation.Deadline > now)
                    flow.Waiting.Enqueue(operation);
                else
                    EndLate(flow, operation);
            }
        }

        _waiting.RemoveAll(static f => f.Waiting.Count == 0);
    }

    /// <summary>Ends all waiting requests, because the node stops.</summary>
    public void EndAll(Refusal reason)
    {
        foreach (var flow in _waiting)
        {
            while (flow.Waiting.TryDequeue(out var operation))
                operation.Complete(OperationStatus.Unavailable, reason);
        }

        _waiting.Clear();
    }

    private static void EndLate(PartitionFlow flow, Operation operation) =>
        operation.Complete(OperationStatus.Unavailable, new(RefusalKind.Overloaded,
            $"the deadline of the request passed while it waited behind earlier requests for its partition of group {flow.Group}"));

    /// <summary>
    /// True for the rare commands of the nodes themselves that other requests depend on: they renew the locks of a node,
    /// end transactions and move partitions. Most go to partition 0 of a group, which the default tenant also uses in group 1.
    /// </summary>
    private static bool IsUrgent(ReadOnlySpan<byte> command) => !command.IsEmpty && CommandEnvelope.Kind(command).IsUrgent();

    /// <summary>A client's probe fetches or confirms a result, so it must not wait behind the writes that need the room of that result.</summary>
    private bool CanPass(ReadOnlySpan<byte> command) => IsUrgent(command) || (configuration.Memory.AreResultsFull
        && command.Length == CommandEnvelope.Size && CommandEnvelope.Kind(command) == CommandKind.ResolveOutcome);

    /// <summary>A partition that waits for the writes or results of others is not overloaded. Its requests wait until their deadlines.</summary>
    private bool IsOverloaded(PartitionFlow flow) =>
        flow.Waiting.TryPeek(out var first) && time.Now - first.WaitsSince > OverloadedAfter && !LargeWrites.IsInLine(flow)
        && !AreResultsFullFor(flow.Partition);

    /// <summary>Admits a request if its tenant and its partition allow it, and charges them for it.</summary>
    private bool TryAdmitNow(PartitionFlow flow, Operation operation)
    {
        if (operation.Kind != OperationKind.Write)
            return HasShareLeft(flow);
        if (!TryBeginWrite(flow, operation.Command.Span, out var cost))
            return false;
        (operation.Flow, operation.Cost) = (flow, cost);
        return true;
    }

    private bool TryBeginWrite(PartitionFlow flow, ReadOnlySpan<byte> command, out long cost)
    {
        cost = 0;
        var kind = CommandEnvelope.Kind(command);
        var isLong = IsShared && IsExpectedLong(flow, kind) && stateOf(flow.Group) is not null;
        if (!isLong && !HasShareLeft(flow))
            return false;
        cost = CostOf(flow, command);
        if (!HasRoom(flow, command, cost)
            || (isLong && !flow.HasPassedDebts && !Debts.TryBegin(flow, WaitKind.Writes, flow.Share.Times.Expect(kind))))
            return false;
        // A write passes one line after the other. It might never be the first of both in the same round.
        var size = SizeOf(flow, command, cost);
        var mustWait = !CanBegin(flow, size);
        flow.HasPassedDebts = isLong && mustWait;
        if (mustWait)
            return false;
        LargeWrites.OnBeginning(flow, size);
        Brake.OnBeginning(flow, size);
        LogCharges.OnAdmitted(flow, command.Length);
        // The cost of its elements and its time say nothing about the length of a record that later writes may read.
        var bytes = cost <= flow.EstimateCost(SmallestCost) ? cost
            : !CommandCost.IsLength(command) && stateOf(flow.Group) is { } state ? CommandCost.OfAnySize(command, state) : command.Length;
        flow.Begin(cost, bytes, size);
        ChargeRound(flow, RequestTime + command.Length);
        return true;
    }

    private bool CanBegin(PartitionFlow flow, int size) => !Brake.MustWait(flow, size) && LargeWrites.CanBegin(flow, size);

    /// <summary>Returns the bytes that a write counts as among the large ones: its length, or the stored data that it copies or returns.</summary>
    private int SizeOf(PartitionFlow flow, ReadOnlySpan<byte> command, long cost)
    {
        if (!UsesMuchData(command, cost) || CommandCost.IsLength(command) || stateOf(flow.Group) is not { } state)
            return command.Length;
        if (command.Length < CommandCost.LongBytes || flow.NextWrite.Bytes == 0)
            flow.NextWrite = flow.NextWrite with { Bytes = CommandCost.OfAnySize(command, state) };
        // A single slow command leaves room for the writes of other tenants.
        var most = Math.Min(configuration.MaxLargeWriteBytes / 2, CommandLimits.WriteCeiling);
        return (int)Math.Max(command.Length, Math.Min(flow.EstimateCost(flow.NextWrite.Bytes), most));
    }

    private static bool UsesMuchData(ReadOnlySpan<byte> command, long cost) => cost - command.Length >= ManyBytes;

    private bool AreResultsFullFor(uint partition) =>
        configuration.Memory.AreResultsFull && configuration.Memory.AreResultsFullFor(_weights.Of(partition).Tenant);

    /// <summary>True if a write may have a long result, and its tenant has no room for one in the sessions of the node.</summary>
    private bool AwaitsResults(PartitionFlow flow, ReadOnlySpan<byte> command) =>
        configuration.Memory.AreResultsFull && !CommandCost.IsLength(command) && AreResultsFullFor(CommandEnvelope.Partition(command))
        && flow.Group != NodeConfiguration.MetaGroup && stateOf(flow.Group) is { } state
        && UsesMuchData(command, flow.EstimateCost(Estimate(flow, command, state)));

    private bool HasRoom(PartitionFlow flow, ReadOnlySpan<byte> command, long cost) => flow.HasRoom(cost) && !AwaitsResults(flow, command)
        && flow.Throttle?.MustWait(CountUnsent(flow, flow.Throttle.CopyPosition), flow.BytesUnderWay, time.Now) != true;

    /// <summary>Counts the elements from a position of the first copy on; without one, the changes.</summary>
    private long CountUnsent(PartitionFlow flow, byte[]? copyPosition)
    {
        var elements = new Space(flow.Partition, Keyspace.Elements);
        return copyPosition is not null && stateOf(flow.Group) is { } state
            ? state.Count(elements) - state.CountBelow(elements, copyPosition) : CountChanges(flow.Group, flow.Partition);
    }

    private MoveThrottle NewThrottle() => new(configuration.OverdueAfter(LongestStop));

    private bool HasShareLeft(PartitionFlow flow) => !IsShared || flow.Share.HasTimeLeft(_round, _roundScale);

    private bool IsExpectedLong(PartitionFlow flow, CommandKind kind) => flow.Share.Times.Expect(kind) >= configuration.LongCommandTime;

    /// <summary>Work of the nodes never waits for a debt, because locks and the writes of a moving partition depend on it.</summary>
    private static bool CanAwaitDebt(PartitionFlow flow, CommandKind kind) => flow.Group != NodeConfiguration.MetaGroup && kind.IsClientWork();

    private void ChargeCommand(PartitionFlow flow, CommandKind kind, long measured, long bytes)
    {
        // One slow command with little work among quick ones means that the thread was interrupted, for example by the garbage collector.
        var wasInterrupted = measured >= SlowTime && bytes < ManyBytes && flow.Share.Times.IsUsuallyQuick;
        flow.Share.Times.Count(isSlow: measured >= SlowTime);
        var total = Math.Max(wasInterrupted ? RequestTime : measured, bytes);
        var isLong = total >= configuration.LongCommandTime;
        Record(flow, kind, total);
        if (isLong)
            ChargeDebt(flow, total);
        if (!isLong || !CanAwaitDebt(flow, kind))
            ChargeRound(flow, total);
    }

    /// <summary>Notes the whole time of a command that has ended.</summary>
    private void Record(PartitionFlow flow, CommandKind kind, long nanoseconds)
    {
        if (IsExpectedLong(flow, kind))
            Debts.End(flow.Share);
        if (CanAwaitDebt(flow, kind))
            flow.Share.Times.Record(kind, nanoseconds);
        else
            BackgroundResumesAt = _active.HasOtherThan(flow.Share) ? clock.Now + Math.Min(nanoseconds, LongestBackgroundPause) : time.Now;
    }

    private void ChargeDebt(PartitionFlow flow, long nanoseconds)
    {
        if (flow.Group != NodeConfiguration.MetaGroup)
            Debts.Charge(flow.Share, nanoseconds);
    }

    /// <summary>Charges the present round. A tenant that is alone has all of it.</summary>
    private void ChargeRound(PartitionFlow flow, long nanoseconds)
    {
        if (!IsShared)
            return;
        _isIdleRound = false;
        flow.Share.ChargeRound(nanoseconds);
    }

    /// <summary>The first waiting write of a partition is checked in every turn, so a long one is read only once.</summary>
    private static long Estimate(PartitionFlow flow, ReadOnlySpan<byte> command, IGroupState state)
    {
        if (command.Length < CommandCost.LongBytes || command.Length != flow.NextWrite.Length)
            flow.NextWrite = (command.Length, CommandCost.OfAnySize(command, state, ElementCost), 0);
        return flow.NextWrite.Cost;
    }

    private long CostOf(PartitionFlow flow, ReadOnlySpan<byte> command)
    {
        // A Get is a write only in a chain, which limits its result.
        var bytes = CommandEnvelope.Kind(command) == CommandKind.Get || CommandCost.IsLength(command) || stateOf(flow.Group) is not { } state
            ? command.Length : flow.EstimateCost(Estimate(flow, command, state));
        // With the default limit, slow writes for 8 ms are under way, or for 32 ms if the tenant is alone. A node without a replica measures none.
        var expected = flow.Share.Times.Expect(CommandEnvelope.Kind(command));
        if (expected >= SlowTime && stateOf(flow.Group) is not null)
            bytes = Math.Max(bytes, IsShared ? expected : expected / 4);
        return Math.Max(SmallestCost, bytes);
    }

    /// <summary>No caller waits for an entry without a session, so it does not make its tenant active.</summary>
    private PartitionFlow FindForEntry(uint group, uint payer, ReadOnlySpan<byte> command) =>
        CommandEnvelope.Session(command) == 0 ? Find(group, payer) : FindForRequest(group, payer, command);

    /// <summary>Returns the flow of a partition, and notes that its tenant is active.</summary>
    private PartitionFlow FindForRequest(uint group, uint partition, ReadOnlySpan<byte> command)
    {
        var flow = Find(group, partition);
        flow.LastRound = _round;
        // The group's own commands name partition 0. Renewed locks, for example, must not look like a second tenant.
        if (partition != 0 || !IsUrgent(command))
            _active.Add(flow);
        return flow;
    }

    private PartitionFlow Find(uint group, uint partition)
    {
        if (_lastFound is { } last && last.Partition == partition && last.Group == group)
            return last;
        return _lastFound = FindOrAdd(group, partition);
    }

    private PartitionFlow FindOrAdd(uint group, uint partition)
    {
        var key = ((ulong)group << 32) | partition;
        if (_flows.TryGetValue(key, out var flow))
            return flow;
        if (_flows.Count >= _maxFlows)
            ForgetIdle();
        _flows.Add(key, flow = new PartitionFlow(group, partition, configuration.MaxPartitionWriteBytes, ShareOf(group, partition)));
        return flow;
    }

    /// <summary>
    /// Returns the share of a partition's tenant. Partition numbers are unique in the cluster, except for 0, which
    /// every group has.
    /// </summary>
    private TenantShare ShareOf(uint group, uint partition)
    {
        var (first, weight) = _weights.Of(partition);
        var key = first == 0 ? (ulong)group << 32 : first;
        if (!_shares.TryGetValue(key, out var share))
            _shares.Add(key, share = new TenantShare(key, configuration.MaxTenantTurnTime));
        share.Weight = weight;
        return share;
    }

    private void SetWeights(TenantWeights weights)
    {
        _weights = weights;
        foreach (var flow in _flows.Values)
            flow.Share = ShareOf(flow.Group, flow.Partition);
    }

    private void ForgetIdle()
    {
        foreach (var (key, flow) in _flows)
        {
            if (!flow.IsActive && flow != _lastFound && flow.Waiting.Count == 0 && flow.BytesUnderWay == 0
                && _round - flow.LastRound > IdleRounds)
                _flows.Remove(key);
        }

        _shares.Clear();
        foreach (var flow in _flows.Values)
            _shares[flow.Share.Key] = flow.Share;
        _maxFlows = Math.Max(FewFlows, 2 * _flows.Count);
    }
}
