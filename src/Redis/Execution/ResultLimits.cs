using RaftKv.Engine.State.Encoding;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Chooses the limits for the results of one connection, and holds its part of the <see cref="ResultRoom"/>. A limit is a guess from recent
/// results. A guess that is too low costs a commit: the group undoes the command and reports the length. Used by its connection only, except
/// for <see cref="OnCompleted"/>.
/// </summary>
/// <remarks>
/// Invariant: a write with a limit above <see cref="RespOperation.UncountedResultBytes"/> has reserved that many bytes (ResultRoomTests).
/// </remarks>
internal sealed class ResultLimits(ResultRoom room, Action wake) : IDisposable
{
    /// <summary>The lowest limit, and the highest one for a read in a chain, bytes.</summary>
    private const int MinLimit = 1 << 10, MaxReadLimit = 256 << 10;

    /// <summary>Sum of the limits of all unanswered operations, bytes. The first one alone may exceed it.</summary>
    private const long MaxSum = 4 << 20;

    /// <summary>Expected result of each command in an EXEC, bytes.</summary>
    private const long BytesOfQueued = 48;

    private long _sum;
    private long _reservedBytes;
    private ResultRoom.Waiter? _waiter;

    // The longest recent result. It decreases with each reply.
    private int _expectedBytes;

    // Reservations of replies that are written and not sent yet, and their tenant.
    private long _unsentBytes;
    private ReplyBudget _unsentTenant = ReplyBudget.Unlimited;

    /// <summary>Bytes that the connection has reserved. For any thread.</summary>
    public long ReservedBytes => Interlocked.Read(ref _reservedBytes);

    /// <summary>True while the first operation waits for room.</summary>
    public bool IsWaiting => _waiter is not null;

    /// <summary>Returns the limit of a write whose reply is next. Without room it is low, because the result may be short.</summary>
    public uint ChooseFirst(RespOperation write)
    {
        var limit = write.RoomBytes > 0 ? (uint)write.RoomBytes : Guess(write);
        if (write.RoomBytes == 0 && !TryReserve(write, limit, isNext: true))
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
        if (isRead && operation.ReplyBudget.IsFull)
            limit = Math.Min(limit, RespOperation.UncountedResultBytes);
        if (_sum + limit > MaxSum || !(isRead ? limit <= MaxReadLimit : TryReserve(operation, limit, isNext: false)))
            return false;
        _sum += limit;
        return true;
    }

    /// <summary>Reserves the bytes that the first operation has lacked. False while it has to wait; the connection is woken then.</summary>
    public bool TryReserveNeeded(RespOperation write)
    {
        if (write.NeededBytes <= RespOperation.UncountedResultBytes)
            return true;
        _waiter ??= room.Request(write.ReplyBudget, CommandLink.LimitFor(write.NeededBytes), wake);
        if (!_waiter.IsGranted)
            return false;
        Assign(write, _waiter.Bytes);
        _waiter = null;
        return true;
    }

    public void CancelWait()
    {
        if (_waiter is not null)
            room.Cancel(_waiter);
        _waiter = null;
    }

    /// <summary>Called on a shard's thread. Releases the bytes that the result does not need.</summary>
    public void OnCompleted(RespOperation operation)
    {
        var spare = operation.RoomBytes - operation.CountedBytes;
        if (spare <= 0)
            return;
        operation.RoomBytes -= spare;
        Release(operation.ReplyBudget, spare);
    }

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
        if (operation.RoomBytes == 0)
            return;
        if (operation.ReplyBudget != _unsentTenant)
            OnSent();
        _unsentTenant = operation.ReplyBudget;
        _unsentBytes += operation.RoomBytes;
        operation.RoomBytes = 0;
    }

    /// <summary>All written replies have left the node.</summary>
    public void OnSent()
    {
        if (_unsentBytes > 0)
            Release(_unsentTenant, _unsentBytes);
        _unsentBytes = 0;
    }

    public void Dispose()
    {
        CancelWait();
        OnSent();
    }

    private uint Guess(RespOperation operation)
    {
        var least = Math.Max(MinLimit, operation.IsExec ? BytesOfQueued * operation.ExecReplies.Count : 0);
        var expected = (long)_expectedBytes + Math.Min(_expectedBytes, MaxReadLimit / 2);
        return CommandLink.LimitFor(Math.Max(Math.Max(least, expected), operation.NeededBytes));
    }

    private bool TryReserve(RespOperation write, uint limit, bool isNext)
    {
        if (limit <= RespOperation.UncountedResultBytes)
            return true;
        if (!room.TryReserve(write.ReplyBudget, limit, isNext))
            return false;
        Assign(write, limit);
        return true;
    }

    private void Assign(RespOperation write, long bytes)
    {
        write.RoomBytes = bytes;
        Interlocked.Add(ref _reservedBytes, bytes);
    }

    private void Release(ReplyBudget tenant, long bytes)
    {
        Interlocked.Add(ref _reservedBytes, -bytes);
        room.Release(tenant, bytes);
    }
}
