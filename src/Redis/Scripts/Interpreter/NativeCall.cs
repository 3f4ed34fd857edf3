using Lua;
using Lua.Runtime;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>One call of a library function. Arguments are counted from 0, and are converted by the rules of Lua 5.1.</summary>
internal readonly struct NativeCall(ScriptRun run, LuaFunctionExecutionContext context)
{
    public ScriptRun Run => run;

    /// <summary>The slot of the first argument in the stack.</summary>
    public int Base { get; } = context.FrameBase;

    public int Count => context.ArgumentCount;

    public Span<LuaValue> Arguments => context.State.Stack.AsSpan().Slice(Base, Count);

    /// <summary>True if the call is a statement, which discards the results.</summary>
    public bool IsStatement => context.State.GetCallStackFrames() is [.., { Function: LuaClosure caller }, var frame]
        && caller.Proto.Code[frame.CallerInstructionIndex] is { OpCode: OpCode.Call, C: 1 };

    public LuaValue this[int index] => index < Count ? context.State.Stack[Base + index] : default;

    public bool Has(int index) => !this[index].IsNil();

    public LuaValue Any(int index) => index < Count ? this[index] : throw BadArgument(index, "value expected");

    public string Text(int index) => this[index].AsText() ?? throw WrongType(index, "string");

    public double Number(int index) => this[index].AsNumber(run.Budget) ?? throw WrongType(index, "number");

    public int Integer(int index) => (int)Number(index);

    public int Integer(int index, int absent) => Has(index) ? Integer(index) : absent;

    /// <summary>Returns a table for reading. The result can be shared by all runs, and must not reach the script.</summary>
    public LuaTable Table(int index) =>
        this[index].TryRead(out LuaTable table) ? ReadOnlyTable.ContentsOf(table) ?? table : throw WrongType(index, "table");

    public LuaTable WritableTable(int index) =>
        Table(index) is var table && this[index] == table ? table : throw run.Error(ReadOnlyTable.Refusal, level: 0);

    /// <summary>Inserts a value at <see cref="Base"/>, and moves the rest of the stack up.</summary>
    public void Prepend(LuaValue value)
    {
        context.State.Stack.Push(default);
        var values = context.State.Stack.AsSpan()[Base..];
        values[..^1].CopyTo(values[1..]);
        values[0] = value;
    }

    /// <summary>Returns the values from <see cref="Base"/> to the top of the stack.</summary>
    public int ReturnStack() => context.Return(context.State.Stack.AsSpan()[Base..]);

    public int Return() => context.Return();

    public int Return(LuaValue value) => context.Return(value);

    public int Return(params ReadOnlySpan<LuaValue> values) => context.Return(values);

    /// <summary>Returns the slots for the results, which overwrite the arguments.</summary>
    public Span<LuaValue> Results(long count)
    {
        count = Math.Max(0, count);
        run.ReserveResults(count);
        return context.GetReturnBuffer((int)count);
    }

    public ScriptErrorException BadArgument(int index, string reason) =>
        run.Error($"bad argument #{index + 1} to '{context.State.GetCurrentFrame().Function.Name}' ({reason})");

    public ScriptErrorException WrongType(int index, string expected) =>
        BadArgument(index, $"{expected} expected, got {(index < Count ? this[index].TypeName() : "no value")}");
}
