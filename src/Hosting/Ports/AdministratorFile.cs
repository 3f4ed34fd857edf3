using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Ports;

/// <summary>The file with the administrator's tokens in a data directory. With a master key, each token is an encrypted line. Thread-safe.</summary>
/// <remarks>
/// Invariant: with a master key, the node writes no token in plain text (EncryptedTokenTests).
/// Invariant: an encrypted line is a comment, so no version takes its text for a token (EncryptedTokenTests).
/// </remarks>
internal sealed class AdministratorFile(IFileSystem files, string directory, MasterKey? key)
{
    private const string Start = "# token, encrypted with master key ";

    private readonly Lock _gate = new();

    // The last text that Encrypt has looked at. So a file that cannot be replaced costs one attempt, and not one for each request.
    private string? _examined;

    public string FullPath { get; } = Path.Combine(directory, AdministratorToken.FileName);

    public bool IsEncrypted => key is not null;

    private static ReadOnlySpan<byte> Purpose => "admin-token"u8;

    /// <summary>Creates the file with a random token, unless it exists.</summary>
    /// <exception cref="IOException">The file cannot be written.</exception>
    public void Create()
    {
        if (!files.FileExists(FullPath))
            Replace((key is null ? GeneratedToken.Create() : ToLine(GeneratedToken.Create())) + Environment.NewLine, expected: null);
    }

    /// <summary>Returns the reader of the tokens.</summary>
    public TokenFile OpenReader(Action<string>? warn = null) =>
        new(FullPath, warn) { Decode = Decrypt, FindProblem = static text => text.Problem ?? FindHeading(text) };

    /// <summary>
    /// Encrypts the tokens of a valid file that are in plain text, or have the previous master key. A symbolic link stays, because its target
    /// belongs to the operator.
    /// </summary>
    /// <returns>True if a token was in plain text.</returns>
    /// <exception cref="IOException">The file cannot be replaced. It is tried again when its text changes.</exception>
    /// <exception cref="InvalidDataException">The file has become invalid.</exception>
    public bool Encrypt()
    {
        if (key is null)
            return false;
        var stored = TokenFile.ReadText(FullPath);
        lock (_gate)
        {
            if (Interlocked.Exchange(ref _examined, stored) == stored || File.ResolveLinkTarget(FullPath, returnFinalTarget: false) is not null)
                return false;
            var lines = Split(stored);
            var outdated = SecretLine.Split(Decrypt(stored))
                .Where(line => !line.IsComment && !lines[line.Number - 1].StartsWith(Start + key.Id, StringComparison.Ordinal)).ToList();
            var hadPlainText = outdated.Exists(line => !lines[line.Number - 1].StartsWith(Start, StringComparison.Ordinal));
            outdated.ForEach(line => lines[line.Number - 1] = ToLine(line.Text));
            if (outdated.Count == 0 || !Replace(string.Join(Environment.NewLine, lines), expected: stored))
                return false;
            // An operator can write the same plain text again.
            _examined = null;
            return hadPlainText;
        }
    }

    private static string[] Split(string text) => text.Split(["\r\n", "\r", "\n"], StringSplitOptions.TrimEntries);

    /// <summary>Describes a sentence beside a token, which must not become a second token; null if there is none.</summary>
    private static string? FindHeading(SecretText text) =>
        text.Secrets.Count > 1 && text.Secrets.FirstOrDefault(line => line.WithoutComment.Any(char.IsWhiteSpace)) is { } words
            ? $"has two tokens, and spaces in line {words.Number}; if the line is a comment, begin it with #"
            : null;

    private string ToLine(string token) => $"{Start}{key!.Id}: {key.EncryptText(token, Purpose)}";

    private string Decrypt(string text) => !text.Contains(Start, StringComparison.Ordinal) ? text
        : string.Join('\n', Split(text).Select((line, index) => !line.StartsWith(Start, StringComparison.Ordinal) ? line
            : key?.TryDecryptText(line[(line.LastIndexOf(' ') + 1)..], Purpose) ?? throw new InvalidDataException(key is null
                ? $"line {index + 1} is encrypted, and there is no master key"
                : $"line {index + 1} is damaged, or is encrypted with another master key than {key.Id}")));

    /// <summary>
    /// Writes the file as a whole, because an empty one would lock all administrators out. <paramref name="expected"/> is the text to replace,
    /// or null for a new file.
    /// </summary>
    /// <returns>False if an operator has changed the file meanwhile.</returns>
    private bool Replace(string text, string? expected)
    {
        // AtomicFile would let the node repair the file, and so undo an operator's change of the token.
        var temporary = FullPath + AtomicFile.TemporarySuffix;
        files.DeleteFile(temporary);
        using (var file = files.Open(temporary, OpenMode.CreateNew))
            file.WriteDurably(0, Encoding.UTF8.GetBytes(text));
        if (expected is not null && TokenFile.ReadText(FullPath) != expected)
            return false;
        files.Rename(temporary, FullPath);
        files.SyncDirectory(directory);
        return true;
    }
}
