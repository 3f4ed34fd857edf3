using System.Runtime.CompilerServices;
using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Makes Lua functions of C# code. Only an error of Lua reaches the script. Any other exception ends the run.</summary>
internal static class NativeFunction
{
    public static LuaFunction Create(string name, Func<NativeCall, int> body) => CreateWaiting(name, call => new(body(call)));

    /// <summary>Creates a function that can wait. It may await only the methods of <see cref="ScriptRun"/>.</summary>
    public static LuaFunction CreateWaiting(string name, Func<NativeCall, ValueTask<int>> body) => new(name, (context, _) =>
    {
        var run = ScriptRun.Current;
        try
        {
            // The interpreter ignores the error in a completed task of some metamethods, so the error is thrown here.
            var results = body(new(run, context));
            return results.IsCompleted ? new(results.Result) : FinishAsync(run, results);
        }
        catch (Exception e) when (e is not LuaRuntimeException)
        {
            return run.AbandonAsync(e);
        }
    });

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private static async ValueTask<int> FinishAsync(ScriptRun run, ValueTask<int> results)
    {
        try
        {
            return await results;
        }
        catch (Exception e) when (e is not LuaRuntimeException)
        {
            return await run.AbandonAsync(e);
        }
    }
}
