using System.Runtime.CompilerServices;
using Lua;
using Lua.Runtime;

namespace RaftKv.Redis.Scripts.Interpreter;

// Calls from library functions back into Lua, and their errors.
internal sealed partial class ScriptRun
{
    // Each nested call uses the thread's stack. Calls from Lua to Lua do not.
    private const int MaxNestedCalls = 100, MaxResults = 8000;

    private int _nestedCalls;

    /// <summary>The line from which the current library function was called.</summary>
    public int Line => ScriptErrorException.LineOf(State.GetCallStackFrames());

    /// <summary>Returns an error whose message begins with the position of the caller at the given level, if that is Lua code.</summary>
    public ScriptErrorException Error(string message, int level = 1)
    {
        Budget.ReserveText(message.Length);
        var frames = State.GetCallStackFrames();
        if (level > 0 && level < frames.Length && frames[^(level + 1)].Function is LuaClosure)
            message = ScriptErrorException.Position(ScriptErrorException.LineOf(frames[..^(level - 1)])) + message;
        return new(message, Line);
    }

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
        try
        {
            // A library function that calls another one runs no instruction, and so no hook.
            if (Budget.Spend(32))
                await YieldIfDueAsync();
            await State.CallAsync(slot, slot, CancellationToken.None);
            return null;
        }
        catch (LuaRuntimeException e)
        {
            LuaInternals.CloseUpValues(State, slot);
            State.Stack.PopUntil(slot);
            Budget.Check();
            return ScriptErrorException.From(e);
        }
        finally
        {
            _nestedCalls--;
        }
    }

    private async ValueTask<LuaValue> CallForOneResultAsync(int slot)
    {
        if (await TryCallAsync(slot) is { } error)
            throw error;
        var result = State.Stack.Count > slot ? State.Stack[slot] : default;
        State.Stack.PopUntil(slot);
        return result;
    }
}
