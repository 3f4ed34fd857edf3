using System.Runtime.CompilerServices;
using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Reads MessagePack as <c>cmsgpack.unpack</c> does, which knows neither the binary nor the extension types.</summary>
internal ref struct MessagePackDecoder(ScriptRun run, ReadOnlySpan<char> input)
{
    private const int MaxDepth = 1000;

    private ReadOnlySpan<char> _rest = input;

    public readonly int Remaining => _rest.Length;

    public LuaValue Read(int depth)
    {
        if (depth > MaxDepth || !RuntimeHelpers.TryEnsureSufficientExecutionStack())
            throw run.Error("Too many nested data structures in input.");
        var type = (int)ReadUnsigned(1);
        return type switch
        {
            < 0x80 or >= 0xe0 => (double)(sbyte)type,
            < 0x90 => ReadTable((ulong)(type & 15), depth, isMap: true),
            < 0xa0 => ReadTable((ulong)(type & 15), depth, isMap: false),
            < 0xc0 => run.Budget.NewText(ReadBytes((ulong)(type & 31))),
            0xc0 => LuaValue.Nil,
            0xc2 or 0xc3 => type == 0xc3,
            0xca => BitConverter.UInt32BitsToSingle((uint)ReadUnsigned(4)),
            0xcb => BitConverter.UInt64BitsToDouble(ReadUnsigned(8)),
            >= 0xcc and <= 0xcf => ReadUnsigned(1 << (type - 0xcc)),
            >= 0xd0 and <= 0xd3 => ReadSigned(1 << (type - 0xd0)),
            >= 0xd9 and <= 0xdb => run.Budget.NewText(ReadBytes(ReadUnsigned(1 << (type - 0xd9)))),
            >= 0xdc => ReadTable(ReadUnsigned(2 << (type & 1)), depth, isMap: type >= 0xde),
            _ => throw run.Error("Bad data format in input."),
        };
    }

    private LuaTable ReadTable(ulong length, int depth, bool isMap)
    {
        var count = Available(length);
        var table = run.Budget.NewTable(isMap ? 0 : count, isMap ? count : 0);
        for (var i = 1; i <= count; i++)
            run.Set(table, isMap ? Read(depth + 1) : i, Read(depth + 1), count);
        return table;
    }

    private long ReadSigned(int bytes) => (long)ReadUnsigned(bytes) << (64 - 8 * bytes) >> (64 - 8 * bytes);

    private ulong ReadUnsigned(int bytes)
    {
        var value = 0UL;
        foreach (var c in ReadBytes((ulong)bytes))
            value = (value << 8) | c;
        return value;
    }

    private ReadOnlySpan<char> ReadBytes(ulong length)
    {
        var bytes = _rest[..Available(length)];
        _rest = _rest[bytes.Length..];
        return bytes;
    }

    private readonly int Available(ulong length) => length <= (ulong)Remaining ? (int)length : throw run.Error("Missing bytes in input.");
}
