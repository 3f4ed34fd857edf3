using RaftKv.Consensus.Groups;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Chooses the limits for the results of one connection, and holds its part of <see cref="RequestMemory.Replies"/>. A limit is a guess
/// from recent results. A guess that is too low costs a commit: the group undoes the command and reports the length. Used by its connection only,
/// except for <see cref="TryReserve"/> and <see cref="OnCompleted"/>.
/// </summary>
/// <remarks>
/// Invariant: a write with a limit above <see cref="RespOperation.UncountedResultBytes"/> has reserved that many bytes (ResultRoomTests).
/// </remarks>
internal sealed class ResultLimits(MemoryAccount account, Action wake) : IDisposable
{
    /// <summary>The lowest limit, and the highest one for a read in a chain, bytes.</summary>
    private const int MinLimit = 1 << 10, MaxReadLimit = 256 << 10;

    /// <summary>Sum of the limits of all unanswered operations, bytes. The first one alone may exceed it.</summary>
    private const long MaxSum = 4 << 20;

    /// <summary>Expected result of each command in an EXEC, bytes.</summary>
    private const long BytesOfQueued = 48;

    /// <summary>Memory of a computation that needs no allotment, bytes.</summary>
    private const long FreeWork = 128 << 10;

    // Allotments of replies that are written and not sent yet.
    private readonly List<MemoryAccount.Allotment> _unsent = [];
    private MemoryAccount.Allotment? _awaited;
    private long _sum;

    // The longest recent result. It decreases with each reply.
    private int _expectedBytes;

    /// <summary>Returns false when no reply can be sent any more. No long result is expected then, because it would be lost.</summary>
    public Func<bool> HasClient { get; init; } = static () => true;

    /// <summary>True if unsent replies have an allotment.</summary>
    public bool HasUnsent => _unsent.Count > 0;

    /// <summary>True if one of these replies has the result of a write.</summary>
    public bool HasUnsentWrites { get; private set; }

    /// <inheritdoc cref="MemoryAccount.IsBusy"/>
    public bool IsBusy => account.IsBusy;

    /// <summary>Bytes granted to a waiting operation. They stay unused while the client does not read its earlier replies.</summary>
    public long GrantedBytes => _awaited?.Bytes ?? 0;

    /// <summary>True while the first operation waits for room.</summary>
    public bool IsWaiting => _awaited is not null;

    /// <summary>True while the first operation waits for other requests of its own tenant.</summary>
    public bool WaitsForOwnTenant => _awaited is { WaitsForOwnTenant: true };

    /// <summary>Returns the limit of a write whose reply is next. Without room it is low, because the result may be short.</summary>
    public uint ChooseFirst(RespOperation write)
    {
        var limit = write is { NeededBytes: > 0, ReplyMemory.Bytes: > 0 } ? CommandLink.LimitFor(write.NeededBytes) : Guess(write);
        if (!TryReserve(write, limit, isNext: true))
            limit = RespOperation.UncountedResultBytes;
        _sum += limit;
        return limit;
    }

    /// <summary>Chooses the limit of an operation behind others; 0 if its result is always short. False if it has to wait for them.</summary>
    public bool TryChoose(RespOperation operation, bool isRead, out uint limit)
    {
        limit = isRead || operation.ReturnsValue ? Guess(operation) : 0;
        if (limit == 0)
            return true;
        if (_sum + limit > MaxSum || (isRead && limit > MaxReadLimit) || !TryReserve(operation, limit, isNext: false))
            return false;
        _sum += limit;
        return true;
    }

    /// <summary>True if the limit of an operation's result will need no allotment.</summary>
    public bool ExpectsShort(RespOperation operation) => Guess(operation) <= RespOperation.UncountedResultBytes;

    /// <summary>Reserves the memory for a result of this length, without waiting.</summary>
    /// <param name="isNext">True if no other reply of the connection comes before this one.</param>
    public bool TryReserve(RespOperation operation, long resultBytes, bool isNext)
    {
        var bytes = CostOf(operation, resultBytes);
        if (bytes == 0)
            return true;
        var memory = operation.ReplyMemory ??= account.Begin(operation.Tenant, this);
        return isNext ? memory.TryGrow(bytes) : memory.TryGrowAhead(bytes);
    }

    /// <summary>Reserves the memory for a reply that is written at once, without an operation.</summary>
    public bool TryReserveUnsent(string tenant, int bytes)
    {
        var memory = account.Begin(tenant, this);
        if (!memory.TryGrow(RequestMemory.ReplyCopies * bytes))
            return false;
        _unsent.Add(memory);
        return true;
    }

