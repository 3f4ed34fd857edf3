using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Redis.Access;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// The administrator's token, which a file in the data directory holds. A user who can read the file can read all data
/// of the node anyway. The file is read for each request, so a new token is valid at once, and without the file no
/// token is valid. An application has a fixed token in place of the file. Thread-safe.
/// </summary>
internal sealed partial class AdministratorToken : IAdministratorToken
{
    public const string FileName = "admin-token";

    /// <summary>Number of characters of a SHA-256 hash in Base64.</summary>
    private const int HashLength = 44;

    private const string Scheme = "Bearer ";
    private const int TokenBytes = 24;

    /// <summary>Minimum length. Shorter texts can be guessed, and an empty file must not admit every client.</summary>
    private const int MinTokenLength = 16;

    // Null for a fixed token.
    private readonly string? _path;
    private readonly ILogger _logger = NullLogger.Instance;

    // The problem or the warnings of the last read, which are logged only when they change.
    private string _logged = "";

    // Hashes of the tokens at the last read; empty without a valid file.
    private volatile string[] _hashes = [];

    /// <summary>Uses the file in a data directory, and creates it with a random token if it does not exist.</summary>
    /// <exception cref="IOException">The file cannot be written.</exception>
    public AdministratorToken(string dataDirectory, ILogger logger)
    {
        (_path, _logger) = (Path.Combine(dataDirectory, FileName), logger);
        if (File.Exists(_path))
        {
            // Logs an invalid file when the node starts, before an administrator needs it.
            Refresh();
            if (!OperatingSystem.IsWindows() && (File.GetUnixFileMode(_path) & UnixFileMode.OtherRead) != 0)
                LogReadable(_logger, PrintableText.ForShell(_path));
            return;
        }

        _hashes = [HashOf(Encoding.UTF8.GetBytes(CreateFile(_path)))];
    }

    /// <summary>Uses a fixed token. If it is null or blank, no token is valid.</summary>
    /// <exception cref="ArgumentException">The token is too short, or no header can carry it.</exception>
    public AdministratorToken(string? administratorToken)
    {
        if (administratorToken?.Trim() is not { Length: > 0 } token)
            return;
        if (token.Length < MinTokenLength || !token.All(c => char.IsBetween(c, ' ', '~')))
        {
            throw new ArgumentException(
                $"The administrator's token must have at least {MinTokenLength} characters, all of printable ASCII.", nameof(administratorToken));
        }

        _hashes = [HashOf(Encoding.UTF8.GetBytes(token))];
    }

    /// <summary>Where an operator finds the token, for messages.</summary>
    public string Place =>
        _path is null ? "the one that the application passes to AllowTokens" : $"in the file {FileName} of this node's data directory";

    /// <summary>Creates a file with a random token, and returns the token.</summary>
    public static string CreateFile(string path)
    {
        // Created with these permissions, so that other users can never read it.
        var options = new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write };
        if (!OperatingSystem.IsWindows())
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        using var file = new StreamWriter(path, Encoding.ASCII, options);
        var token = Base64Url.EncodeToString(RandomNumberGenerator.GetBytes(TokenBytes));
        file.WriteLine(token);
        return token;
    }

    /// <summary>Returns the token in an <c>Authorization</c> header; null if there is none.</summary>
    public static string? TryRead(string? authorization) =>
        authorization is not null && authorization.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase)
        && authorization[Scheme.Length..].Trim() is { Length: > 0 } token ? token : null;

    /// <summary>Reads the file. Returns the rights of a token in an <c>Authorization</c> header; null if it is not that of the file.</summary>
    public TokenGrant? Find(string? authorization)
    {
        if (TryRead(authorization) is not { } shown)
            return null;
        Refresh();
        return FindKnown(Encoding.UTF8.GetBytes(shown));
    }

    /// <summary>Like <see cref="Find"/>, with the file as it was at the last read. For threads that must not wait for a disk.</summary>
    public TokenGrant? FindKnown(byte[] token) =>
        new TokenGrant(FileName, TokenRole.Administrator) { Hash = HashOf(token) } is var grant && IsValid(grant) ? grant : null;

    /// <summary>True if the file had the token at the last read.</summary>
    public bool IsValid(TokenGrant grant) => grant.Hash is { Length: HashLength } shown
        && _hashes.Any(known => CryptographicOperations.FixedTimeEquals(Encoding.ASCII.GetBytes(known), Encoding.ASCII.GetBytes(shown)));

    /// <summary>Reads the file again.</summary>
    public void Refresh()
    {
        if (_path is not null)
            _hashes = [.. Read(_path).Select(token => HashOf(Encoding.UTF8.GetBytes(token.Text)))];
    }

    /// <summary>Returns the tokens; none if the file is invalid. Each problem is logged once.</summary>
    private IReadOnlyList<SecretLine> Read(string path)
    {
        string problem;
        try
        {
            var text = new SecretText(File.ReadAllText(path), MinTokenLength);
            if ((text.Problem ?? FindHeading(text)) is not { } found)
            {
                var warnings = string.Join("; ", text.Warnings);
                if (Interlocked.Exchange(ref _logged, warnings) != warnings && warnings.Length > 0)
                    LogDoubtful(_logger, path, warnings);
                return text.Secrets;
            }

            problem = $"it {found}";
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            problem = e.Message;
        }

        if (Interlocked.Exchange(ref _logged, problem) != problem)
            LogInvalidFile(_logger, path, problem);
        return [];
    }

    /// <summary>Describes a sentence beside a token, which must not become a second token; null if there is none.</summary>
    private static string? FindHeading(SecretText text) =>
        text.Secrets.Count > 1 && text.Secrets.FirstOrDefault(line => line.WithoutComment.Any(char.IsWhiteSpace)) is { } words
            ? $"has two tokens, and spaces in line {words.Number}; if the line is a comment, begin it with #"
            : null;

    private static string HashOf(byte[] token) => Convert.ToBase64String(SHA256.HashData(token));

    [LoggerMessage(50, LogLevel.Warning,
        "all users of this machine can read the administrator's token; make the node's user the owner of the file, then run: chmod 600 {file}")]
    private static partial void LogReadable(ILogger logger, string file);

    [LoggerMessage(341, LogLevel.Warning, "check the administrator's token in {file}: {warnings}")]
    private static partial void LogDoubtful(ILogger logger, string file, string warnings);

    [LoggerMessage(51, LogLevel.Warning, "no administrator can use HTTP, because {file} is invalid: {problem}")]
    private static partial void LogInvalidFile(ILogger logger, string file, string problem);
}
