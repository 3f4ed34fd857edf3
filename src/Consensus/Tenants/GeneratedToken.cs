using System.Buffers.Text;
using System.Text;
using System.Text.RegularExpressions;
using RaftKv.Engine;

namespace RaftKv.Consensus.Tenants;

/// <summary>The text of an access token that a node generates.</summary>
public static partial class GeneratedToken
{
    private const int Bytes = 24;

    public static string Create() => Base64Url.EncodeToString(Ambient.RandomBytes(Bytes));

    /// <summary>True if <see cref="Create"/> could have returned a text.</summary>
    public static bool HasForm(ReadOnlySpan<byte> token) => Base64Url.IsValid(token, out var bytes) && bytes == Bytes;

    /// <summary>Replaces each word of that form, for a log.</summary>
    public static string HideIn(string text) => EscapeOrWord().Replace(text, static match =>
        match.Value is var word && HasForm(Encoding.ASCII.GetBytes(word)) && !IsName(word) ? "(token)" : word);

    /// <summary>True for letters of one case, as in a GUID, and for CamelCase. About one token in 200,000 looks like that.</summary>
    private static bool IsName(string word)
    {
        var (upper, lower) = (word.Count(char.IsAsciiLetterUpper), word.Count(char.IsAsciiLetterLower));
        return upper == 0 || lower == 0 || (upper + lower == word.Length && upper <= word.Length / 4);
    }

    [GeneratedRegex(@"%[0-9A-Fa-f]{2}|\\u[0-9A-Fa-f]{4}|\\.|[A-Za-z0-9_-]+")]
    private static partial Regex EscapeOrWord();
}
