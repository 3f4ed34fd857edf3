using System.Runtime.CompilerServices;
using Lua;
using Lua.Runtime;

namespace RaftKv.Redis.Scripts.Interpreter;

// Calls from library functions back into Lua, and their errors.
internal sealed partial class ScriptRun
{
    // Each nested call uses the thread's stack. Calls from Lua to Lua do not.
    private const int MaxNestedCalls = 200, MaxResults = 8000;

    private int _nestedCalls;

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

    /// <summary>Calls a function and returns its first result.</summary>
    public ValueTask<LuaValue> CallAsync(LuaValue function, params ReadOnlySpan<LuaValue> arguments)
    {
        var slot = State.Stack.Count;
        State.Stack.Push(function);
        State.Stack.PushRange(arguments);
        return CallForOneResultAsync(slot);
    }

    /// <summary>Calls the function in a slot of the stack with the values above it. The results replace them. Returns the error, if any.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<ScriptErrorException?> TryCallAsync(int slot)
    {
        if (++_nestedCalls > MaxNestedCalls || !RuntimeHelpers.TryEnsureSufficientExecutionStack())
            throw ScriptLimitException.TooDeep();
        ScriptErrorException? error = null;
        var hasWaited = false;
        try
        {
            // A library function that calls another one runs no instruction, and so no hook.
            if (Budget.Spend(32))
                await YieldIfDueAsync();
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
        finally
        {
            _nestedCalls--;
        }

        // After a wait, each caller continues on the thread's stack above its callee, and with an error above several exception handlers.
        // A hundred such callers would fill the stack, so each begins a new slice.
        if (hasWaited && _nestedCalls > 0)
            await SuspendAsync();
        return error;
    }

    // A function of LuaOperators or Metamethods is part of its caller's level. Only the names of library functions begin with a letter.
    private static bool IsOperator(LuaFunction function) => function is not LuaClosure && !char.IsAsciiLetter(function.Name[0]);

    private async ValueTask<LuaValue> CallForOneResultAsync(int slot)
    {
        if (await TryCallAsync(slot) is { } error)
            throw error;
        var result = State.Stack.Count > slot ? State.Stack[slot] : default;
        State.Stack.PopUntil(slot);
        return result;
    }
}
