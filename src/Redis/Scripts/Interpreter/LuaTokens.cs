namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Finds the ends of tokens. A comment is a token, and so is each white space. An unfinished token takes the rest.</summary>
internal static class LuaTokens
{
    /// <summary>Returns the length of the first token of a source that is not empty.</summary>
    public static int LengthOf(ReadOnlySpan<char> source) => source switch
    {
        ['0', 'x' or 'X', ..] => WordLength(source),
        [>= '0' and <= '9', ..] or ['.', >= '0' and <= '9', ..] => NumberLength(source),
        ['"' or '\'', ..] => StringLength(source),
        ['-', '-', .. var comment] => 2 + CommentLength(comment),
        ['[', ..] => Math.Max(1, LongBracketLength(source)),
        ['.', '.', '.', ..] => 3,
        ['.', '.', ..] or [':', ':', ..] or ['=' or '~' or '<' or '>', '=', ..] => 2,
        _ => Math.Max(1, WordLength(source)),
    };

    public static bool IsBlank(ReadOnlySpan<char> token) => token is [' ' or (>= '\t' and <= '\r')] or ['-', '-', ..];

    public static bool IsString(ReadOnlySpan<char> token) => token is ['"' or '\'', ..] or ['[', _, ..];

    public static bool IsNumber(ReadOnlySpan<char> token) => token is [>= '0' and <= '9', ..] or ['.', >= '0' and <= '9', ..];

    public static bool IsName(ReadOnlySpan<char> token) => token is [var first, ..] && (char.IsAsciiLetter(first) || first == '_')
        && token is not ("and" or "break" or "do" or "else" or "elseif" or "end" or "false" or "for" or "function" or "goto" or "if" or "in"
            or "local" or "nil" or "not" or "or" or "repeat" or "return" or "then" or "true" or "until" or "while");

    private static int WordLength(ReadOnlySpan<char> source)
    {
        var length = 0;
        while (length < source.Length && (char.IsAsciiLetterOrDigit(source[length]) || source[length] == '_'))
            length++;
        return length;
    }

    private static int NumberLength(ReadOnlySpan<char> source)
    {
        var rest = SkipDigits(source);
        if (rest is ['.', ..])
            rest = SkipDigits(rest[1..]);
        if (rest is ['e' or 'E', ..])
            rest = SkipDigits(rest[(rest is [_, '+' or '-', ..] ? 2 : 1)..]);
        return source.Length - rest.Length;
    }

    private static ReadOnlySpan<char> SkipDigits(ReadOnlySpan<char> source) => source.TrimStart("0123456789");

    private static int StringLength(ReadOnlySpan<char> source)
    {
        for (var i = 1; i < source.Length; i += source[i] == '\\' ? 2 : 1)
        {
            if (source[i] == source[0])
                return i + 1;
        }
        return source.Length;
    }

    private static int CommentLength(ReadOnlySpan<char> comment) =>
        LongBracketLength(comment) is > 0 and var block ? block : comment.IndexOfAny('\r', '\n') is >= 0 and var end ? end : comment.Length;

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
}
