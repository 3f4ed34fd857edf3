using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The functions that <see cref="BytecodeRewriter"/> puts in place of instructions. A script cannot name them.</summary>
internal static class LuaOperators
{
    /// <summary>The operator <c>..</c>, which reserves its result first. The first operand is the last argument.</summary>
    public static readonly LuaFunction Concat = NativeFunction.CreateWaiting("..", call =>
    {
        var operands = call.Arguments;
        var first = operands[^1];
        operands[..^1].CopyTo(operands[1..]);
        operands[0] = first;
        return Join(call.Run, operands) is { } text ? new(call.Return(text)) : ConcatInPairsAsync(call);
    });

    /// <summary>The operator <c>#</c>. That of LuaCSharp reads the whole table.</summary>
    public static readonly LuaFunction Length = NativeFunction.Create("#", call => call.Return(
        call[0].TryRead(out string text) ? text.Length
        : call[0].TryRead(out LuaTable table) ? table.Length()
        : throw call.Run.Error($"attempt to get length of a {call[0].TypeName()} value")));

    /// <summary>The operator <c>%</c>. That of LuaCSharp gives other results for fractions and for numbers above 2^53, and can give -0.</summary>
    public static readonly LuaFunction Modulo = NativeFunction.CreateWaiting("%", call =>
        call[0].AsNumber(call.Run.Budget) is { } a && call[1].AsNumber(call.Run.Budget) is { } b
            ? new(call.Return(a - (Math.Floor(a / b) * b)))
            : Metamethods.CallArithmeticAsync(call, "__mod"));

    /// <summary>Follows <c>{...}</c> and <c>{f()}</c>. With spare slots, <c>#</c> and <c>unpack</c> would miss the values after a nil.</summary>
    public static readonly LuaFunction FitList = NativeFunction.Create("{}", call =>
    {
        var table = call.Table(0);
        var length = table.GetArraySpan().LastIndexOfAnyExcept(LuaValue.Nil) + 1;
        if (table.ArrayLength < length)
        {
            call.Run.Budget.Reserve((long)length * LuaValues.SlotBytes);
            Array.Resize(ref LuaInternals.ArrayOf(table), length);
        }
        return call.Return();
    });

    /// <summary>
    /// Precedes an assignment to a table, and gives an absent key a value, so that the instruction only replaces it. For a table with a metatable,
    /// the instruction calls <see cref="Metamethods"/> instead. Either way, only <see cref="LuaValues.Set"/> adds keys that may be integers.
    /// </summary>
    public static readonly LuaFunction ReserveSlot = NativeFunction.Create("[]", call =>
    {
        if (!call[0].TryRead(out LuaTable table))
            return call.Return();
        var key = call.Has(1) ? call[1] : throw call.Run.Error("table index is nil");
        call.Run.Budget.Reserve(0);
        if (table.Metatable is null && !table.TryGetValue(key, out _))
            call.Run.Set(table, key, true);
        return call.Return();
    });

    /// <summary>The expression <c>...</c>, without as many first values as the argument says. That of LuaCSharp can add stale registers.</summary>
    public static readonly LuaFunction VariableArguments = NativeFunction.Create("...", call =>
    {
        var caller = call.Run.State.GetCallStackFrames()[^2];
        var count = Math.Max(0, caller.VariableArgumentCount - call.Integer(0));
        call.Run.ReserveResults(count);
        return call.Return(call.Run.State.Stack.AsSpan().Slice(caller.Base - count, count));
    });

    private static string? Join(ScriptRun run, Span<LuaValue> operands)
    {
        foreach (var operand in operands)
        {
            if (!operand.IsText())
                return null;
        }
        var length = 0L;
        foreach (ref var operand in operands)
        {
            var text = operand.AsText()!;
            length += text.Length;
            operand = text;
        }
        run.Budget.ReserveText(length);
        return string.Create((int)length, operands, static (rest, parts) =>
        {
            foreach (var part in parts)
            {
                var text = part.Read<string>();
                text.CopyTo(rest);
                rest = rest[text.Length..];
            }
        });
    }

    private static async ValueTask<int> ConcatInPairsAsync(NativeCall call)
    {
        var right = call[call.Count - 1];
        for (var i = call.Count - 2; i >= 0; i--)
        {
            var left = call[i];
            if (Join(call.Run, [left, right]) is { } text)
                right = text;
            else if ((left.Metamethod("__concat") ?? right.Metamethod("__concat")) is { } method)
                right = await call.Run.CallMetamethodAsync(method, left, right);
            else
                throw call.Run.Error($"attempt to concatenate a {(left.IsText() ? right : left).TypeName()} value");
        }
        return call.Return(right);
    }
}
