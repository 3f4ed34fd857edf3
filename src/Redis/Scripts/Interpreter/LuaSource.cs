using System.Text;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Translates the tokens of Lua 5.1 that LuaCSharp, which reads Lua 5.2, would refuse or misread. Lines keep their numbers.</summary>
internal static class LuaSource
{
    // The parser's time grows with the square of the number of pending jumps.
    private const int MaxBranches = 4000;

    /// <exception cref="FormatException">The source has too many branches.</exception>
    public static string Translate(ReadOnlySpan<char> source)
    {
        var output = new StringBuilder(source.Length + 16);
        var branches = 0;
        while (!source.IsEmpty)
        {
            var token = source[..LuaTokens.LengthOf(source)];
            if (token is "and" or "or" or "elseif" or "break" or "goto" or "::" && ++branches > MaxBranches)
                throw new FormatException($"the script has more than {MaxBranches} of 'and', 'or', 'elseif' and 'break'");
            if (token[0] is '"' or '\'')
                CopyString(token, output);
            else
                output.Append(token);

            // The scanner refuses most characters after a hexadecimal number, as in t[0xff].
            if (token is ['0', 'x' or 'X', ..])
                output.Append(' ');
            source = source[token.Length..];
        }
        return output.ToString();
    }

    // Lua 5.1 drops the backslash of an unknown escape, such as "\." or "\x".
    private static void CopyString(ReadOnlySpan<char> token, StringBuilder output)
    {
        for (var i = 0; i < token.Length; i++)
        {
            if (token[i] == '\\' && i + 1 < token.Length && "abfnrtv\\\"'\r\n0123456789".Contains(token[++i]))
                output.Append('\\');
            output.Append(token[i]);
        }
    }
}
