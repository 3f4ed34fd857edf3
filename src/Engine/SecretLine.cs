using System.Text.RegularExpressions;

namespace RaftKv.Engine;

/// <summary>A line of a file with secrets, keys or tokens. All these files have the same comments.</summary>
/// <remarks>Tests: <c>SecretTextTests</c>.</remarks>
public sealed partial class SecretLine
{
    private static readonly (string Begin, string End)[] Blocks = [("/*", "*/"), ("<!--", "-->"), ("<#", "#>"), ("{#", "#}")];

    private SecretLine(int number, string text, bool isComment) => (Number, Text, IsComment) = (number, text, isComment);

    /// <summary>Number of the line, from 1.</summary>
    public int Number { get; }

    /// <summary>The line without the white space around it.</summary>
    public string Text { get; }

    /// <summary>True if the whole line is a comment.</summary>
    public bool IsComment { get; }

    /// <summary>The line without a comment at its end.</summary>
    public string WithoutComment => TrailingComment().Replace(Text, "").TrimEnd();

    /// <summary>The line without a comment at its end, <c>NAME=</c> and quotes.</summary>
    public string Value => Name().Replace(WithoutComment.TrimStart('\uFEFF'), "").Trim('"', '\'', '\u201C', '\u201D');

    /// <summary>Returns the lines of a text that are not empty.</summary>
    public static IEnumerable<SecretLine> Split(string text)
    {
        var lines = text.TrimStart('\uFEFF').Split(["\r\n", "\r", "\n"], StringSplitOptions.TrimEntries);
        string? blockEnd = null;
        for (var i = 0; i < lines.Length; i++)
        {
            // Concatenated files have a byte order mark in the middle.
            if (lines[i].TrimStart('\uFEFF').TrimStart() is not { Length: > 0 } line)
                continue;
            var isComment = blockEnd is not null || (Comment().IsMatch(line) && !Generated().IsMatch(line));
            if (isComment)
                blockEnd ??= Array.Find(Blocks, block => line.StartsWith(block.Begin, StringComparison.Ordinal)).End;
            if (blockEnd is not null && line.Contains(blockEnd, StringComparison.Ordinal))
                blockEnd = null;
            yield return new SecretLine(i + 1, lines[i], isComment);
        }
    }

    [GeneratedRegex("""
        ^( \# | ; | // | /\* | <!-- | <\# | \{\#
         | @?(?i:rem)(\s|$)
         | [^\p{L}\p{N}\s]+(\s|$)                          # any other sign before a space, or a ruler
         | (?!-----(BEGIN|END))(--|::|[%*!])\S{0,13}\s     # a sign and a word
         | \[[\p{L}\s._-]+\]$ | [\p{L}\s._-]+:$            # a heading
        )
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture)]
    private static partial Regex Comment();

    /// <summary>Matches random text that begins like a comment. Two slashes before a whole secret give a length that Base64 cannot have.</summary>
    [GeneratedRegex("""
        ^( (?=/*[A-Za-z0-9+])([A-Za-z0-9+/=]{4}){6,}([A-Za-z0-9+/]{3})?(\s|$)                   # Base64
         | (?!.*://)(?=.*[a-z])(?=.*[A-Z])(?=.*[0-9])(?=.*\w[!@$%^&*(){}<>|~?]+\w)\S{16,}$      # a password with signs
        )
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture)]
    private static partial Regex Generated();

    [GeneratedRegex(@"\s(#|;|//|/\*|<!--|--\s).*")]
    private static partial Regex TrailingComment();

    [GeneratedRegex(@"^(export\s+|set\s+|\$env:)?[A-Za-z_][\w.-]*\s*(=|:\s)\s*(?=[^=\s])")]
    private static partial Regex Name();
}
