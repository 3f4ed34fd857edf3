using System.Runtime.CompilerServices;
using Lua;
using Lua.Platforms;
using Lua.Runtime;
using Lua.Standard;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Workarounds that depend on the inside of this version of LuaCSharp.</summary>
internal static class LuaInternals
{
    // Each static pool of LuaCSharp holds 64 objects. An attempt to take one fails while another thread uses the pool.
    private const int PoolAttempts = 80;
    private const string DictionaryType = "Lua.Internal.LuaValueDictionary, Lua";

    private static readonly LuaPlatform NoPlatform = new(null!, null!, null!, TimeProvider.System);
    private static readonly string UnfinishedSource = string.Concat(Enumerable.Repeat("function f() end ", PoolAttempts))
        + string.Concat(Enumerable.Repeat("function f() ", PoolAttempts));

    private static readonly Prototype CallArgument = CreateState().Load("(...)()", "pool").Proto;
    private static readonly LuaFunction WaitForever = new((_, _) => new(new TaskCompletionSource<int>().Task));

    /// <summary>Returns a state without libraries, files, console or environment variables.</summary>
    public static LuaState CreateState() => LuaState.Create(NoPlatform);

    public static void SetStringMetatable(LuaState state, LuaTable metatable)
    {
        state.Stack.PushRange("", metatable);
        _ = DebugLibrary.Instance.SetMetatable(new() { State = state, ArgumentCount = 2, ReturnFrameBase = 0 }, default).AsTask();
        state.Stack.PopUntil(0);
    }

    /// <summary>Detaches closures from the stack above a slot. After an error, LuaCSharp does so only for the innermost function.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    public static extern void CloseUpValues(LuaState state, int frameBase);

    /// <summary>Removes the frames of calls that will never continue.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    public static extern void PopCallStackFrameUntil(LuaState state, int top);

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "array")]
    public static extern ref LuaValue[] ArrayOf(LuaTable table);

    /// <summary>Returns the slot of a key, even if its value is nil, or a null reference. The key must not be nil.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "FindValue")]
    public static extern ref LuaValue SlotOf(LuaTable table, LuaValue key);

    /// <summary>Returns the occupied entries of a table's hash part. A key whose value is nil keeps its entry.</summary>
    public static int UsedFields(LuaTable table) => CountOf(DictionaryOf(table));

    /// <summary>Frees the values of ended runs, to which pooled call contexts still refer. A call that never ends takes one context away.</summary>
    public static void EmptyCallPool()
    {
        var state = CreateState();
        var function = new LuaClosure(state, CallArgument);
        for (var i = 0; i < PoolAttempts; i++)
        {
            state.Stack.Push(WaitForever);
            _ = state.RunAsync(function, 1).AsTask();
        }
    }

    /// <summary>Frees the parser's pooled buffers, which keep their largest size.</summary>
    public static void EmptyParserPools()
    {
        using var state = CreateState();
        try
        {
            state.Load(UnfinishedSource, "pool");
        }
        catch (LuaCompileException)
        {
            // A failed compilation does not return its buffers.
        }
    }

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "get_Dictionary")]
    [return: UnsafeAccessorType(DictionaryType)]
    private static extern object DictionaryOf(LuaTable table);

    [UnsafeAccessor(UnsafeAccessorKind.Method, Name = "get_Count")]
    private static extern int CountOf([UnsafeAccessorType(DictionaryType)] object dictionary);
}
