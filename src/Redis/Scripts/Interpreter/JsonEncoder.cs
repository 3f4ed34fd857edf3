using System.Buffers;
using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Writes JSON as <c>cjson.encode</c> does. Bytes above 127 pass unchanged, whether they are UTF-8 or not.</summary>
internal sealed class JsonEncoder(ScriptRun run, JsonSettings settings) : ValueEncoder(run)
{
    /// <summary>The characters that have a short escape, and the letters of those escapes.</summary>
    public const string Escaped = "\"\\/\b\f\n\r\t", EscapeLetters = "\"\\/bfnrt";

    private static readonly SearchValues<char> Special = SearchValues.Create([.. Escaped, '\x7f', .. Enumerable.Range(0, 32).Select(c => (char)c)]);

    protected override void WriteScalar(LuaValue value)
    {
        if (value.TryRead(out string text))
            WriteString(text);
        else if (value.TryRead(out double number))
            Output.Append(Format(number));
        else if (value.TryRead(out bool truth))
            Output.Append(truth ? "true" : "false");
        else
            Output.Append(value.IsNil() || value == JsonFunctions.Null ? "null" : throw Refusal(value, "type not supported"));
    }

    protected override IEnumerator<LuaValue> WriteTable(LuaTable table, int depth)
    {
        if (depth > settings.EncodeDepth)
            throw Run.Error($"Cannot serialise, excessive nesting ({depth})");
        var (count, last) = Measure(table);
        var (isObject, ratio, safe) = settings.Sparse;
        if (ratio > 0 && last > (long)count * ratio && last > safe)
            last = isObject ? null : throw Refusal(table, "excessively sparse array");
        if (last > 0)
        {
            for (var i = 0; i < last; i++)
            {
                Output.Append(i == 0 ? '[' : ',');
                yield return table[i + 1];
            }
            Output.Append(']');
            yield break;
        }

        Output.Append('{');
        foreach (var (key, value) in table)
        {
            WriteString(key.TryRead(out string name) ? name
                : key.TryRead(out double number) ? Format(number)
                : throw Refusal(key, "table key must be a number or string"));
            Output.Append(':');
            yield return value;
            if (--count > 0)
                Output.Append(',');
        }
        Output.Append('}');
    }

    private string Format(double number) =>
        double.IsFinite(number) || settings.InvalidNumbers == "on" ? double.IsNaN(number) ? "nan" : LuaNumbers.Format(number, settings.Digits)
        : settings.InvalidNumbers == "null" ? "null"
        : throw Refusal(number, "must not be NaN or Inf");

    private void WriteString(ReadOnlySpan<char> text)
    {
        Output.Append('"');
        for (; text.IndexOfAny(Special) is >= 0 and var at; text = text[(at + 1)..])
        {
            Output.Append(text[..at]);
            if (Escaped.IndexOf(text[at]) is >= 0 and var known)
                Output.Append(['\\', EscapeLetters[known]]);
            else
                Output.Append($"\\u{(int)text[at]:x4}");
        }
        Output.Append(text);
        Output.Append('"');
    }

    private ScriptErrorException Refusal(LuaValue value, string reason) => Run.Error($"Cannot serialise {value.TypeName()}: {reason}");
}
