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
    public bool IsComment { get; private set; }

    /// <summary>True for random text that begins like a comment. The other lines decide whether it is one.</summary>
    public bool IsAmbiguous { get; private init; }

    /// <summary>The line without a comment at its end.</summary>
    public string WithoutComment => IsPlain(Text) ? Text : RemoveComment(Text);

    /// <summary>The line without a comment at its end, <c>NAME=</c> and quotes.</summary>
    public string Value => Name().Replace(WithoutComment.TrimStart('\uFEFF'), "").Trim('"', '\'', '\u201C', '\u201D');

    /// <summary>Returns the lines of a text that are not empty.</summary>
    public static IEnumerable<SecretLine> Split(string text)
    {
        var lines = text.TrimStart('\uFEFF').Split(["\r\n", "\r", "\n"], StringSplitOptions.TrimEntries);
        var found = new List<SecretLine>();
        string? blockEnd = null;
        for (var i = 0; i < lines.Length; i++)
        {
            // Concatenated files have a byte order mark in the middle.
            if (lines[i].TrimStart('\uFEFF').TrimStart() is not { Length: > 0 } line)
                continue;
            var isComment = blockEnd is not null || (!IsPlain(line) && BeginsLikeComment(line) && !IsBase64(line));
            var isAmbiguous = isComment && blockEnd is null && IsRandom(line) && !IsDisabledSecret(line);
            if (isComment && !isAmbiguous)
                blockEnd ??= Array.Find(Blocks, block => line.StartsWith(block.Begin, StringComparison.Ordinal)).End;
            if (blockEnd is not null && line.Contains(blockEnd, StringComparison.Ordinal))
                blockEnd = null;
            found.Add(new SecretLine(i + 1, lines[i], isComment) { IsAmbiguous = isAmbiguous });
        }

        var candidates = found.FindAll(line => !line.IsComment || line.IsAmbiguous);
        foreach (var line in candidates.Where(line => line.IsAmbiguous))
            line.IsComment = candidates.Count > 1 && !IsPasswordInRotation(line.Text, candidates);
        return found;
    }

    /// <summary>True for the usual generated secret, which can neither be a comment nor end with one.</summary>
    private static bool IsPlain(string line) =>
        line.Length >= 16 && char.IsAsciiLetterOrDigit(line[0]) && line.All(c => char.IsAsciiLetterOrDigit(c) || "+/=_-".Contains(c));

    // Methods of their own, so that a process with a plain secret does not load the library of regular expressions.
    private static bool BeginsLikeComment(string line) => Comment().IsMatch(line);

    private static bool IsDisabledSecret(string line) => DisabledSecret().IsMatch(line);

    private static string RemoveComment(string line) => TrailingComment().Replace(line, "").TrimEnd();

    /// <summary>
    /// Tells a password from a replaced one with a comment sign before it. People choose even lengths, or the same length for both passwords.
    /// </summary>
    private static bool IsPasswordInRotation(string text, List<SecretLine> candidates)
    {
        var rest = text.TrimStart('#', ';', '/');
        return rest.Any("!@$%^&*".Contains) && !candidates.Exists(other => other.Text.Length == rest.Length)
            && (rest.Length % 2 == 1 || candidates.TrueForAll(other => other.Text.Length == text.Length));
    }

    /// <summary>Text with the length of a master key counts also if it happens to resemble words, because stored data must open.</summary>
    private static bool IsBase64(string line) => Base64().Match(line) is { Success: true, Value: var text }
        && (text.TrimEnd('=').Length == 43 || !IsWords(text));

    private static bool IsRandom(string line) => line.Length >= 16 && line.All(c => char.IsBetween(c, '!', '~'))
        && line.Count(char.IsAsciiLetterOrDigit) > 2 && !IsWords(line);

    /// <summary>True if words, dates, links and rulers are most of a text. Of random passwords, about one in a thousand is like that.</summary>
    private static bool IsWords(string text) => Word().Matches(text).Sum(word => word.Length) >= 0.55 * text.Length;

    [GeneratedRegex("""
        ^( \# | ; | // | /\* | <!-- | <\# | \{\#
         | @?(?i:rem)(\s|$)
         | [^\p{L}\p{N}\s]+(\s|$)                          # any other sign before a space, or a ruler
         | (?!-----(BEGIN|END))(--|::|[%*!])\S{0,13}\s     # a sign and a word
         | \[[\w\s.-]+\]$ | [\w\s.-]+:$                    # a heading
        )
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture)]
    private static partial Regex Comment();

    /// <summary>Two slashes before a whole secret give a length that Base64 cannot have.</summary>
    [GeneratedRegex(@"^(?=/*[A-Za-z0-9+])([A-Za-z0-9+/=]{4}){6,}([A-Za-z0-9+/]{3})?(?=\s|$)", RegexOptions.ExplicitCapture)]
    private static partial Regex Base64();

    /// <summary>Matches a comment sign before a whole secret in hexadecimal digits or Base64, and a block in one line.</summary>
    [GeneratedRegex(@"^((#+|;+|//)(([\w+/=-]{4}){8,}|[\w+/-]{43})|/\*.*\*/|<!--.*|[<{]#.*#[>}])$", RegexOptions.ExplicitCapture)]
    private static partial Regex DisabledSecret();

    [GeneratedRegex("""
        [a-z]{3,}://\S+ | -\*-
        | ([A-Z]|(?<![a-z]))(?=[a-z]{0,2}[aeiouy])[a-z]{3,}
        | (?<![A-Za-z0-9])([a-z]{2}|[A-Z]{2,14})(?![A-Za-z0-9])
        | [0-9]+([-:./][0-9]+){2,}
        | (?<sign>\W)\k<sign>{2,}
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture)]
    private static partial Regex Word();

    [GeneratedRegex(@"\s(#|;|//|/\*|<!--|--\s).*")]
    private static partial Regex TrailingComment();

    [GeneratedRegex(@"^(export\s+|set\s+|\$env:)?[A-Za-z_][\w.-]*\s*(=|:\s)\s*(?=[^=\s])")]
    private static partial Regex Name();
}
