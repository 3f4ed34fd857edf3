using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text;
using Lua;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Reads JSON as <c>cjson.decode</c> does, which also accepts any bytes in strings, hexadecimal numbers, NaN and infinity.</summary>
internal sealed class JsonDecoder(ScriptRun run, JsonSettings settings, string text)
{
    private int _at;

    private ReadOnlySpan<char> Rest => text.AsSpan(_at);

    /// <summary>Reads a document, which ends at its first zero byte.</summary>
    public static LuaValue Read(ScriptRun run, JsonSettings settings, string text)
    {
        var end = text.IndexOf('\0');
        if (end is 0 or 1 && text.Length > 1)
            throw run.Error("JSON parser does not support UTF-16 or UTF-32");
        return new JsonDecoder(run, settings, end < 0 ? text : run.Budget.NewText(text.AsSpan(0, end))).ReadDocument();
    }

    private LuaValue ReadDocument()
    {
        var value = ReadValue(1);
        SkipSpaces();
        return Rest.IsEmpty ? value : throw Unexpected("the end");
    }

    private LuaValue ReadValue(int depth) =>
        Skip("\"") ? ReadString()
        : Skip("{") ? ReadTable(depth, isObject: true)
        : Skip("[") ? ReadTable(depth, isObject: false)
        : Skip("true") ? true
        : Skip("false") ? false
        : Skip("null") ? JsonFunctions.Null
        : ReadNumber();

    private LuaTable ReadTable(int depth, bool isObject)
    {
        if (depth > settings.DecodeDepth || !RuntimeHelpers.TryEnsureSufficientExecutionStack())
            throw run.Error($"Found too many nested data structures ({depth}) at character {_at}");
        var (table, end, count) = (new LuaTable(0, 0), isObject ? "}" : "]", 0);
        if (Skip(end))
            return table;
        do
            run.Set(table, isObject ? ReadKey() : ++count, ReadValue(depth + 1));
        while (Skip(","));
        return Skip(end) ? table : throw Unexpected(isObject ? "comma or object end" : "comma or array end");
    }

    private string ReadKey()
    {
        var key = Skip("\"") ? ReadString() : throw Unexpected("object key string");
        return Skip(":") ? key : throw Unexpected("colon");
    }

    private double ReadNumber()
    {
        var length = 0;
        while (length < Rest.Length && (char.IsAsciiLetterOrDigit(Rest[length]) || Rest[length] is '+' or '-' or '.'))
            length++;
        var token = Rest[..length];
        var isStandard = token.TrimStart('-') is [>= '1' and <= '9', ..] or ['0'] or ['0', '.' or 'e' or 'E', ..];
        if (token is ['.', ..] || !(isStandard || settings.CanDecodeInvalidNumbers) || LuaNumbers.Parse(token) is not { } number)
            throw Unexpected("value");
        _at += length;
        return number;
    }

    private string ReadString()
    {
        ScriptBuffer? output = null;
        while (Rest.IndexOfAny('"', '\\') is >= 0 and var length)
        {
            var plain = Rest[..length];
            _at += length + 1;
            var isEnd = text[_at - 1] == '"';
            if (isEnd && output is null)
                return run.Budget.NewText(plain);
            (output ??= new(run.Budget)).Append(plain);
            if (isEnd)
                return output.ToText();
            if (Rest is ['u', ..])
                output.Advance(ReadRune().EncodeToUtf8(output.GetSpan(4)));
            else if (!Rest.IsEmpty && JsonEncoder.EscapeLetters.IndexOf(Rest[0]) is >= 0 and var known)
            {
                output.Append(JsonEncoder.Escaped[known]);
                _at++;
            }
            else
                throw Failure("value", "invalid escape code", _at);
        }
        throw Failure("value", "unexpected end of string", text.Length + 1);
    }

    private Rune ReadRune()
    {
        var start = _at;
        return ReadCodeUnit("u") is { } first
            && (Rune.TryCreate(first, out var rune) || (ReadCodeUnit("\\u") is { } second && Rune.TryCreate(first, second, out rune)))
            ? rune
            : throw Failure("value", "invalid unicode escape code", start);
    }

    private char? ReadCodeUnit(string prefix)
    {
        if (Rest.Length < prefix.Length + 4 || !Rest.StartsWith(prefix)
            || !ushort.TryParse(Rest.Slice(prefix.Length, 4), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var unit))
            return null;
        _at += prefix.Length + 4;
        return (char)unit;
    }

    private void SkipSpaces()
    {
        while (Rest is [' ' or '\t' or '\r' or '\n', ..])
            _at++;
    }

    private bool Skip(string token)
    {
        SkipSpaces();
        var isNext = Rest.StartsWith(token);
        _at += isNext ? token.Length : 0;
        return isNext;
    }

    private ScriptErrorException Unexpected(string expected) => Failure(expected, Rest.IsEmpty ? "T_END" : "invalid token", _at + 1);

    private ScriptErrorException Failure(string expected, string found, int position) =>
        run.Error($"Expected {expected} but found {found} at character {position}");
}
