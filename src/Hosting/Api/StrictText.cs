using System.Text;

namespace RaftKv.Hosting;

/// <summary>
/// Converts text to UTF-8, and refuses invalid UTF-16. The default of .NET replaces invalid characters by U+FFFD, so
/// different strings would name the same key.
/// </summary>
/// <remarks>Invariant: different texts name different keys: <c>TenantMisuseTests</c>.</remarks>
internal static class StrictText
{
    private static readonly UTF8Encoding Strict = new(encoderShouldEmitUTF8Identifier: false, throwOnInvalidBytes: true);

    /// <summary>True if a text is valid UTF-16, without halves of surrogate pairs.</summary>
    public static bool IsValid(ReadOnlySpan<char> text)
    {
        while (!text.IsEmpty)
        {
            if (Rune.DecodeFromUtf16(text, out _, out var consumed) != System.Buffers.OperationStatus.Done)
                return false;
            text = text[consumed..];
        }

        return true;
    }

    /// <summary>Returns texts in UTF-8.</summary>
    /// <exception cref="ArgumentNullException">The list or a text is null.</exception>
    /// <exception cref="ArgumentException">A text has half of a surrogate pair.</exception>
    public static IReadOnlyList<ReadOnlyMemory<byte>> EncodeAll(IReadOnlyList<string> texts, string name)
    {
        ArgumentNullException.ThrowIfNull(texts, name);
        return [.. texts.Select(text => (ReadOnlyMemory<byte>)Encode(text, name))];
    }

    /// <summary>Returns a text in UTF-8.</summary>
    /// <exception cref="ArgumentNullException">The text is null.</exception>
    /// <exception cref="ArgumentException">The text has half of a surrogate pair. The message has its position.</exception>
    public static byte[] Encode(string text, string name)
    {
        ArgumentNullException.ThrowIfNull(text, name);
        try
        {
            return Strict.GetBytes(text);
        }
        catch (EncoderFallbackException e)
        {
            throw new ArgumentException(
                $"The {name} is not valid UTF-16: the character at position {e.Index} (U+{(int)e.CharUnknown:X4}) is half of a surrogate pair.",
                name,
                e);
        }
    }
}
