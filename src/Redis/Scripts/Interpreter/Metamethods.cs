using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>
/// Chooses and calls the metamethods of a script by the rules of Lua 5.1 (section 2.8 of its manual).
/// LuaCSharp calls these functions only if it cannot do an operation itself, so numbers and present fields cost nothing more.
/// </summary>
internal static class Metamethods
{
    private const int MaxChain = 100;

    /// <summary>The metatable that LuaCSharp sees in place of those of all scripts. The operators <c>..</c> and <c>%</c> do not need it.</summary>
    public static readonly LuaTable StandIn = CreateStandIn();

    /// <summary>Returns the metatable of strings. Its arithmetic gets the numbers that LuaCSharp cannot read, such as the score "inf".</summary>
    public static LuaTable CreateForStrings(LuaTable methods)
    {
        var metatable = CreateArithmetic();
        metatable["__index"] = methods;
        return metatable;
    }

    /// <summary>Returns <c>table[key]</c>, as a script would read it.</summary>
    public static ValueTask<LuaValue> GetAsync(ScriptRun run, LuaTable table, LuaValue key) =>
        table.TryGetValue(key, out var value) ? new(value) : GetMissingAsync(run, table, key);

    /// <summary>Compares values that are not two numbers or two strings.</summary>
    public static ValueTask<LuaValue> IsLessAsync(ScriptRun run, LuaValue a, LuaValue b) =>
        run.CallMetamethodAsync(SharedMethod(a, b, "__lt") ?? throw CannotCompare(run, a, b), a, b);

    /// <summary>Calls the metamethod for two operands of which one is not a number.</summary>
    public static async ValueTask<int> CallArithmeticAsync(NativeCall call, string name)
    {
        if ((call[0].Metamethod(name) ?? call[1].Metamethod(name)) is { } method)
            return call.Return(await call.Run.CallMetamethodAsync(method, call[0], call[1]));
        var culprit = call[call[0].AsNumber(call.Run.Budget) is null ? 0 : 1];
        throw call.Run.Error($"attempt to perform arithmetic on a {culprit.TypeName()} value");
    }

    private static LuaTable CreateArithmetic()
    {
        var metatable = new LuaTable(0, 16);
        AddArithmetic("__add", (a, b) => a + b);
        AddArithmetic("__sub", (a, b) => a - b);
        AddArithmetic("__mul", (a, b) => a * b);
        AddArithmetic("__div", (a, b) => a / b);
        AddArithmetic("__pow", Math.Pow);
        AddArithmetic("__unm", (a, _) => -a);
        return metatable;

        void AddArithmetic(string name, Func<double, double, double> compute) => Add(metatable, name, call =>
            call[0].AsNumber(call.Run.Budget) is { } a && call[1].AsNumber(call.Run.Budget) is { } b
                ? new(call.Return(compute(a, b)))
                : CallArithmeticAsync(call, name));
    }

    private static LuaTable CreateStandIn()
    {
        var metatable = CreateArithmetic();
        Add(metatable, "__index", call => ReturnAsync(call, GetMissingAsync(call.Run, call[0], call[1])));
        Add(metatable, "__newindex", SetMissingAsync);
        Add(metatable, "__call", CallAsync);
        Add(metatable, "__eq", call => SharedMethod(call[0], call[1], "__eq") is { } method
            ? ReturnAsync(call, call.Run.CallMetamethodAsync(method, call[0], call[1]))
            : new(call.Return()));
        Add(metatable, "__lt", call => ReturnAsync(call, IsLessAsync(call.Run, call[0], call[1])));
        Add(metatable, "__le", IsLessOrEqualAsync);
        return metatable;
    }

    private static void Add(LuaTable metatable, string name, Func<NativeCall, ValueTask<int>> body) =>
        metatable[name] = NativeFunction.CreateWaiting(name, body);

    private static ValueTask<int> ReturnAsync(NativeCall call, ValueTask<LuaValue> result)
    {
        return result.IsCompletedSuccessfully ? new(call.Return(result.Result)) : WaitAsync(call, result);

        static async ValueTask<int> WaitAsync(NativeCall call, ValueTask<LuaValue> result) => call.Return(await result);
    }

    private static ValueTask<LuaValue> GetMissingAsync(ScriptRun run, LuaValue target, LuaValue key)
    {
        for (var i = 0; i < MaxChain; i++)
        {
            if ((target.Type == LuaValueType.String ? LuaGlobals.StringMetatable["__index"] : target.Metamethod("__index")) is not { } next)
                return target.Type == LuaValueType.Table ? default : throw CannotIndex(run, target);
            if (next.Type == LuaValueType.Function)
                return run.CallMetamethodAsync(next, target, key);
            if (next.TryRead(out LuaTable table) && table.TryGetValue(key, out var value))
                return new(value);
            SpendLookUp(run, key);
            target = next;
        }
        throw run.LanguageError("loop in gettable");
    }

    private static async ValueTask<int> SetMissingAsync(NativeCall call)
    {
        var (run, target, key) = (call.Run, call[0], call[1]);
        for (var i = 0; i < MaxChain; i++)
        {
            if (!target.TryRead(out LuaTable table))
                throw CannotIndex(run, target);
            if (target.Metamethod("__newindex") is not { } next || table.TryGetValue(key, out _))
            {
                run.Set(table, key, call[2]);
                return call.Return();
            }
            if (next.Type == LuaValueType.Function)
            {
                await run.CallMetamethodAsync(next, target, key, call[2]);
                return call.Return();
            }
            SpendLookUp(run, key);
            target = next;
        }
        throw run.Error("loop in settable");
    }

    private static async ValueTask<int> CallAsync(NativeCall call)
    {
        if (call[0].Metamethod("__call") is not { Type: LuaValueType.Function } method)
            throw call.Run.Error("attempt to call a table value");
        call.Prepend(method);
        return await call.Run.TryCallMetamethodAsync(call.Base) is { } error ? throw error : call.ReturnStack();
    }

    private static async ValueTask<int> IsLessOrEqualAsync(NativeCall call)
    {
        var (run, a, b) = (call.Run, call[0], call[1]);
        return SharedMethod(a, b, "__le") is { } method
            ? call.Return(await run.CallMetamethodAsync(method, a, b))
            : call.Return(!(await run.CallMetamethodAsync(SharedMethod(a, b, "__lt") ?? throw CannotCompare(run, a, b), b, a)).ToBoolean());
    }

    private static LuaValue? SharedMethod(LuaValue a, LuaValue b, string name) =>
        a.Type == b.Type && a.Metamethod(name) is { } method && method == b.Metamethod(name) ? method : default(LuaValue?);

    // Each table of a chain hashes the key again.
    private static void SpendLookUp(ScriptRun run, LuaValue key) => run.Budget.Spend(key.TryRead(out string text) ? 16 + text.Length : 16);

    private static ScriptErrorException CannotIndex(ScriptRun run, LuaValue value) =>
        run.LanguageError($"attempt to index a {value.TypeName()} value");

    private static ScriptErrorException CannotCompare(ScriptRun run, LuaValue a, LuaValue b) => run.LanguageError(
        a.Type == b.Type ? $"attempt to compare two {a.TypeName()} values" : $"attempt to compare {a.TypeName()} with {b.TypeName()}");
}
