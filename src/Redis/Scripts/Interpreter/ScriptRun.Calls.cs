using System.Runtime.CompilerServices;
using Lua;
using Lua.Runtime;

namespace RaftKv.Redis.Scripts.Interpreter;

// Calls from library functions and operators back into Lua, and their errors.
internal sealed partial class ScriptRun
{
    private const int MaxLibraryCalls = 200, MaxResults = 8000;

    // Each call from C# into Lua uses the thread's stack. A new slice moves the unfinished calls to the heap, where the budget counts them.
    private const int MaxCallsPerSlice = 32;

    // A chain is a series of nested metamethods with no library call between them. Its anchor is the call inside this many others.
    // An error from a deeper call goes straight to the anchor. Shorter chains save the anchor's allocations.
    private const int CallsAroundAnchor = 2;

    // The key is the number of library calls around the chain.
    private Dictionary<int, TaskCompletionSource<ScriptErrorException?>>? _chainErrors;
    private int _sliceDepth;

    /// <summary>The line from which the current library function was called.</summary>
    public int Line => ScriptErrorException.LineOf(State.GetCallStackFrames());

    /// <summary>Returns an error whose message begins with the position of the caller at the given level, if that is Lua code.</summary>
    public ScriptErrorException Error(string message, int level = 1)
    {
        Budget.ReserveText(message.Length);
        var frames = State.GetCallStackFrames();
        var caller = frames.Length - 1;
        for (var left = level; left > 0 && --caller >= 0;)
            left -= IsOperator(frames[caller].Function) ? 0 : 1;
        if (level > 0 && caller >= 0 && frames[caller].Function is LuaClosure)
            message = ScriptErrorException.Position(ScriptErrorException.LineOf(frames[..(caller + 2)])) + message;
        return new(message, Line);
    }

    /// <summary>Returns an error of the language. As in Lua, its message has no position if a library function has caused it.</summary>
    public ScriptErrorException LanguageError(string message) => Error(message, IsOperator(State.GetCurrentFrame().Function) ? 1 : 0);

    /// <summary>Reserves room on the stack for the results of a function.</summary>
    public void ReserveResults(long count)
    {
        if (count > MaxResults)
            throw Error("too many results to unpack");
        var slots = State.Stack.Count + count;
        Budget.Reserve(slots > State.Stack.GetBuffer().Length ? 2 * slots * LuaValues.SlotBytes : 0);
        Budget.Spend(count);
    }

    /// <summary>Calls a function for a library function, and returns its first result.</summary>
    public ValueTask<LuaValue> CallAsync(LuaValue function, params ReadOnlySpan<LuaValue> arguments)
    {
        var slot = Push(function, arguments);
        return FirstResultAsync(TryCallAsync(slot), slot);
    }

    /// <summary>Calls a metamethod and returns its first result. After an error, the caller may never continue, so it must not catch it.</summary>
    public ValueTask<LuaValue> CallMetamethodAsync(LuaValue function, params ReadOnlySpan<LuaValue> arguments)
    {
        var slot = Push(function, arguments);
        return FirstResultAsync(TryCallMetamethodAsync(slot), slot);
    }

    /// <summary>Calls the function in a slot of the stack with the values above it. The results replace them. Returns the error, if any.</summary>
    public ValueTask<ScriptErrorException?> TryCallAsync(int slot) => CallNestedAsync(slot, isMetamethod: false);

    /// <summary>Like <see cref="TryCallAsync"/>, for a metamethod. The caller must throw the error, and after one may never continue.</summary>
    public ValueTask<ScriptErrorException?> TryCallMetamethodAsync(int slot)
    {
        var (outer, frames) = (Budget.Nesting, State.CallStackFrameCount);
        var call = CallNestedAsync(slot, isMetamethod: true);
        return outer.ChainLength != CallsAroundAnchor || call.IsCompleted ? call : WaitAsAnchorAsync(call.AsTask(), slot, frames, outer);
    }

    // A function of LuaOperators or Metamethods is part of its caller's level. Only the names of library functions begin with a letter.
    private static bool IsOperator(LuaFunction function) => function is not LuaClosure && !char.IsAsciiLetter(function.Name[0]);

    private int Push(LuaValue function, ReadOnlySpan<LuaValue> arguments)
    {
        var slot = State.Stack.Count;
        State.Stack.Push(function);
        State.Stack.PushRange(arguments);
        return slot;
    }

    private async ValueTask<LuaValue> FirstResultAsync(ValueTask<ScriptErrorException?> call, int slot)
    {
        if (await call is { } error)
            throw error;
        var result = State.Stack.Count > slot ? State.Stack[slot] : default;
        State.Stack.PopUntil(slot);
        return result;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ScriptErrorException?> CallNestedAsync(int slot, bool isMetamethod)
    {
        var outer = Budget.Nesting;
        Budget.Nesting = outer.Enter(isMetamethod);
        if (Budget.Nesting.LibraryCalls > MaxLibraryCalls || !RuntimeHelpers.TryEnsureSufficientExecutionStack())
            throw ScriptLimitException.TooDeep();

        // A library function that calls another one runs no instruction, and so no hook.
        if (Budget.Spend(32) || outer.Depth - _sliceDepth >= MaxCallsPerSlice)
            await SuspendAsync();
        ScriptErrorException? error = null;
        var hasWaited = false;
        try
        {
            if (State.Stack[slot] is { Type: not LuaValueType.Function } callee && !callee.Metamethod("__call").HasValue)
                throw LanguageError($"attempt to call a {callee.TypeName()} value");
            var call = State.CallAsync(slot, slot, CancellationToken.None);
            hasWaited = !call.IsCompleted;
            await call;
        }
        catch (LuaRuntimeException e)
        {
            LuaInternals.CloseUpValues(State, slot);
            State.Stack.PopUntil(slot);
            Budget.Check();
            error = ScriptErrorException.From(e);
        }
        if (error is not null && isMetamethod && outer.ChainLength > CallsAroundAnchor)
            await AbandonChainAsync(error);
        Budget.Nesting = outer;

        // After a wait, each caller continues on the thread's stack above its callee, and with an error above several exception handlers.
        // A hundred such callers would fill the stack, so each begins a new slice.
        if (hasWaited && outer.Depth > 0)
            await SuspendAsync();
        return error;
    }

    /// <summary>Waits for a call, or for an error that <see cref="AbandonChainAsync"/> sends from a deeper call.</summary>
    private async ValueTask<ScriptErrorException?> WaitAsAnchorAsync(Task<ScriptErrorException?> call, int slot, int frames, CallNesting outer)
    {
        var chainError = (_chainErrors ??= [])[outer.LibraryCalls] = new();
        if (await Task.WhenAny(call, chainError.Task) == call)
            return await call;
        LuaInternals.CloseUpValues(State, slot);
        LuaInternals.PopCallStackFrameUntil(State, frames);
        State.Stack.PopUntil(slot);
        Budget.Nesting = outer;
        return await chainError.Task;
    }

    /// <summary>Sends an error to the anchor of the chain, and never completes. Each call between them would throw it several times.</summary>
    private async Task AbandonChainAsync(ScriptErrorException error)
    {
        // The anchor may still be on the thread's stack. In the next slice, it waits.
        await SuspendAsync();
        _chainErrors![Budget.Nesting.LibraryCalls].SetResult(error);
        await new TaskCompletionSource().Task;
    }
}
