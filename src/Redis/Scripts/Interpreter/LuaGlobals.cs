using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The global variables. None of the standard libraries of LuaCSharp is among them, because those have no limits.</summary>
internal static class LuaGlobals
{
    private static readonly ReadOnlyTable Strings = StringFunctions.Create();

    public static LuaTable Table { get; } = Create();

    public static LuaTable StringMetatable { get; } = Metamethods.CreateForStrings(Strings.Contents);

    /// <summary>The result of <c>getmetatable</c> for a string.</summary>
    public static LuaTable StringMetatableView { get; } = new ReadOnlyTable().With("__index", Strings.View).View;

    /// <summary>The result of <c>getmetatable</c> for a read-only table.</summary>
    public static LuaTable EmptyView { get; } = new ReadOnlyTable().View;

    /// <summary>Returns a global variable that belongs to one run, or nil.</summary>
    public static LuaValue OfRun(ScriptRun run, LuaValue name) =>
        name == "KEYS" ? run.Libraries.Keys : name == "ARGV" ? run.Libraries.Arguments : default;

    private static LuaTable Create()
    {
        var globals = BaseFunctions.Create()
            .With("_VERSION", "Lua 5.1")
            .With("string", Strings.View)
            .With("table", TableFunctions.Create().View)
            .With("math", MathFunctions.Create().View)
            .With("bit", BitFunctions.Create().View)
            .With("cjson", JsonFunctions.Create().View)
            .With("cmsgpack", MessagePackFunctions.Create().View)
            .With("redis", RedisFunctions.Create().View)
            .With("os", new ReadOnlyTable().With("clock", call => call.Return(call.Run.Budget.Elapsed.TotalSeconds)).View);
        globals.Contents.Metatable = new() { ["__index"] = NativeFunction.Create("__index", ReadMissing) };
        return globals.With("_G", globals.View).View;
    }

    private static int ReadMissing(NativeCall call) => OfRun(call.Run, call[1]) is { Type: LuaValueType.Table } value
        ? call.Return(value)
        : throw call.Run.Error($"Script attempted to access nonexistent global variable '{LuaValues.Printable(call.Text(1))}'");
}
