using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Changes;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Testing.Store;

namespace RaftKv.Tests.Harness;

/// <summary>
/// A node without consensus for tests of the layers above <see cref="IOperationExecutor"/>. One group in memory represents all groups.
/// Operations are applied at once on the caller's thread, when the test says so, or on a thread that works in turns like a shard.
/// </summary>
public sealed class MemoryExecutor : IOperationExecutor, IDisposable
{
    private readonly MemoryStateStore _store = new();
    private readonly StateMachine _machine;
    private readonly ConcurrentQueue<Operation> _inbox = new();
    private readonly ManualResetEventSlim _wake = new();
    private readonly Lock _apply = new();
    private readonly List<Operation> _parked = [];
    private readonly Thread? _thread;
    private readonly bool _manual;
    private readonly long _createdAt = Environment.TickCount64;
    private volatile bool _stopping;
    private ulong _index;
    private ulong _session;
    private ulong _sequence;

    /// <summary>Creates an empty group.</summary>
    /// <param name="mode">Determines when operations are applied.</param>
    /// <param name="group">Number of the group.</param>
    public MemoryExecutor(MemoryExecutorMode mode = MemoryExecutorMode.Inline, uint group = 1, long historyBytes = 1 << 20)
    {
        _machine = new StateMachine(_store.Open(group), new HistoryBudget(historyBytes));
        _manual = mode == MemoryExecutorMode.Manual;
        if (mode != MemoryExecutorMode.Thread)
            return;
        _thread = new Thread(Work) { IsBackground = true, Name = "memory-shard" };
        _thread.Start();
    }

    /// <summary>Log time of the next entry in milliseconds since the Unix epoch; 0 for the wall clock.</summary>
    public long Time { get; set; }

    /// <summary>True to serve reads on callers' threads.</summary>
    public bool HasLease { get; set; } = true;

    /// <summary>Returns the outcome of an operation that must not be applied; null to apply it.</summary>
    public Func<Operation, (OperationStatus Status, string Reason)?>? Fault { get; set; }

    /// <summary>True if a watch without changes waits, as at a node. For the modes with turns; each write makes it look again.</summary>
    public bool ParksWatches { get; set; }

    /// <summary>Number of operations that wait to be applied.</summary>
    public int Waiting => _inbox.Count;

    /// <summary>Number of applied operations.</summary>
    public long Applied { get; private set; }

    /// <summary>The group's records. Use them only while no operation is under way.</summary>
    public IGroupState State => _machine.State;

    public bool IsAnyPaused => _machine.IsAnyPaused;

    /// <summary>Returns the number of records in a space.</summary>
    public long Count(Space space)
    {
        lock (_apply)
            return _machine.State.Count(space);
    }

    /// <summary>Milliseconds by which wall clocks are ahead of the log time.</summary>
    public long WallLead { get; set; }

    private NodeTransactions Transactions => field ??= new NodeTransactions(this);

    /// <summary>Feature level of the group. It can only be raised.</summary>
    public int FeatureLevel
    {
        get => _machine.Level;
        set
        {
            using var command = new PooledBuffer();
            using var result = new PooledBuffer();
            SetFeatureLevelCommand.Encode(command, value);
            lock (_apply)
                _machine.Apply(new AppliedPosition(++_index, 1, 0), _machine.Time, command.Span, result);
        }
    }

    /// <summary>True if operations with a place get a session and a link, as at a node. Needs the feature level of links.</summary>
    public bool SupportsChains { get; set; }

    /// <summary>What <see cref="IsLeaderReachable"/> answers for all groups.</summary>
    public bool HasLeaders { get; set; } = true;

    /// <summary>A single group whose leader counts as unreachable; null for none.</summary>
    public uint? LeaderlessGroup { get; set; }

    public bool IsLeaderReachable(uint group) => HasLeaders && group != LeaderlessGroup;

    /// <summary>What <see cref="HaveSameNodes"/> answers for all groups.</summary>
    public bool HasSameNodes { get; set; }

    public bool HaveSameNodes(uint group, uint other) => HasSameNodes;

    public GroupTime TimeOf(uint group) => group == PartitionRoute.Unknown.Group ? default
        : new(Math.Max(_machine.Time, Time == 0 ? DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() : Time), WallLead);

    /// <summary>Stands still in manual mode, where no time may pass between the steps of a test.</summary>
    public long Now => ((_manual ? _createdAt : Environment.TickCount64) * 1_000_000) + SkippedTime;

    /// <summary>Nanoseconds that are added to <see cref="Now"/>.</summary>
    public long SkippedTime { get; set; }

    /// <inheritdoc/>
    public TimeProvider? CallerClock { get; set; }

