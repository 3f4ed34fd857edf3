using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Writes MessagePack as <c>cmsgpack.pack</c> does: each value in its shortest form, and nil for functions and deep tables.</summary>
internal sealed class MessagePackEncoder(ScriptRun run) : ValueEncoder(run)
{
    private const int MaxDepth = 16;

    protected override void WriteScalar(LuaValue value)
    {
        if (value.TryRead(out string text))
        {
            if (text.Length is >= 32 and <= byte.MaxValue)
                Write(0xd9, text.Length, 1);
            else
                WriteLength(text.Length, 32, 0xa0, 0xda);
            Output.Append(text);
        }
        else if (!value.TryRead(out double number))
            Write(!value.TryRead(out bool truth) ? 0xc0 : truth ? 0xc3 : 0xc2);
        else if (LuaNumbers.Truncate(number) == number)
            WriteInteger((long)number);
        else if ((float)number == number)
            Write(0xca, BitConverter.SingleToInt32Bits((float)number), 4);
        else
            Write(0xcb, BitConverter.DoubleToInt64Bits(number), 8);
    }

    protected override IEnumerator<LuaValue> WriteTable(LuaTable table, int depth)
    {
        if (depth > MaxDepth)
        {
            yield return LuaValue.Nil;
            yield break;
        }
        var (count, last) = Measure(table);
        if (count == last)
        {
            WriteLength(count, 16, 0x90, 0xdc);
            for (var i = 1; i <= count; i++)
                yield return table[i];
            yield break;
        }
        WriteLength(count, 16, 0x80, 0xde);
        foreach (var (key, value) in table)
        {
            yield return key;
            yield return value;
        }
    }

    private void WriteInteger(long value)
    {
        var (type, bytes) = value switch
        {
            < int.MinValue => (0xd3, 8),
            < short.MinValue => (0xd2, 4),
            < sbyte.MinValue => (0xd1, 2),
            < -32 => (0xd0, 1),
            <= sbyte.MaxValue => ((int)value, 0),
            <= byte.MaxValue => (0xcc, 1),
            <= ushort.MaxValue => (0xcd, 2),
            <= uint.MaxValue => (0xce, 4),
            _ => (0xcf, 8),
        };
        Write(type, value, bytes);
    }

    private void WriteLength(int length, int shortLimit, int shortType, int longType)
    {
        var (type, bytes) = length < shortLimit ? (shortType | length, 0) : length <= ushort.MaxValue ? (longType, 2) : (longType + 1, 4);
        Write(type, length, bytes);
    }

    private void Write(int type, long value = 0, int bytes = 0)
    {
        var span = Output.GetSpan(1 + bytes);
        span[0] = (byte)type;
        for (var i = bytes; i > 0; i--, value >>= 8)
            span[i] = (byte)value;
        Output.Advance(1 + bytes);
    }
}
