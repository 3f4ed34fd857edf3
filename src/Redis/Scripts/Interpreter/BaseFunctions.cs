using Lua;
using Lua.Runtime;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The global functions of Lua 5.1.</summary>
internal static class BaseFunctions
{
    private const int MaxHandlerCalls = 200;

    private static readonly LuaFunction Next = NativeFunction.Create("next", call =>
        call.Table(0).TryGetNext(call[1], out var pair) ? call.Return(pair.Key, pair.Value) : call.Return(LuaValue.Nil));

    private static readonly LuaFunction NextIndex = NativeFunction.Create("ipairs", call =>
        call.Number(1) + 1 is var index && call.Table(0).TryGetValue(index, out var value) ? call.Return(index, value) : call.Return());

    public static ReadOnlyTable Create() => new ReadOnlyTable()
        .With("type", call => call.Return(call.Any(0).TypeName()))
        .WithWaiting("tostring", async call =>
            call.Return(call.Any(0).Metamethod("__tostring") is { } method ? await call.Run.CallAsync(method, call[0]) : call[0].Describe()))
        .With("tonumber", ToNumber)
        .With("next", Next)
        .With("pairs", call => Iterate(call, Next, LuaValue.Nil))
        .With("ipairs", call => Iterate(call, NextIndex, 0))
        .With("select", Select)
        .With("unpack", Unpack)
        .With("rawequal", call => call.Return(call.Any(0) == call.Any(1)))
        .With("rawget", call => call.Return(call.Table(0).TryGetValue(call.Any(1), out var value) ? value
            : call[0] == LuaGlobals.Table ? LuaGlobals.OfRun(call.Run, call[1]) : default))
        .With("rawset", RawSet)
        .With("getmetatable", call => call.Return(MetatableOf(call.Any(0))))
        .With("setmetatable", SetMetatable)
        .With("assert", call =>
            call.Any(0).ToBoolean() ? call.Return(call.Arguments) : throw call.Run.Error(call.Has(1) ? call.Text(1) : "assertion failed!"))
        .With("error", call =>
            throw (call[0].IsText() && call.Integer(1, 1) is > 0 and var level ? call.Run.Error(call.Text(0), level) : new(call[0], call.Run.Line)))
        .WithWaiting("pcall", ProtectedCallAsync)
        .WithWaiting("xpcall", CallWithHandlerAsync)
        .With("loadstring", LoadString)
        .With("collectgarbage", call => call.Return(0));

    private static int ToNumber(NativeCall call)
    {
        var radix = call.Integer(1, 10);
        if (radix is < 2 or > 36)
            throw call.BadArgument(1, "base out of range");
        var number = radix == 10 ? call.Any(0).AsNumber(call.Run.Budget) : LuaNumbers.Parse(call.Text(0), radix);
        return call.Return(number ?? LuaValue.Nil);
    }

    private static int Iterate(NativeCall call, LuaFunction step, LuaValue start) =>
        call[0].Type == LuaValueType.Table ? call.Return(step, call[0], start) : throw call.WrongType(0, "table");

    private static int Select(NativeCall call)
    {
        if (call[0] == "#")
            return call.Return(call.Count - 1);
        var index = call.Integer(0);
        index = index < 0 ? call.Count + index : Math.Min(index, call.Count);
        return index >= 1 ? call.Return(call.Arguments[index..]) : throw call.BadArgument(0, "index out of range");
    }

    private static int Unpack(NativeCall call)
    {
        var table = call.Table(0);
        long first = call.Integer(1, 1);
        var results = call.Results(call.Integer(2, table.Length()) - first + 1);
        for (var i = 0; i < results.Length; i++)
            results[i] = table[first + i];
        return results.Length;
    }

    private static int RawSet(NativeCall call)
    {
        call.Run.Set(call.WritableTable(0), call.Any(1), call.Any(2));
        return call.Return(call[0]);
    }

    private static LuaValue MetatableOf(LuaValue value)
    {
        if (value.Type == LuaValueType.String)
            return LuaGlobals.StringMetatableView;
        if (!value.TryRead(out LuaTable table) || Metatables.Of(table) is not { } metatable)
            return LuaValue.Nil;
        return ReadOnlyTable.ContentsOf(table) is null ? value.Metamethod("__metatable") ?? metatable : LuaGlobals.EmptyView;
    }

    private static int SetMetatable(NativeCall call)
    {
        var table = call.WritableTable(0);
        if (!call[1].TryRead(out LuaTable metatable) && (call.Count < 2 || call.Has(1)))
            throw call.BadArgument(1, "nil or table expected");
        if (call[0].Metamethod("__metatable").HasValue)
            throw call.Run.Error("cannot change a protected metatable");
        Metatables.Set(call.Run, table, metatable);
        return call.Return(table);
    }

    private static async ValueTask<int> ProtectedCallAsync(NativeCall call)
    {
        call.Any(0);
        if (await call.Run.TryCallAsync(call.Base) is not { ErrorObject: var error })
            return ReturnSuccess(call);
        if (!error.TryRead(out LuaTable table))
            return call.Return(false, error);

        // Redis 7 gives pcall the text of an error reply, and xpcall the table. Behind another table, it leaves the field that it has read.
        var text = await Metamethods.GetAsync(call.Run, table, "err");
        return text.IsText() ? call.Return(false, text) : call.Return(false, error, text);
    }

    private static async ValueTask<int> CallWithHandlerAsync(NativeCall call)
    {
        var (handler, stack) = (call.Any(1), call.Run.State.Stack);
        stack.PopUntil(call.Base + 1);
        if (await call.Run.TryCallAsync(call.Base) is not { } error)
            return ReturnSuccess(call);

        // The handler also gets its own errors. In Redis, the limit of nested calls ends that.
        for (var i = 0; i < MaxHandlerCalls; i++)
        {
            stack.PushRange(handler, error.ErrorObject);
            if (await call.Run.TryCallAsync(call.Base) is not { } next)
                return call.Return(false, stack.Count > call.Base ? stack[call.Base] : default);
            error = next;
        }
        return call.Return(false, "error in error handling");
    }

    private static int ReturnSuccess(NativeCall call)
    {
        call.Prepend(true);
        return call.ReturnStack();
    }

    private static int LoadString(NativeCall call)
    {
        var source = call.Text(0);
        call.Run.Budget.Reserve(CompiledScript.CompileBytes(source.Length));
        var code = LuaCompiler.Compile(source, TimeProvider.System, out var error);
        call.Run.Budget.Check();
        return code is null ? call.Return(LuaValue.Nil, error!) : call.Return(new LuaClosure(call.Run.State, code, LuaGlobals.Table));
    }
}
