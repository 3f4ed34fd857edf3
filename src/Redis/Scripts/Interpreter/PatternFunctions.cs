using System.Buffers;
using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The functions of the library <c>string</c> that search.</summary>
internal static class PatternFunctions
{
    private static readonly SearchValues<char> Special = SearchValues.Create("^$*+?.([%-");

    public static async ValueTask<int> FindAsync(NativeCall call)
    {
        var (text, sought) = (call.Text(0), call.Text(1));
        var start = StringFunctions.OffsetOf(text, call.Integer(2, 1));
        if (call[3].ToBoolean() || LuaPattern.BeforeZero(sought).IndexOfAny(Special) < 0)
        {
            var at = await IndexOfAsync(call.Run, text, sought, start);
            return at < 0 ? call.Return(LuaValue.Nil) : call.Return(at + 1, at + sought.Length);
        }
        var pattern = LuaPattern.Of(call.Run, sought);
        if (!await pattern.SearchAsync(text, start))
            return call.Return(LuaValue.Nil);
        return call.Return([pattern.Start + 1, pattern.End, .. pattern.HasCaptures ? pattern.Captures() : []]);
    }

    public static async ValueTask<int> MatchAsync(NativeCall call)
    {
        var (text, pattern) = (call.Text(0), LuaPattern.Of(call.Run, call.Text(1)));
        var isFound = await pattern.SearchAsync(text, StringFunctions.OffsetOf(text, call.Integer(2, 1)));
        return isFound ? call.Return(pattern.Captures()) : call.Return(LuaValue.Nil);
    }

    public static int Iterate(NativeCall call)
    {
        // In gmatch, a first '^' is an ordinary character.
        var (text, source, next) = (call.Text(0), call.Text(1), 0);
        call.Run.Budget.ReserveText(source.Length);
        source = source.StartsWith('^') ? "%" + source : source;
        return call.Return(NativeFunction.CreateWaiting("gmatch", async step =>
        {
            var pattern = LuaPattern.Of(step.Run, source);
            if (!await pattern.SearchAsync(text, next))
                return step.Return();
            next = Math.Max(pattern.End, pattern.Start + 1);
            return step.Return(pattern.Captures());
        }));
    }

    public static async ValueTask<int> ReplaceAsync(NativeCall call)
    {
        var (run, text, pattern, template) = (call.Run, call.Text(0), LuaPattern.Of(call.Run, call.Text(1)), call[2].AsText());
        if (template is null && call[2].Type is not (LuaValueType.Table or LuaValueType.Function))
            throw call.BadArgument(2, "string/function/table expected");
        var limit = Math.Min(call.Integer(3, int.MaxValue), pattern.IsAnchored ? 1 : int.MaxValue);
        var output = new ScriptBuffer(run.Budget);
        int count = 0, copied = 0;
        for (var next = 0; count < limit && await pattern.SearchAsync(text, next); count++)
        {
            // The replacing function can search with the same pattern object.
            var (start, end) = (pattern.Start, pattern.End);
            output.Append(text.AsSpan(copied..start));
            (copied, next) = (end, Math.Max(end, start + 1));
            if (template is not null)
            {
                Expand(template, pattern, output);
                continue;
            }
            var value = call[2].TryRead(out LuaTable table)
                ? await Metamethods.GetAsync(run, table, pattern.Capture(0))
                : await run.CallAsync(call[2], pattern.Captures());
            output.Append(!value.ToBoolean()
                ? text.AsSpan(start..end)
                : value.AsText() ?? throw run.Error($"invalid replacement value (a {value.TypeName()})"));
        }
        if (count == 0)
            return call.Return(text, 0);
        output.Append(text.AsSpan(copied));
        return call.Return(output.ToText(), count);
    }

    private static void Expand(string template, LuaPattern pattern, ScriptBuffer output)
    {
        for (var i = 0; i < template.Length; i++)
        {
            // After a last '%', Lua 5.1 reads the zero byte that ends the template.
            var isEscape = template[i] == '%';
            var next = !isEscape ? template[i] : ++i < template.Length ? template[i] : '\0';
            if (isEscape && char.IsAsciiDigit(next))
                output.Append(pattern.TextOf(next - '0'));
            else
                output.Append(next);
        }
    }

    // A search can cost the product of both lengths, so it covers a window at a time.
    private static async ValueTask<int> IndexOfAsync(ScriptRun run, string text, string sought, int start)
    {
        var window = 1 + (1 << 20) / (sought.Length + 1);
        for (; start + sought.Length <= text.Length; start += window)
        {
            var length = Math.Min(window + sought.Length - 1, text.Length - start);
            if (text.IndexOf(sought, start, length, StringComparison.Ordinal) is >= 0 and var at)
                return at;
            if (run.Budget.Spend(length))
                await run.YieldIfDueAsync();
        }
        return -1;
    }
}
