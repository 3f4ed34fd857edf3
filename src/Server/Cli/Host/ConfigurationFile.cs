using System.Text;
using System.Text.Json;
using RaftKv.AspNetCore.Http;
using RaftKv.Server.Cli.Texts;

namespace RaftKv.Server.Cli;

/// <summary>
/// Reads a configuration file: JSON with comments and trailing commas, in any Unicode encoding, from a file or a pipe.
/// </summary>
internal static class ConfigurationFile
{
    private const int MaxBytes = 1 << 20;

    /// <summary>Returns the fields of the file with their line numbers.</summary>
    /// <exception cref="CommandLineException">The file cannot be read, or does not contain a JSON object.</exception>
    public static IReadOnlyList<(string Name, int Line, JsonElement Value)> Read(string path)
    {
        path = LocalPath.Resolve("--config", path);
        if (Directory.Exists(path))
            throw CommandLineException.Usage($"{path} is a directory, not a file");
        try
        {
            var text = EncodedText.ToUtf8(ReadBytes(path));
            NormalizeLineEnds(text);
            return Parse(path, text);
        }
        catch (DecoderFallbackException)
        {
            throw CommandLineException.Usage($"{path}: the file is not valid UTF-16 or UTF-32; save it as UTF-8");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw CommandLineException.Usage($"{path} cannot be read: {e.Message}");
        }
    }

    /// <summary>
    /// Returns the error for a text with invalid bytes or escapes. The parser throws
    /// <see cref="InvalidOperationException"/> only when the text is read.
    /// </summary>
    public static CommandLineException InvalidText(string path, int line) =>
        CommandLineException.Usage($"{path}, line {line}: a text is not valid UTF-8");

    private static byte[] ReadBytes(string path)
    {
        using var file = path == "-" ? Console.OpenStandardInput()
            : new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite, bufferSize: 0);
        using var text = new MemoryStream();
        var part = new byte[4096];
        // A pipe returns its text in parts, and some files have no end.
        while (file.Read(part) is > 0 and var length)
        {
            text.Write(part, 0, length);
            if (text.Length > MaxBytes)
                throw CommandLineException.Usage($"{path}: the file has more than 1 MiB");
        }

        return text.ToArray();
    }

    /// <summary>A carriage return alone also ends a line. Lines are counted by line feeds.</summary>
    private static void NormalizeLineEnds(Span<byte> text)
    {
        for (var i = 0; i < text.Length; i++)
        {
            if (text[i] == '\r' && (i + 1 == text.Length || text[i + 1] != '\n'))
                text[i] = (byte)'\n';
        }
    }

    private static List<(string Name, int Line, JsonElement Value)> Parse(string path, ReadOnlySpan<byte> text)
    {
        if (text.Trim(" \t\r\n"u8).IsEmpty)
            throw CommandLineException.Usage($"{path} is empty");
        var reader = new Utf8JsonReader(text, JsonSyntax.Tolerant);
        var fields = new List<(string, int, JsonElement)>();
        try
        {
            if (!reader.Read() || reader.TokenType != JsonTokenType.StartObject)
                throw CommandLineException.Usage($"{path}: the file must hold one JSON object");
            while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
            {
                var (name, line) = (reader.GetString()!, 1 + text[..(int)reader.TokenStartIndex].Count((byte)'\n'));
                reader.Read();
                fields.Add((name, line, JsonElement.ParseValue(ref reader)));
            }

            // Finds text after the object.
            reader.Read();
            return fields;
        }
        catch (JsonException e)
        {
            throw CommandLineException.Usage($"{path}, line {e.LineNumber + 1}: not valid JSON: {JsonSyntax.Describe(e)}");
        }
        catch (InvalidOperationException)
        {
            throw InvalidText(path, 1 + text[..(int)reader.TokenStartIndex].Count((byte)'\n'));
        }
    }
}
