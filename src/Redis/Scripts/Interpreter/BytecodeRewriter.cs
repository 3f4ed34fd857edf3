using Lua;
using Lua.Runtime;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>
/// Replaces the instructions that LuaCSharp runs without a bound, or unlike Lua 5.1, with calls of <see cref="LuaOperators"/>.
/// The instruction set is that of Lua 5.2. The tests of the folder Interpreter have a case for each replacement.
/// </summary>
internal sealed class BytecodeRewriter
{
    // LuaCSharp moves the frame of a variadic iterator down by one slot for each parameter beyond its two arguments, even out of the stack.
    // Further parameters are therefore passed as variable arguments.
    private const int MaxVariadicParameters = 2;
    private const int SpareRegisters = 3;

    private readonly Prototype _source;
    private readonly List<LuaValue> _addedConstants = [];
    private readonly int _movedParameters;
    private Instruction[]? _code;
    private int _count;

    private BytecodeRewriter(Prototype source)
    {
        _source = source;
        _movedParameters = source.HasVariableArguments ? Math.Max(0, source.ParameterCount - MaxVariadicParameters) : 0;
    }

    /// <summary>The first register that the original code does not use.</summary>
    private int Spare => _source.MaxStackSize;

    /// <exception cref="FormatException">A function is too large.</exception>
    public static Prototype Rewrite(Prototype source) => new BytecodeRewriter(source).Build();

    private Prototype Build()
    {
        if (Spare + SpareRegisters > Instruction.MaxArgA)
            throw new FormatException("function or expression too complex");
        var old = _source.Code;
        var starts = new int[old.Length + 1];

        // The first pass only counts. A list that grows would allocate up to five times as much.
        TranslateAll(starts);
        _code = new Instruction[_count];
        TranslateAll(starts);

        var lines = new int[_count];
        for (var i = 0; i < old.Length; i++)
        {
            lines.AsSpan(starts[i]..starts[i + 1]).Fill(_source.LineInfo[i]);
            if (old[i].OpCode is not (OpCode.Jmp or OpCode.ForPrep or OpCode.ForLoop or OpCode.TForLoop))
                continue;
            var distance = starts[i + 1 + old[i].SBx] - starts[i + 1];
            if (Math.Abs(distance) > Instruction.MaxArgSBx)
                throw new FormatException("control structure too long");
            _code[starts[i]].SBx = distance;
        }
        var locals = _source.LocalVariables.ToArray();
        foreach (ref var local in locals.AsSpan())
            (local.StartPc, local.EndPc) = (starts[local.StartPc], starts[local.EndPc]);
        var children = Array.ConvertAll(_source.ChildPrototypes.ToArray(), Rewrite);
        var registers = Spare + SpareRegisters;
        return new(_source.ChunkName, _source.LineDefined, _source.LastLineDefined, _source.ParameterCount - _movedParameters, registers,
            _source.HasVariableArguments, [.. _source.Constants, .. _addedConstants], _code, children, lines, locals, _source.UpValues.ToArray());
    }

    private void TranslateAll(int[] starts)
    {
        _count = 0;
        if (_movedParameters > 0)
            Emit(OpCode.VarArg, MaxVariadicParameters, _movedParameters + 1);

        // LuaCSharp leaves omitted parameters above the top of the stack, where it puts the call of a metamethod. A move raises the top.
        if (_source is { HasVariableArguments: false, ParameterCount: > 0 })
            Emit(OpCode.Move, _source.ParameterCount - 1, _source.ParameterCount - 1);
        for (var i = 0; i < _source.Code.Length; i++)
        {
            starts[i] = _count;
            Translate(_source.Code[i]);
        }
        starts[^1] = _count;
    }

    private void Translate(Instruction instruction)
    {
        var (a, b, c) = (instruction.A, instruction.B, instruction.C);
        switch (instruction.OpCode)
        {
            case OpCode.Concat:
                Emit(OpCode.Move, c + 1, b);
                Call(LuaOperators.Concat, b, c - b + 1, 1);
                if (a != b)
                    Emit(OpCode.Move, a, b);
                break;
            case OpCode.Len:
                Emit(OpCode.Move, Spare + 1, b);
                Call(LuaOperators.Length, Spare, 1, 1);
                Emit(OpCode.Move, a, Spare);
                break;
            case OpCode.Mod:
                CopyOperand(Spare + 1, b);
                CopyOperand(Spare + 2, c);
                Call(LuaOperators.Modulo, Spare, 2, 1);
                Emit(OpCode.Move, a, Spare);
                break;
            case OpCode.SetList when b == 0 && c != 0:
                Add(instruction);
                Emit(OpCode.Move, Spare + 1, a);
                Call(LuaOperators.FitList, Spare, 1, 0);
                break;
            case OpCode.GetTabUp when !IsGlobals(b):
                // The original overwrites a second register if __index waits, and its error describes another upvalue.
                Emit(OpCode.GetUpVal, Spare, b);
                Emit(OpCode.GetTable, a, Spare, c);
                break;
            case OpCode.SetTabUp when !IsGlobals(a):
                ReserveSlot(OpCode.GetUpVal, a, b);
                Emit(OpCode.GetUpVal, Spare, a);
                Emit(OpCode.SetTable, Spare, b, c);
                break;
            case OpCode.SetTable:
                ReserveSlot(OpCode.Move, a, b);
                Add(instruction);
                break;
            case OpCode.VarArg:
                // A single value can go to a local variable, and a call there would overwrite the later ones.
                var target = b == 2 ? Spare : a;
                Load(target + 1, _movedParameters);
                Call(LuaOperators.VariableArguments, target, 1, b - 1);
                if (b == 2)
                    Emit(OpCode.Move, a, target);
                break;
            case OpCode.Self:
                // The original loses the object if __index waits.
                Emit(OpCode.Move, a + 1, b);
                Emit(OpCode.GetTable, a, a + 1, c);
                break;
            case OpCode.TailCall:
                // The caller's frame stays, so that an error in "return redis.call(...)" has a line.
                Emit(OpCode.Call, a, b);
                break;
            default:
                Add(instruction);
                break;
        }
    }

    private bool IsGlobals(int upValue) => _source.UpValues[upValue].Name == "_ENV";

    private void ReserveSlot(OpCode load, int table, int key)
    {
        if (Instruction.IsConstant(key) && _source.Constants[Instruction.ConstantIndex(key)].Type == LuaValueType.String)
            return;
        Emit(load, Spare + 1, table);
        CopyOperand(Spare + 2, key);
        Call(LuaOperators.ReserveSlot, Spare, 2, 0);
    }

    private void CopyOperand(int register, int operand) => Add(Instruction.IsConstant(operand)
        ? Instruction.LoadK((byte)register, (uint)Instruction.ConstantIndex(operand))
        : Instruction.Move((byte)register, (ushort)operand));

    private void Call(LuaFunction function, int register, int arguments, int results)
    {
        Load(register, function);
        Emit(OpCode.Call, register, arguments + 1, results + 1);
    }

    private void Load(int register, LuaValue constant)
    {
        var index = _addedConstants.IndexOf(constant);
        if (index < 0)
        {
            index = _addedConstants.Count;
            _addedConstants.Add(constant);
        }
        Add(Instruction.LoadK((byte)register, (uint)(_source.Constants.Length + index)));
    }

    private void Emit(OpCode code, int a, int b, int c = 0) => Add(new() { OpCode = code, A = a, B = b, C = c });

    private void Add(Instruction instruction)
    {
        if (_code is not null)
            _code[_count] = instruction;
        _count++;
    }
}