    /// <summary>Reserves the bytes that the first operation has lacked. False while it has to wait; the connection is woken then.</summary>
    public bool TryReserveNeeded(RespOperation first)
    {
        var bytes = CostOf(first, first.NeededBytes > 0 ? CommandLink.LimitFor(first.NeededBytes) : first.LackedBytes);
        if (bytes > 0 && !GrowOrWait(first, bytes))
            return false;
        (_awaited, first.LackedBytes) = (null, 0);
        return true;
    }

    /// <summary>Reserves for the work on the first operation's result, which groups do not announce if it is short. False while it waits.</summary>
    public bool TryReserveWork(RespOperation first)
    {
        if (first.Plan.WorkBytes is null || first.Status != OperationStatus.Completed || first.Plan.Steps is ReadThenWrite { IsWriting: true })
            return true;
        if (FullCostOf(first, first.Result.Length + first.StepBytes) is > FreeWork and var bytes && !GrowOrWait(first, bytes))
            return false;
        _awaited = null;
        return true;
    }

    /// <summary>Charges a wait to the unsent replies and the results behind them. False if the client has to be disconnected.</summary>
    public bool TryCharge(RespOperation? first, TimeSpan waited)
    {
        if (!account.IsContended)
            return true;
        var hasTime = true;
        foreach (var memory in _unsent)
            hasTime &= memory.TryCharge(waited);
        for (var operation = first; operation is not null; operation = operation.Following)
            hasTime &= operation.ReplyMemory?.TryCharge(waited) is not false;
        return hasTime;
    }

    public void CancelWait()
    {
        _awaited?.Shrink(0);
        _awaited = null;
    }

    /// <summary>Called on a shard's thread. Releases the bytes that the result does not need.</summary>
    public static void OnCompleted(RespOperation operation) => operation.ReplyMemory?.Shrink(CostOf(operation, operation.Result.Length));

    /// <summary>Ends the limit of a completed operation, and learns the length of its result.</summary>
    public void Leave(RespOperation operation)
    {
        var length = Math.Max(operation.Result.Length, operation.NeededBytes);
        // A high limit allows few operations in flight, so it decreases sooner.
        var decrease = _expectedBytes >> (_expectedBytes > MaxReadLimit ? 2 : 8);
        if (length > 0)
            _expectedBytes = Math.Max(operation.ReturnsValue ? length : Math.Min(length, MaxReadLimit), _expectedBytes - decrease);
        _sum -= operation.Place.MaxResultBytes;
        operation.Place = default;
    }

    /// <summary>The result of an operation has been used. Its bytes stay reserved until <see cref="OnSent"/>.</summary>
    public void OnWritten(RespOperation operation)
    {
        if (operation.ReplyMemory is { Bytes: > 0 } memory)
        {
            var replyBytes = memory.Bytes / RequestMemory.ReplyCopies;
            memory.Shrink(operation.Plan.WorkBytes is null ? replyBytes : Math.Min(replyBytes, operation.Result.Length + operation.StepBytes));
            _unsent.Add(memory);
            HasUnsentWrites |= operation.ReturnsValue;
        }

        operation.ReplyMemory = null;
    }

    /// <summary>All written replies have left the node.</summary>
    public void OnSent()
    {
        _unsent.ForEach(static memory => memory.Dispose());
        _unsent.Clear();
        HasUnsentWrites = false;
    }

    public void Dispose()
    {
        CancelWait();
        OnSent();
    }

    private bool GrowOrWait(RespOperation first, long bytes) =>
        (_awaited = first.ReplyMemory ??= account.Begin(first.Tenant, this)).GrowOrWait(bytes, wake);

    private uint Guess(RespOperation operation)
    {
        var least = Math.Max(MinLimit, operation.IsExec ? BytesOfQueued * operation.ExecReplies.Count : 0);
        var expected = (long)_expectedBytes + Math.Min(_expectedBytes, MaxReadLimit / 2);
        if (expected > RespOperation.UncountedResultBytes && !HasClient())
            expected = RespOperation.UncountedResultBytes;
        return CommandLink.LimitFor(Math.Max(Math.Max(least, expected), operation.NeededBytes));
    }

    private static long CostOf(RespOperation operation, long resultBytes) =>
        resultBytes + operation.StepBytes is > RespOperation.UncountedResultBytes and var bytes ? FullCostOf(operation, bytes) : 0;

    private static long FullCostOf(RespOperation operation, long bytes) =>
        (RequestMemory.ReplyCopies * bytes) + (operation.Plan.WorkBytes?.Invoke(bytes) ?? 0);
}
