using System.Globalization;
using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Converts the reply to a command to a Lua value, by the rules of Redis 7. The node wrote the reply, so it is well-formed.</summary>
internal ref struct ReplyDecoder(ScriptRun run, ReadOnlySpan<byte> reply)
{
    private ReadOnlySpan<byte> _rest = reply;

    /// <summary>Returns a table with one field, such as <c>{ok = "OK"}</c>.</summary>
    public static LuaTable Tagged(string tag, LuaValue value) => new(0, 1) { [tag] = value };

    public LuaValue Read()
    {
        var type = (char)_rest[0];
        var line = ReadBytes(_rest.IndexOf("\r\n"u8))[1..];
        var number = type is ':' or '$' or '=' or '*' or '%' or '~' ? long.Parse(line, CultureInfo.InvariantCulture) : 0;
        return type switch
        {
            ':' => number,
            '$' or '*' when number < 0 => false,
            '$' => run.Budget.NewText(ReadBytes((int)number)),
            '*' => ReadArray((int)number),
            '+' => Tagged("ok", run.Budget.NewText(line)),
            '-' => Tagged("err", run.Budget.NewText(line)),
            '_' => LuaValue.Nil,
            '#' => line[0] == 't',
            ',' => Tagged("double", LuaNumbers.Parse(run.Budget.NewText(line)) ?? double.NaN),
            '(' => Tagged("big_number", run.Budget.NewText(line)),
            '=' => Tagged("verbatim_string", ReadVerbatim((int)number)),
            '%' => Tagged("map", ReadFields((int)number, hasValues: true)),
            '~' => Tagged("set", ReadFields((int)number, hasValues: false)),
            _ => throw new InvalidDataException($"A reply has the unknown type '{type}'."),
        };
    }

    private ReadOnlySpan<byte> ReadBytes(int length)
    {
        var bytes = _rest[..length];
        _rest = _rest[(length + 2)..];
        return bytes;
    }

    private LuaTable ReadArray(int count)
    {
        var table = run.Budget.NewTable(count, 0);
        for (var i = 1; i <= count; i++)
            table[i] = Read();
        return table;
    }

    private LuaTable ReadFields(int count, bool hasValues)
    {
        var table = run.Budget.NewTable(0, count);
        for (var i = 0; i < count; i++)
            run.Set(table, Read(), hasValues ? Read() : true, count);
        return table;
    }

    private LuaTable ReadVerbatim(int length)
    {
        var bytes = ReadBytes(length);
        return new(0, 2) { ["format"] = run.Budget.NewText(bytes[..3]), ["string"] = run.Budget.NewText(bytes[4..]) };
    }
}
