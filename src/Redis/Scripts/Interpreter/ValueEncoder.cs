using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Serializes nested tables without recursion. A few shared tables can expand to any size, so the work is done in turns.</summary>
internal abstract class ValueEncoder(ScriptRun run)
{
    public ScriptBuffer Output { get; } = new(run.Budget);

    protected ScriptRun Run => run;

    public async ValueTask WriteAsync(LuaValue value)
    {
        Stack<IEnumerator<LuaValue>>? open = null;
        while (true)
        {
            if (value.TryRead(out LuaTable table))
            {
                open ??= new();
                open.Push(WriteTable(table, open.Count + 1));

                // The search for the next key also passes removed keys, whose number is unknown.
                run.Budget.Spend(256 + table.GetArraySpan().Length);
            }
            else
                WriteScalar(value);
            await run.YieldIfDueAsync();
            while (open is { Count: > 0 } && !open.Peek().MoveNext())
                open.Pop();
            if (open is not { Count: > 0 })
                return;
            value = open.Peek().Current;
        }
    }

    /// <summary>Returns the number of keys, and the highest key if all keys are positive integers.</summary>
    protected static (int Count, int? LastIndex) Measure(LuaTable table)
    {
        var (count, last, isArray) = (0, 0, true);
        foreach (var (key, _) in table)
        {
            var index = key.AsIndex();
            (count, last, isArray) = (count + 1, Math.Max(last, index), isArray && index > 0);
        }
        return (count, isArray ? last : null);
    }

    protected abstract void WriteScalar(LuaValue value);

    /// <summary>Writes the frame of a table, and yields each inner value at its place. The outermost table has the depth 1.</summary>
    protected abstract IEnumerator<LuaValue> WriteTable(LuaTable table, int depth);
}
