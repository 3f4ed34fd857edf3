using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The library <c>table</c> of Lua 5.1. A table with holes can have a huge length, so each loop takes turns.</summary>
internal static class TableFunctions
{
    public static ReadOnlyTable Create() => new ReadOnlyTable()
        .With("getn", call => call.Return(call.Table(0).Length()))
        .With("maxn", HighestKey)
        .WithWaiting("insert", InsertAsync)
        .WithWaiting("remove", RemoveAsync)
        .WithWaiting("concat", ConcatAsync)
        .WithWaiting("sort", SortAsync)
        .WithWaiting("foreach", ForEachAsync)
        .WithWaiting("foreachi", ForEachIndexAsync);

    private static int HighestKey(NativeCall call)
    {
        var highest = 0d;
        foreach (var (key, _) in call.Table(0))
            highest = key.Type == LuaValueType.Number ? Math.Max(highest, key.Read<double>()) : highest;
        call.Run.Budget.Check();
        return call.Return(highest);
    }

    private static async ValueTask<int> InsertAsync(NativeCall call)
    {
        var table = call.WritableTable(0);
        if (call.Count is not (2 or 3))
            throw call.Run.Error("wrong number of arguments to 'insert'");
        var end = table.Length() + 1;
        var position = call.Count == 2 ? end : call.Integer(1);
        for (var i = end; i > position && !TryMoveInArray(call, table, position, position + 1, i - position); i--)
        {
            call.Run.Set(table, i, table[i - 1]);
            await call.Run.YieldIfDueAsync();
        }
        call.Run.Set(table, position, call[call.Count - 1]);
        return call.Return();
    }

    private static async ValueTask<int> RemoveAsync(NativeCall call)
    {
        var table = call.WritableTable(0);
        var last = table.Length();
        var position = call.Integer(1, last);
        if (position < 1 || position > last)
            return call.Return();
        var removed = table[position];
        for (var i = position; i < last && !TryMoveInArray(call, table, i + 1, i, last - i); i++)
        {
            call.Run.Set(table, i, table[i + 1]);
            await call.Run.YieldIfDueAsync();
        }
        call.Run.Set(table, last, default);
        return call.Return(removed);
    }

    private static bool TryMoveInArray(NativeCall call, LuaTable table, int from, int to, int count)
    {
        var array = table.GetArraySpan();
        if (from < 1 || Math.Max(from, to) - 1 + count > array.Length)
            return false;
        array.Slice(from - 1, count).CopyTo(array[(to - 1)..]);
        call.Run.Budget.Spend(count);
        return true;
    }

    private static async ValueTask<int> ConcatAsync(NativeCall call)
    {
        var (table, separator) = (call.Table(0), call.Has(1) ? call.Text(1) : "");
        var output = new ScriptBuffer(call.Run.Budget);
        for (long i = call.Integer(2, 1), last = call.Integer(3, table.Length()); i <= last; i++)
        {
            output.Append(table[i].AsText() ?? throw call.Run.Error($"invalid value ({table[i].TypeName()}) at index {i} in table for 'concat'"));
            if (i < last)
                output.Append(separator);
            await call.Run.YieldIfDueAsync();
        }
        return call.Return(output.ToText());
    }

    // A merge sort of a copy ends with any comparison, even one that contradicts itself or changes the table.
    private static async ValueTask<int> SortAsync(NativeCall call)
    {
        var (table, run) = (call.WritableTable(0), call.Run);
        if (call[1].Type is not (LuaValueType.Nil or LuaValueType.Function))
            throw call.WrongType(1, "function");
        var count = table.Length();
        run.Budget.Reserve(2L * count * LuaValues.SlotBytes);
        var (from, to) = (new LuaValue[count], new LuaValue[count]);
        for (var i = 0; i < count; i++)
            from[i] = table[i + 1];
        for (var width = 1; width < count; width *= 2, (from, to) = (to, from))
        {
            for (var start = 0; start < count; start += 2 * width)
            {
                var (middle, end) = (Math.Min(start + width, count), Math.Min(start + 2 * width, count));
                for (int i = start, left = start, right = middle; i < end; i++)
                {
                    var isRightNext = left == middle || (right < end && (await IsLessAsync(run, call[1], from[right], from[left])).ToBoolean());
                    to[i] = from[isRightNext ? right++ : left++];
                    if (run.Budget.Spend(8))
                        await run.YieldIfDueAsync();
                }
            }
        }
        for (var i = 0; i < count; i++)
            run.Set(table, i + 1, from[i]);
        return call.Return();
    }

    private static ValueTask<LuaValue> IsLessAsync(ScriptRun run, LuaValue comparison, LuaValue a, LuaValue b)
    {
        if (!comparison.IsNil())
            return run.CallAsync(comparison, a, b);
        if (a.Type == LuaValueType.Number && b.Type == LuaValueType.Number)
            return new(a.Read<double>() < b.Read<double>());
        if (a.Type != b.Type || !a.TryRead(out string text))
            return Metamethods.IsLessAsync(run, a, b);
        run.Budget.Spend(text.Length);
        return new(string.CompareOrdinal(text, b.Read<string>()) < 0);
    }

    private static async ValueTask<int> ForEachAsync(NativeCall call)
    {
        for (var key = LuaValue.Nil; call.Table(0).TryGetNext(key, out var pair); key = pair.Key)
        {
            if (await call.Run.CallAsync(call[1], pair.Key, pair.Value) is { Type: not LuaValueType.Nil } result)
                return call.Return(result);
        }
        return call.Return();
    }

    private static async ValueTask<int> ForEachIndexAsync(NativeCall call)
    {
        for (int i = 1, last = call.Table(0).Length(); i <= last; i++)
        {
            if (await call.Run.CallAsync(call[1], i, call.Table(0)[i]) is { Type: not LuaValueType.Nil } result)
                return call.Return(result);
        }
        return call.Return();
    }
}
