using RaftKv.Engine;
using RaftKv.Engine.Sockets;

namespace RaftKv.Hosting.Settings;

/// <summary>Reads a file of access tokens, for a node or a client, and reports its doubtful lines when they change. Thread-safe.</summary>
internal sealed class TokenFile(string path, Action<string>? warn = null)
{
    /// <summary>Minimum length of a token. Shorter texts can be guessed, and an empty file must not admit every client.</summary>
    public const int MinLength = 16;

    private string _warned = "";

    /// <summary>Returns the reason why the caller cannot use a text, or null. A tolerated flaw becomes a warning.</summary>
    public Func<SecretText, string?> FindProblem { get; init; } = static text => text.Problem;

    /// <summary>Turns the stored text into that with the tokens, line for line. It can throw <see cref="InvalidDataException"/>.</summary>
    public Func<string, string> Decode { get; init; } = static text => text;

    /// <summary>Returns the stored text of a file.</summary>
    /// <exception cref="InvalidDataException">The file cannot be read.</exception>
    public static string ReadText(string file)
    {
        try
        {
            return CertificateFiles.ReadText(file);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new InvalidDataException(e.Message, e);
        }
    }

    /// <summary>Returns the tokens in the order of their lines.</summary>
    /// <exception cref="InvalidDataException">The file cannot be read or used. The message shows none of its content.</exception>
    public string[] Read()
    {
        var text = new SecretText(Decode(ReadText(path)), MinLength);
        if (FindProblem(text) is { } problem)
            throw new InvalidDataException($"it {problem}");
        var warnings = string.Join("; ", text.Problem is null ? text.Warnings : text.Warnings.Prepend($"it {text.Problem}"));
        if (Interlocked.Exchange(ref _warned, warnings) != warnings && warnings.Length > 0)
            warn?.Invoke(warnings);
        return [.. text.Secrets.Select(static line => line.Text)];
    }
}
