using System.Globalization;
using System.Text;

namespace RaftKv.Engine;

/// <summary>Makes users' text safe to print in logs, tables and messages.</summary>
public static class PrintableText
{
    private const int KeyCharacters = 60;

    /// <summary>
    /// Replaces every character that could change the display of surrounding text by U+FFFD: control characters (terminals interpret ANSI
    /// escapes), direction marks and other invisible characters, line and paragraph separators, unassigned characters, and unpaired
    /// surrogates.
    /// </summary>
    public static string Of(string text)
    {
        if (IsPlain(text))
            return text;
        var shown = new StringBuilder(text.Length);
        foreach (var rune in text.EnumerateRunes())
        {
            var isUnprintable = Rune.GetUnicodeCategory(rune) is UnicodeCategory.Control or UnicodeCategory.Format
                or UnicodeCategory.LineSeparator or UnicodeCategory.ParagraphSeparator or UnicodeCategory.OtherNotAssigned;
            shown.Append(isUnprintable ? Rune.ReplacementChar : rune);
        }

        return shown.ToString();
    }

    /// <summary>Like <see cref="Of"/>, but line ends become spaces.</summary>
    public static string OfLine(string text) => Of(text.ReplaceLineEndings(" "));

    /// <summary>Returns the printable beginning of a key, for a message.</summary>
    public static string OfKey(ReadOnlySpan<byte> key)
    {
        var text = Of(Encoding.UTF8.GetString(key[..Math.Min(key.Length, 4 * KeyCharacters)]));
        return text.Length > KeyCharacters ? $"{text[..KeyCharacters]}..." : text;
    }

    /// <summary>Returns a key so that it can be typed again. Unless it is printable text, its other bytes are written like <c>\x0a</c>.</summary>
    public static string OfWholeKey(ReadOnlySpan<byte> key)
    {
        var text = Of(Encoding.UTF8.GetString(key));
        return !text.Contains('\uFFFD', StringComparison.Ordinal) ? text
            : string.Concat(key.ToArray().Select(b => b is >= 0x20 and < 0x7F and not (byte)'\\' ? $"{(char)b}" : $"\\x{b:x2}"));
    }

    /// <summary>Returns a path as one word of a shell. Without quotes, <c>chown -R 1654 /srv/my data</c> would change /srv/my.</summary>
    public static string ForShell(string path) => path.All(c => char.IsLetterOrDigit(c) || c is '/' or '.' or '_' or '-')
        ? path
        : "'" + path.Replace("'", @"'\''", StringComparison.Ordinal) + "'";

    private static bool IsPlain(string text) => !text.AsSpan().ContainsAnyExceptInRange(' ', '~');
}
