using System.Security.Cryptography;
using System.Text;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Ports;

/// <summary>
/// An administrator's token from a node's own settings, or two during a rotation. The catalogue does not know them, so they need no leader.
/// Thread-safe.
/// </summary>
/// <remarks>Invariant: a token's name tells its setting and its position there, and nothing about its text (SignInTests).</remarks>
internal sealed partial class AdministratorToken
{
    public const string FileName = "admin-token";

    // No token of the catalogue can have these names.
    private readonly string[] _names = [FileName, $"{FileName}#2"];

    // Both are null for a fixed token.
    private readonly TokenFile? _file;
    private readonly Action<string>? _logProblem;

    // Null unless the file is that of a data directory.
    private readonly (AdministratorFile File, ILogger Logger)? _own;

    private readonly bool _keepsPrevious;
    private string? _problem;
    private volatile TokenGrant[] _grants = [];

    /// <summary>
    /// Uses the file in a data directory, and creates it with a random token if it does not exist. While the file is invalid, no token is valid.
    /// </summary>
    /// <exception cref="IOException">The file cannot be written.</exception>
    public AdministratorToken(AdministratorFile file, ILogger logger)
    {
        var path = file.FullPath;
        (_own, _file) = ((file, logger), file.OpenReader(warnings => LogDoubtful(logger, path, warnings)));
        _logProblem = problem => LogInvalidFile(logger, path, problem);
        file.Create();
        Refresh();
        if (!OperatingSystem.IsWindows() && (File.GetUnixFileMode(path) & UnixFileMode.OtherRead) != 0)
            LogReadable(logger, PrintableText.ForShell(path));
    }

    /// <summary>Uses the file in a data directory that is not encrypted.</summary>
    /// <exception cref="IOException">The file cannot be written.</exception>
    public AdministratorToken(string dataDirectory, ILogger logger)
        : this(new AdministratorFile(new PhysicalFileSystem(), dataDirectory, key: null), logger)
    {
    }

    /// <summary>
    /// Uses <see cref="RaftKvOptions.ClientTokenFile"/>, which may be null, after <see cref="Load"/>. While the file is invalid, its previous tokens
    /// stay valid. A heading causes only a warning, because clients with the same file send it as their token.
    /// </summary>
    public AdministratorToken(string? clientTokenFile, ILogger logger, Action<string> logProblem)
    {
        _names = ["client-token#1", "client-token#2"];
        _file = clientTokenFile is null ? null : new(clientTokenFile, warnings => LogDoubtful(logger, clientTokenFile, warnings));
        _logProblem = problem => logProblem($"the token file is invalid: {problem}");
        _keepsPrevious = true;
    }

    /// <summary>Uses a fixed token. If it is null or blank, no token is valid.</summary>
    /// <exception cref="ArgumentException">The token is too short, or no header can carry it.</exception>
    public AdministratorToken(string? administratorToken)
    {
        if (administratorToken?.Trim() is not { Length: > 0 } token)
            return;
        if (token.Length < TokenFile.MinLength || !token.All(c => char.IsBetween(c, ' ', '~')))
        {
            throw new ArgumentException(
                $"The administrator's token must have at least {TokenFile.MinLength} characters, all of printable ASCII.",
                nameof(administratorToken));
        }

        Configure(token);
    }

    /// <summary>Where an operator finds the token, for messages.</summary>
    public string Place => _file is null ? "the one that the application passes to AllowTokens"
        : _own is { File.IsEncrypted: true } ? "shown by 'raftkv key admin-token' on this node's machine"
        : $"in the file {FileName} of this node's data directory";

    /// <summary>Returns the rights of a token; null if it was not configured at the last read. Does not wait for a disk.</summary>
    public TokenGrant? Find(ReadOnlySpan<byte> token) => FindHash(TenantRecord.HashOf(token));

    /// <summary>True if the token of a grant was still configured at the last read.</summary>
    public bool IsValid(TokenGrant grant) => grant.Hash is { } hash && FindHash(hash) is not null;

    /// <summary>Replaces the tokens. There are at most two.</summary>
    public void Configure(params string[] tokens) => _grants =
    [
        .. tokens.Zip(_names, static (token, name) =>
            new TokenGrant(name, TokenRole.Administrator) { Hash = TenantRecord.HashOf(Encoding.UTF8.GetBytes(token)) }),
    ];

    /// <summary>Reads the file, if there is one. Returns the reason why it is invalid, or null.</summary>
    public string? Load()
    {
        try
        {
            if (_file is not null)
                Configure(_file.Read());
            return null;
        }
        catch (InvalidDataException e)
        {
            if (!_keepsPrevious)
                _grants = [];
            return e.Message;
        }
    }

    /// <summary>Reads the file again, and logs each problem once. In an encrypted directory, it encrypts a new token.</summary>
    public void Refresh()
    {
        var problem = Load();
        if (Interlocked.Exchange(ref _problem, problem) != problem && problem is not null)
            _logProblem!(problem);
        if (problem is not null || _own is not var (file, logger))
            return;
        try
        {
            if (file.Encrypt())
                LogEncrypted(logger, file.FullPath);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            LogNotEncrypted(logger, file.FullPath, e.Message);
        }
        catch (InvalidDataException)
        {
            // The file has just changed. The next call reports its problem.
        }
    }

    private TokenGrant? FindHash(string shown) =>
        Array.Find(_grants, known => CryptographicOperations.FixedTimeEquals(Encoding.ASCII.GetBytes(known.Hash!), Encoding.ASCII.GetBytes(shown)));

    [LoggerMessage(50, LogLevel.Warning,
        "all users of this machine can read the administrator's token; make the node's user the owner of the file, then run: chmod 600 {file}")]
    private static partial void LogReadable(ILogger logger, string file);

    [LoggerMessage(341, LogLevel.Warning, "check the administrator's token in {file}: {warnings}")]
    private static partial void LogDoubtful(ILogger logger, string file, string warnings);

    [LoggerMessage(52, LogLevel.Warning,
        "the administrator's token in {file} was in plain text, and is now encrypted; 'raftkv key admin-token' shows it. Earlier copies of the "
        + "directory and free space of the disk can still hold it; to get a new one, delete the file and restart the node")]
    private static partial void LogEncrypted(ILogger logger, string file);

    [LoggerMessage(53, LogLevel.Warning,
        "the administrator's token in {file} cannot be encrypted with the current master key; correct the cause, and restart the node: {reason}")]
    private static partial void LogNotEncrypted(ILogger logger, string file, string reason);

    [LoggerMessage(51, LogLevel.Warning, "no administrator can use HTTP, because {file} is invalid: {problem}")]
    private static partial void LogInvalidFile(ILogger logger, string file, string problem);
}
