using System.Text;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Translates the tokens of Lua 5.1 that LuaCSharp, which reads Lua 5.2, would refuse or misread. Lines keep their numbers.</summary>
internal static class LuaSource
{
    // The parser's time grows with the square of the number of pending jumps.
    private const int MaxBranches = 4000;

    /// <exception cref="FormatException">The source has too many branches.</exception>
    public static char[] Translate(ReadOnlySpan<char> source)
    {
        var output = new StringBuilder(source.Length + 16);
        var branches = 0;
        while (!source.IsEmpty)
        {
            if (source[0] is '"' or '\'')
            {
                source = source[CopyString(source, output)..];
                continue;
            }
            var token = source[..TokenLength(source)];
            if (token is "and" or "or" or "elseif" or "break" or "goto" or "::" && ++branches > MaxBranches)
                throw new FormatException($"the script has more than {MaxBranches} of 'and', 'or', 'elseif' and 'break'");
            output.Append(token);

            // The scanner refuses most characters after a hexadecimal number, as in t[0xff].
            if (token is ['0', 'x' or 'X', ..])
                output.Append(' ');
            source = source[token.Length..];
        }
        var result = new char[output.Length];
        output.CopyTo(0, result, result.Length);
        return result;
    }

    private static int TokenLength(ReadOnlySpan<char> source)
    {
        if (source is [':', ':', ..])
            return 2;
        if (source is ['-', '-', .. var comment])
        {
            var block = LongBracketLength(comment);
            return 2 + (block > 0 ? block : comment.IndexOfAny('\r', '\n') is >= 0 and var end ? end : comment.Length);
        }
        var length = 0;
        while (length < source.Length && (char.IsAsciiLetterOrDigit(source[length]) || source[length] == '_'))
            length++;
        return length > 0 ? length : Math.Max(1, LongBracketLength(source));
    }

    private static int LongBracketLength(ReadOnlySpan<char> source)
    {
        var level = BracketLevel(source, '[');
        if (level < 0)
            return 0;
        for (var i = level + 2; i < source.Length; i++)
        {
            if (BracketLevel(source[i..], ']') == level)
                return i + level + 2;
        }
        return source.Length;
    }

    private static int BracketLevel(ReadOnlySpan<char> source, char bracket) =>
        source.StartsWith(bracket) && source[1..].IndexOfAnyExcept('=') is >= 0 and var level && source[level + 1] == bracket ? level : -1;

    // Lua 5.1 drops the backslash of an unknown escape, such as "\." or "\x".
    private static int CopyString(ReadOnlySpan<char> source, StringBuilder output)
    {
        output.Append(source[0]);
        for (var i = 1; i < source.Length; i++)
        {
            var isEscape = source[i] == '\\' && i + 1 < source.Length;
            if (isEscape && "abfnrtv\\\"'\r\n0123456789".Contains(source[++i]))
                output.Append('\\');
            output.Append(source[i]);
            if (!isEscape && source[i] == source[0])
                return i + 1;
        }
        return source.Length;
    }
}
