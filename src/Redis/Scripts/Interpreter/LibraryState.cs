using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The values that the libraries keep for one run.</summary>
internal sealed class LibraryState
{
    public LuaValue Keys { get; set; }

    public LuaValue Arguments { get; set; }

    /// <summary>The RESP version of the replies to the script's commands.</summary>
    public int Protocol { get; set; } = 2;

    public int LoggedLines { get; set; }

    /// <summary>The state of <c>math.random</c>, or null before its first use.</summary>
    public long? Seed { get; set; }

    public JsonSettings Json => field ??= new();

    /// <summary>The metatable that the script has given to each table.</summary>
    public Dictionary<LuaTable, LuaTable> Metatables => field ??= [];

    public Dictionary<string, LuaPattern> Patterns => field ??= [];
}
