using System.Text;

namespace RaftKv.Redis.Protocol;

/// <summary>
/// Quotes bytes of a client in an error text, and writes them back unchanged whatever their encoding. A byte above 0x7F
/// is represented by a lone low surrogate (U+DC80 to U+DCFF), which valid text never contains.
/// </summary>
internal static class QuotedBytes
{
    private const char First = '\uDC80', Last = '\uDCFF';

    /// <summary>Returns the bytes up to the first NUL as text.</summary>
    public static string Quote(ReadOnlySpan<byte> bytes)
    {
        var end = bytes.IndexOf((byte)0);
        return string.Create(end < 0 ? bytes.Length : end, bytes, static (text, bytes) =>
        {
            for (var i = 0; i < text.Length; i++)
                text[i] = (char)(bytes[i] < 0x80 ? bytes[i] : 0xDC00 + bytes[i]);
        });
    }

    /// <summary>Encodes text as UTF-8 and restores quoted bytes. Returns the number of bytes written.</summary>
    public static int GetBytes(ReadOnlySpan<char> text, Span<byte> into)
    {
        var written = 0;
        while (true)
        {
            var quoted = IndexOfQuoted(text);
            written += Encoding.UTF8.GetBytes(quoted < 0 ? text : text[..quoted], into[written..]);
            if (quoted < 0)
                return written;
            into[written++] = (byte)text[quoted];
            text = text[(quoted + 1)..];
        }
    }

    /// <summary>A low surrogate behind a high surrogate is half of a character, not a quoted byte.</summary>
    private static int IndexOfQuoted(ReadOnlySpan<char> text)
    {
        for (var from = 0; text[from..].IndexOfAnyInRange(First, Last) is var next and >= 0; from += next + 1)
        {
            if (from + next == 0 || !char.IsHighSurrogate(text[from + next - 1]))
                return from + next;
        }

        return -1;
    }
}
