using System.Runtime.InteropServices;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

internal enum BitOperator
{
    And,
    Or,
    Xor,
    Not,
}

/// <summary>
/// BITOP: reads the sources and writes their combination. A shorter source is extended with zeros. An empty result
/// deletes the destination key.
/// </summary>
internal sealed class BitCombination(BitOperator operation, byte[] destination, byte[][] sources) : ReadThenWrite
{
    private int _length;

    protected override void EncodeReads(CommandSink sink)
    {
        foreach (var source in sources)
            GetCommand.Encode(sink.BeginCommand(), source);
    }

    protected override string? EncodeWrites(RespSession session, ref ResultCursor values, CommandSink sink)
    {
        byte[] result = [];
        for (var i = 0; i < sources.Length; i++)
        {
            var record = values.Next();
            if (record.Status is not (ResultStatus.Ok or ResultStatus.NotFound))
                return Replies.Describe(record);
            var value = record.Status == ResultStatus.Ok ? record.Value : default;
            sink.AddCondition(sources[i], record.Status == ResultStatus.Ok ? record.Revision : 0);
            if (i == 0)
                result = value.ToArray();
            else
                Combine(ref result, value);
        }

        if (operation == BitOperator.Not)
            Invert(result);
        _length = result.Length;
        if (_length > 0)
            PutCommand.Encode(sink.BeginCommand(), destination, result);
        else
            DeleteCommand.Encode(sink.BeginCommand(), destination);
        return null;
    }

    protected override void Reply(RespWriter writer) => writer.Integer(_length);

    private static void Invert(Span<byte> bytes)
    {
        for (var i = 0; i < bytes.Length; i++)
            bytes[i] = (byte)~bytes[i];
    }

    private void Combine(ref byte[] result, ReadOnlySpan<byte> value)
    {
        if (result.Length < value.Length)
            Array.Resize(ref result, value.Length);
        var common = result.AsSpan(0, value.Length);
        if (operation == BitOperator.And)
            result.AsSpan(value.Length).Clear();
        var into = MemoryMarshal.Cast<byte, ulong>(common);
        var from = MemoryMarshal.Cast<byte, ulong>(value);
        for (var i = 0; i < into.Length; i++)
            into[i] = Combine(into[i], from[i]);
        for (var i = into.Length * sizeof(ulong); i < common.Length; i++)
            common[i] = (byte)Combine(common[i], value[i]);
    }

    private ulong Combine(ulong a, ulong b) => operation switch
    {
        BitOperator.And => a & b,
        BitOperator.Or => a | b,
        _ => a ^ b,
    };
}
