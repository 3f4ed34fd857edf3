using RaftKv.Engine.Budgets;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Connections;

/// <summary>
/// A connection's part of <see cref="RequestMemory.Input"/>. Without memory for a long command the connection is not read, and without memory
/// for a long pipeline it has fewer operations in flight. Used by its connection only.
/// </summary>
internal sealed class InputMemory(MemoryAccount account, RespSession session, CommandInput input, PendingOperations pending, Action wake)
    : IDisposable
{
    /// <summary>Stands for the tenant of clients without a token, which must not take the share of the default tenant.</summary>
    public const string Strangers = "(strangers)";

    /// <summary>Received bytes, and memory of a pipeline, below which they need no allotment. So a long command waits after one read.</summary>
    private const int FreeInput = 32 << 10, FreePipeline = 96 << 10;

    /// <summary>Memory of an argument beside its bytes. A key of MGET becomes a command, which is copied into a batch.</summary>
    private const long ArgumentBytes = 128;

    /// <summary>Memory of an operation with a short result.</summary>
    private const long OperationBytes = 512 + RequestMemory.ShortResultBytes;

    private MemoryAccount.Allotment? _received, _pipeline;

    // The last allotment that an operation has taken. Operations end in their order.
    private MemoryAccount.Allotment? _passed;

    public bool IsWaiting => _received is { IsWaiting: true };

    /// <summary>True if memory is reserved for received bytes, or for the long command of an unanswered operation.</summary>
    public bool IsHeld => HasInput || _passed is { Bytes: > 0 };

    /// <summary>True if the command that is being received is too long for the heap that the application leaves.</summary>
    public bool ExceedsHeap => HasInput && account.ExceedsHeap(ReceivedCost - input.HeldBytes);

    private bool HasInput => _received is { IsWaiting: false };

    private string Tenant => session.NeedsAuthentication ? Strangers : session.Tenant;

    private long ReceivedCost => (session.MultiExec.IsOpen ? session.MultiExec.Bytes : 0) is var queued && input.UnreadBytes + queued >= FreeInput
        ? (RequestMemory.InputCopies * (input.ExpectedBytes + queued)) + (ArgumentBytes * input.ParsedArguments) : 0;

    private long PipelineCost => (2 * pending.CommandBytes) + (OperationBytes * pending.Count) - FreePipeline;

    /// <summary>True if more bytes may be read. Otherwise the connection is woken when they may.</summary>
    /// <remarks>A stranger gets only spare memory, so that no tenant waits or is disconnected for it. Without any, it times out.</remarks>
    public bool TryReserveRead()
    {
        if (ReceivedCost is not (> 0 and var bytes))
            return true;
        _received ??= account.Begin(Tenant, this);
        return session.NeedsAuthentication ? _received.TryGrowAhead(bytes) : _received.GrowOrWait(bytes, wake);
    }

    /// <summary>True if another operation may join those in flight.</summary>
    public bool TryReserveOperation() => PipelineCost is var bytes
        && (bytes <= (_pipeline?.Bytes ?? 0) || (_pipeline ??= account.Begin(Tenant, this)).TryGrowAhead(bytes + (bytes / 2) + FreePipeline));

    /// <summary>Gives the allotment to the operation of a long command. The next command then waits for its own turn.</summary>
    public void OnOperationAdded(RespOperation operation)
    {
        if (HasInput && operation.Command.Length > Math.Max(FreeInput, input.UnreadBytes))
            (operation.InputMemory, _passed, _received) = (_received, _received, null);
    }

    /// <summary>Charges a wait to the received bytes and the long commands. False if the client has to be disconnected.</summary>
    public bool TryCharge(TimeSpan waited)
    {
        for (var operation = pending.First; operation is not null && account.IsContended; operation = operation.Following)
        {
            if (operation.InputMemory?.TryCharge(waited) is false)
                return false;
        }

        return _received?.TryCharge(waited) is not false;
    }

    /// <summary>Releases the memory of input and operations that have ended.</summary>
    public void Trim()
    {
        if (_received is not null && ReceivedCost == 0)
        {
            _received.Dispose();
            _received = null;
        }

        if (_pipeline is null || PipelineCost > 0)
            return;
        if (_pipeline.Bytes > 0)
            _pipeline.Shrink(0);
        if (_pipeline.Tenant != Tenant)
            _pipeline = null;
    }

    public void Dispose()
    {
        _received?.Dispose();
        _pipeline?.Dispose();
    }
}