    public void Submit(Operation operation)
    {
        if (operation.TryPassToRouter())
            return;
        if (operation.IsTransaction)
        {
            Transactions.Run(operation);
            return;
        }

        // A real leader lets a transaction wait for its keys. Here it is repeated at once, until another thread has ended the holder.
        if (!RuntimeHelpers.TryEnsureSufficientExecutionStack())
        {
            _ = Task.Run(() => Submit(operation));
            return;
        }

        // With immediate execution, a pause would let no other operation run first. An operation that only waits performs a stale read
        // without effect.
        if (operation.NotBefore > Now && (_thread is not null || _manual || operation.Kind != OperationKind.StaleRead))
        {
            // The pause is skipped, because these tests do not measure time.
            operation.NotBefore = 0;
            _ = Task.Run(() => Submit(operation));
            return;
        }

        operation.Begin(this);
        if (operation.Route == PartitionRoute.Unknown)
        {
            operation.CompleteAsMoved();
            return;
        }

        if (_thread is null && !_manual)
        {
            (OperationStatus Status, string? Reason) ended;
            lock (_apply)
                ended = Apply(operation);
            // Outside the lock: the callback may submit the next operation to another group, while another thread does the opposite.
            operation.Complete(ended.Status, ended.Reason is null ? null : new(RefusalKind.Other, ended.Reason));
            return;
        }
        _inbox.Enqueue(operation);
        if (!_wake.IsSet)
            _wake.Set();
    }

    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        found = false;
        header = default;
        return HasLease && route != PartitionRoute.Unknown && _machine.Reader.TryRead(route.Partition, key, value, out found, out header);
    }

    /// <summary>In manual mode: applies up to <paramref name="count"/> waiting operations as one turn.</summary>
    public void Turn(int count = int.MaxValue)
    {
        lock (_apply)
        {
            for (; count > 0 && _inbox.TryDequeue(out var operation); count--)
                Complete(operation);
        }
    }

    /// <summary>Puts the parked watches behind the waiting operations. Call it between turns.</summary>
    public void ResumeWatches()
    {
        _parked.ForEach(_inbox.Enqueue);
        _parked.Clear();
    }

    /// <summary>In manual mode: applies the last submitted operation.</summary>
    public void TurnLast()
    {
        lock (_apply)
        {
            var waiting = _inbox.ToList();
            _inbox.Clear();
            Complete(waiting[^1]);
            foreach (var operation in waiting.Take(waiting.Count - 1))
                _inbox.Enqueue(operation);
        }
    }

    /// <summary>Advances the log time and removes expired records, like the leader.</summary>
    public void Expire(long time)
    {
        lock (_apply)
            _machine.ApplyEmpty(new AppliedPosition(++_index, 1, 0), time);
    }

    public void Dispose()
    {
        _stopping = true;
        _wake.Set();
        _thread?.Join();
        _wake.Dispose();
        lock (_apply)
        {
            _machine.Dispose();
            _store.Dispose();
        }
    }

    private void Work()
    {
        while (!_stopping)
        {
            if (_inbox.IsEmpty)
                _wake.Wait();
            _wake.Reset();
            while (_inbox.TryDequeue(out var operation))
                Complete(operation);
        }
    }

    private OperationStatus ApplyLinked(Operation operation, long time)
    {
        using var result = new PooledBuffer();
        if (_session == 0)
        {
            using var open = new PooledBuffer();
            OpenSessionCommand.Encode(open);
            _machine.Apply(new AppliedPosition(++_index, 1, 0), time, open.Span, result);
            _session = _index;
        }

        operation.Request = new RequestId(operation.Group, _session, ++_sequence);
        CommandEnvelope.SetIdentity(operation.Command.WritableSpan, _session, _sequence, _sequence);
        if (!operation.TryLink())
            return OperationStatus.Deferred;
        _machine.Apply(new AppliedPosition(++_index, 1, 0), time, operation.Command.Span, result);
        Applied++;
        return operation.AcceptResult(result.Span);
    }

    /// <summary>True to tell each caller the length of its result, as a shard does for long ones. Each query then runs twice.</summary>
    public bool AnnouncesResults { get; set; }

    private int LengthOf(Operation operation)
    {
        using var result = new PooledBuffer();
        _machine.Query(operation.Command.Span, result);
        return result.Length;
    }

    private void Complete(Operation operation)
    {
        var (status, reason) = Apply(operation);
        if (ParksWatches && status == OperationStatus.Completed && CommandEnvelope.Kind(operation.Command.Span) == CommandKind.Watch
            && new CommandResult(operation.Result.Span).Status == ResultStatus.NotYet)
        {
            _parked.Add(operation);
            return;
        }

        if (operation.Kind == OperationKind.Write)
            ResumeWatches();
        operation.Complete(status, reason is null ? null : new(RefusalKind.Other, reason));
    }

    private (OperationStatus Status, string? Reason) Apply(Operation operation)
    {
        // Work that a test has left behind would repeat its operations for ever.
        if (_stopping)
            return (OperationStatus.Unavailable, "the test has ended");
        if (Fault?.Invoke(operation) is { } fault)
        {
            operation.Request = new RequestId(1, 7, 9);
            return fault;
        }
        if (operation.Kind != OperationKind.Write && !operation.HasRoom(operation.NeedsResultLength || AnnouncesResults ? LengthOf(operation) : 0))
        {
            return (OperationStatus.Deferred, null);
        }
        var time = Time == 0 ? DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() : Time;
        if (operation.Place != default)
            return (ApplyLinked(operation, time), null);
        if (operation.Kind == OperationKind.Write)
        {
            _machine.Apply(new AppliedPosition(++_index, 1, 0), time, operation.Command.Span, operation.Result);
        }
        else
        {
            if (time > _machine.Applied.Time)
                _machine.ApplyEmpty(new AppliedPosition(++_index, 1, 0), time);
            _machine.Query(operation.Command.Span, operation.Result);
        }
        Applied++;
        return (OperationStatus.Completed, null);
    }
}

/// <summary>Determines when a <see cref="MemoryExecutor"/> applies operations.</summary>
public enum MemoryExecutorMode
{
    /// <summary>At once, on the caller's thread.</summary>
    Inline,

    /// <summary>When the test calls <see cref="MemoryExecutor.Turn"/>.</summary>
    Manual,

    /// <summary>In turns on a thread of its own.</summary>
    Thread,
}
