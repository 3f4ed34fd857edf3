using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>
/// Builds a table that all runs share. A script gets only <see cref="View"/>, an empty table whose metatable reads from the contents.
/// Invariant: no script can change a view, or obtain its metatable or its contents (ScriptIsolationTests).
/// </summary>
internal sealed class ReadOnlyTable
{
    public const string Refusal = "Attempt to modify a readonly table";

    private static readonly LuaFunction Refuse = NativeFunction.Create("__newindex", call => throw call.Run.Error(Refusal));

    public ReadOnlyTable() => View = new(0, 0) { Metatable = new() { ["__index"] = Contents, ["__newindex"] = Refuse } };

    public LuaTable Contents { get; } = new(0, 32);

    public LuaTable View { get; }

    /// <summary>Returns the contents of a view, or null for an ordinary table.</summary>
    public static LuaTable? ContentsOf(LuaTable table) =>
        table.Metatable is { } metatable && metatable["__newindex"] == Refuse ? metatable["__index"].Read<LuaTable>() : null;

    /// <summary>Adds an immutable value.</summary>
    public ReadOnlyTable With(string name, LuaValue value)
    {
        Contents[name] = value;
        return this;
    }

    public ReadOnlyTable With(string name, Func<NativeCall, int> body) => With(name, NativeFunction.Create(name, body));

    public ReadOnlyTable WithWaiting(string name, Func<NativeCall, ValueTask<int>> body) => With(name, NativeFunction.CreateWaiting(name, body));
}
