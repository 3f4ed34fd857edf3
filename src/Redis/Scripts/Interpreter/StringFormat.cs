using System.Globalization;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>The function <c>string.format</c>.</summary>
internal static class StringFormat
{
    public static int Format(NativeCall call)
    {
        var rest = call.Text(0).AsSpan();
        var output = new ScriptBuffer(call.Run.Budget);
        var argument = 0;
        while (rest.IndexOf('%') is >= 0 and var at)
        {
            output.Append(rest[..at]);
            rest = rest[(at + 1)..];
            if (rest is ['%', ..])
                output.Append('%');
            else
                WriteArgument(call, ++argument, ref rest, output);
            rest = rest[1..];
        }
        output.Append(rest);
        return call.Return(output.ToText());
    }

    // The rest of the format then begins with the letter of the conversion.
    private static void WriteArgument(NativeCall call, int argument, ref ReadOnlySpan<char> rest, ScriptBuffer output)
    {
        if (argument >= call.Count)
            throw call.BadArgument(argument, "no value");
        var flags = rest[..^rest.TrimStart("-+ #0").Length];
        rest = rest[flags.Length..];
        var width = ReadNumber(call, ref rest);
        int? precision = null;
        if (rest is ['.', ..])
        {
            rest = rest[1..];
            precision = ReadNumber(call, ref rest);
        }

        var kind = rest.IsEmpty ? ' ' : rest[0];
        if (kind == 'q')
        {
            WriteQuoted(call.Text(argument), output);
            return;
        }
        var (prefix, text, canFill) = kind switch
        {
            's' => ("", call.Text(argument) is var whole && precision < whole.Length ? whole[..precision.Value] : whole, false),
            'c' => ("", ((char)(byte)call.Integer(argument)).ToString(), false),
            'd' or 'i' or 'u' or 'o' or 'x' or 'X' => FormatInteger(call.Number(argument), kind, flags, precision),
            'e' or 'E' or 'f' or 'g' or 'G' => FormatFloat(call.Number(argument), kind, flags, precision ?? 6),
            _ => throw call.Run.Error($"invalid option '%{kind}' to 'format'"),
        };
        var room = Math.Max(0, width - prefix.Length);
        output.Append(flags.Contains('-') ? prefix + text.PadRight(room)
            : canFill && flags.Contains('0') ? prefix + text.PadLeft(room, '0')
            : (prefix + text).PadLeft(width));
    }

    private static (string Prefix, string Text, bool CanFill) FormatInteger(double number, char kind, ReadOnlySpan<char> flags, int? precision)
    {
        var isSigned = kind is 'd' or 'i';
        var value = isSigned || number < 0 ? LuaNumbers.Truncate(number) : (long)(ulong)number;
        var size = (ulong)(isSigned && value < 0 ? -value : value);
        var digits = kind == 'o' ? Convert.ToString(value, 8) : size.ToString(kind is 'x' or 'X' ? $"{kind}" : "d", CultureInfo.InvariantCulture);
        var prefix = isSigned ? Sign(value < 0, flags) : value == 0 || kind == 'u' || !flags.Contains('#') ? "" : kind == 'o' ? "0" : "0" + kind;
        return (prefix, digits.TrimStart('0').PadLeft(precision ?? 1, '0'), precision is null);
    }

    private static (string Prefix, string Text, bool CanFill) FormatFloat(double number, char kind, ReadOnlySpan<char> flags, int precision)
    {
        var size = Math.Abs(number);
        var text = kind is 'g' or 'G' || !double.IsFinite(size) ? LuaNumbers.Format(size, precision)
            : kind == 'f' ? LuaNumbers.FormatFixed(size, precision)
            : LuaNumbers.FormatScientific(size, precision);
        return (Sign(double.IsNegative(number), flags), kind is 'E' or 'G' ? text.ToUpperInvariant() : text, double.IsFinite(size));
    }

    private static string Sign(bool isNegative, ReadOnlySpan<char> flags) =>
        isNegative ? "-" : flags.Contains('+') ? "+" : flags.Contains(' ') ? " " : "";

    private static int ReadNumber(NativeCall call, ref ReadOnlySpan<char> rest)
    {
        var value = 0;
        for (; rest is [>= '0' and <= '9', ..]; rest = rest[1..])
            value = value < 10 ? value * 10 + rest[0] - '0' : throw call.Run.Error("invalid format (width or precision too long)");
        return value;
    }

    private static void WriteQuoted(string text, ScriptBuffer output)
    {
        output.Append('"');
        foreach (var c in text)
        {
            if (c is '"' or '\\' or '\n')
                output.Append('\\');
            if (c is '\r' or '\0')
                output.Append(c == '\r' ? "\\r" : "\\000");
            else
                output.Append(c);
        }
        output.Append('"');
    }
}
