using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>
/// Counts the time and the allocations of a run. A run consists of slices, each on one thread, so both are summed per slice.
/// The checks throw <see cref="ScriptLimitException"/> or <see cref="OperationCanceledException"/>.
/// </summary>
internal sealed class ScriptBudget(LuaState state, IScriptHost host, ScriptLimits limits, CancellationToken cancellation)
{
    private const int MaxFrames = 10_000, StepsPerCheck = 4096, CharsPerCheck = 1 << 20, MaxTextLength = 8 << 20;
    private static readonly TimeSpan Turn = TimeSpan.FromMilliseconds(1);

    private static readonly LuaFunction Hook = NativeFunction.CreateWaiting("hook", call =>
    {
        call.Return();
        call.Run.Budget.Check();
        return call.Run.YieldIfDueAsync();
    });

    private long _reserved = Math.Min(ScriptLimits.InitialBytes, limits.MemoryBytes);
    private long _sliceStart, _sliceAllocations, _turnStart = limits.Clock.GetTimestamp(), _steps;
    private int _instructionsPerCheck = 128;

    /// <summary>Time of the ended slices.</summary>
    public TimeSpan Time { get; private set; }

    /// <summary>Bytes that the ended slices allocated, and those of <see cref="CountCopy"/>.</summary>
    public long Allocated { get; private set; }

    /// <summary>Time of all slices, including the current one.</summary>
    public TimeSpan Elapsed => Time + limits.Clock.GetElapsedTime(_sliceStart);

    /// <summary>True if the run should give its thread back to the pool.</summary>
    public bool IsTurnOver { get; private set; }

    public CallNesting Nesting { get; set; }

    /// <param name="hasWaited">True if the run has given its thread back since the last slice.</param>
    public void BeginSlice(bool hasWaited)
    {
        (_sliceStart, _sliceAllocations) = (limits.Clock.GetTimestamp(), GC.GetAllocatedBytesForCurrentThread());
        if (hasWaited)
            _turnStart = _sliceStart;
        Check(_sliceStart);
    }

    public void EndSlice() => (Time, Allocated) = (Elapsed, Allocated + GC.GetAllocatedBytesForCurrentThread() - _sliceAllocations);

    public void Check() => Check(limits.Clock.GetTimestamp());

    /// <summary>Counts the work of a library function, in steps of a few nanoseconds. Returns <see cref="IsTurnOver"/>.</summary>
    public bool Spend(long steps)
    {
        if ((_steps += steps) >= StepsPerCheck)
            Check();
        return IsTurnOver;
    }

    /// <summary>Makes the reserved memory cover all allocations so far, and the given bytes.</summary>
    public void Reserve(long bytes)
    {
        var needed = Allocated + GC.GetAllocatedBytesForCurrentThread() - _sliceAllocations + bytes;
        if (needed <= _reserved)
            return;
        if (needed > limits.MemoryBytes)
            throw new ScriptLimitException($"OOM Script exceeded its memory limit of {limits.MemoryBytes} bytes");
        var target = Math.Min(limits.MemoryBytes, needed + ScriptLimits.InitialBytes);
        if (!host.TryReserve(target - _reserved))
            throw ScriptLimitException.NoMemory();
        _reserved = target;
    }

    /// <summary>Counts bytes that the host is about to copy like an allocation of the script.</summary>
    public void CountCopy(long bytes)
    {
        Reserve(bytes);
        Allocated += bytes;
        Spend(bytes);
    }

    public void ReserveText(long length)
    {
        if (length > MaxTextLength)
            throw new ScriptLimitException($"OOM Script exceeded its limit of {MaxTextLength} bytes in a string");
        Reserve(2 * length);
        ExpectText(length);
        Spend(length);
    }

    /// <summary>Makes the checks more frequent for a long string, because one instruction can compare or hash all of it.</summary>
    public void ExpectText(long length)
    {
        if (length * _instructionsPerCheck > CharsPerCheck)
            _instructionsPerCheck = (int)Math.Max(1, CharsPerCheck / length);
    }

    private void Check(long now)
    {
        cancellation.ThrowIfCancellationRequested();
        if (Time + limits.Clock.GetElapsedTime(_sliceStart, now) > limits.Time)
            throw new ScriptLimitException($"ERR Script exceeded its time limit of {(long)limits.Time.TotalMilliseconds} ms");

        // The function that calls a metamethod has a frame too, which is not a call of the script.
        if (state.CallStackFrameCount - Nesting.MetamethodCalls > MaxFrames)
            throw ScriptLimitException.TooDeep();
        Reserve(0);
        _steps = 0;
        IsTurnOver = limits.Clock.GetElapsedTime(_turnStart, now) >= Turn;
        state.SetHook(Hook, "", IsTurnOver ? 1 : _instructionsPerCheck);
    }
}
