using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>
/// Keeps the metatables of a script away from LuaCSharp, which chooses and calls metamethods unlike Lua 5.1.
/// LuaCSharp sees <see cref="Metamethods.StandIn"/> on each table that has a metatable of the script.
/// </summary>
internal static class Metatables
{
    private const int EntryBytes = 32;

    /// <summary>Returns the metatable of a table of the current run, or null. That of a read-only table must not reach the script.</summary>
    public static LuaTable? Of(LuaTable table) =>
        table.Metatable == Metamethods.StandIn ? ScriptRun.Current.Libraries.Metatables[table] : table.Metatable;

    public static void Set(ScriptRun run, LuaTable table, LuaTable? metatable)
    {
        if (metatable is not null)
        {
            var metatables = run.Libraries.Metatables;
            if (metatables.Count == metatables.Capacity)
                run.Budget.Reserve(2L * metatables.Count * EntryBytes);
            metatables[table] = metatable;
        }
        table.Metatable = metatable is null ? null : Metamethods.StandIn;
    }

    /// <summary>Returns a field of the metatable of a table. Returns null if the field is nil, and for other values.</summary>
    public static LuaValue? Metamethod(this LuaValue value, string name) =>
        value.TryRead(out LuaTable table) && Of(table) is { } metatable && metatable.TryGetValue(name, out var method) ? method : default(LuaValue?);
}
