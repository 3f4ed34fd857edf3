using System.Runtime.InteropServices;
using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The library <c>cmsgpack</c>.</summary>
internal static class MessagePackFunctions
{
    public static ReadOnlyTable Create() => new ReadOnlyTable()
        .WithWaiting("pack", PackAsync)
        .With("unpack", call => Unpack(call, 0, 0))
        .With("unpack_one", call => Unpack(call, 1, call.Integer(1, 0)))
        .With("unpack_limit", call => Unpack(call, call.Integer(1), call.Integer(2, 0)));

    private static async ValueTask<int> PackAsync(NativeCall call)
    {
        if (call.Count == 0)
            throw call.BadArgument(-1, "MessagePack pack needs input.");
        var encoder = new MessagePackEncoder(call.Run);
        for (var i = 0; i < call.Count; i++)
            await encoder.WriteAsync(call[i]);
        return call.Return(encoder.Output.ToText());
    }

    // With a limit or an offset, the first result is the next offset, or -1 at the end.
    private static int Unpack(NativeCall call, int limit, int offset)
    {
        var text = call.Text(0);
        if (offset < 0 || limit < 0)
            throw call.Run.Error($"Invalid request to unpack with offset of {offset} and limit of {limit}.");
        if (offset > text.Length)
            throw call.Run.Error($"Start offset {offset} greater than input length {text.Length}.");
        var isWhole = limit == 0 && offset == 0;
        var decoder = new MessagePackDecoder(call.Run, text.AsSpan(offset));
        List<LuaValue> values = [];
        while (decoder.Remaining > 0 && (isWhole || values.Count < limit))
        {
            values.Add(decoder.Read(1));
            call.Run.ReserveResults(values.Count);
        }
        if (!isWhole)
            values.Insert(0, decoder.Remaining == 0 ? -1 : text.Length - decoder.Remaining);
        return call.Return(CollectionsMarshal.AsSpan(values));
    }
}
