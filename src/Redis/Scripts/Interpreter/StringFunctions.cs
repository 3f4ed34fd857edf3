using System.Buffers;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The library <c>string</c> of Lua 5.1.</summary>
internal static class StringFunctions
{
    public static ReadOnlyTable Create() => new ReadOnlyTable()
        .With("len", call => call.Return(call.Text(0).Length))
        .With("sub", call => call.Return(call.Run.Budget.NewText(Slice(call.Text(0), call.Integer(1), call.Integer(2, -1)))))
        .With("byte", ToCodes)
        .With("char", FromCodes)
        .With("rep", Repeat)
        .With("upper", call => Build(call, 1, static (result, text) => ChangeCase(result, text, 'a', 'z')))
        .With("lower", call => Build(call, 1, static (result, text) => ChangeCase(result, text, 'A', 'Z')))
        .With("reverse", call => Build(call, 1, static (result, text) =>
        {
            text.CopyTo(result);
            result.Reverse();
        }))
        .With("format", StringFormat.Format)
        .WithWaiting("find", PatternFunctions.FindAsync)
        .WithWaiting("match", PatternFunctions.MatchAsync)
        .With("gmatch", PatternFunctions.Iterate)
        .With("gfind", PatternFunctions.Iterate)
        .WithWaiting("gsub", PatternFunctions.ReplaceAsync);

    /// <summary>Returns the offset of a position, which counts from 1, or from the end if it is negative.</summary>
    public static int OffsetOf(string text, int position) => Math.Clamp(position < 0 ? text.Length + position : position - 1, 0, text.Length);

    private static ReadOnlySpan<char> Slice(string text, int first, int last)
    {
        var start = OffsetOf(text, first);
        return text.AsSpan(start..Math.Clamp(last < 0 ? text.Length + last + 1 : last, start, text.Length));
    }

    private static int ToCodes(NativeCall call)
    {
        var first = call.Integer(1, 1);
        var text = Slice(call.Text(0), first, call.Integer(2, first));
        var results = call.Results(text.Length);
        for (var i = 0; i < text.Length; i++)
            results[i] = (double)text[i];
        return text.Length;
    }

    private static int FromCodes(NativeCall call)
    {
        var codes = new byte[call.Count];
        for (var i = 0; i < codes.Length; i++)
            codes[i] = call.Integer(i) is >= 0 and <= 255 and var code ? (byte)code : throw call.BadArgument(i, "invalid value");
        return call.Return(call.Run.Budget.NewText(codes));
    }

    private static int Repeat(NativeCall call) => Build(call, Math.Max(0, call.Integer(1)), static (result, text) =>
    {
        text.CopyTo(result);
        for (var done = text.Length; done < result.Length; done *= 2)
            result[..Math.Min(done, result.Length - done)].CopyTo(result[done..]);
    });

    private static int Build(NativeCall call, long times, SpanAction<char, string> fill)
    {
        var text = call.Text(0);
        call.Run.Budget.ReserveText(times * text.Length);
        return call.Return(string.Create((int)(times * text.Length), text, fill));
    }

    private static void ChangeCase(Span<char> result, string text, char first, char last)
    {
        for (var i = 0; i < text.Length; i++)
            result[i] = char.IsBetween(text[i], first, last) ? (char)(text[i] ^ 0x20) : text[i];
    }
}
