using System.Security.Cryptography;
using System.Text;
using RaftKv.Engine.Io;

namespace RaftKv.Server.Cli;

/// <summary>
/// Name of the cluster that <c>raftkv dev</c> keeps in a directory: a random text in the file <c>cluster</c>. These
/// clusters have the same node names and similar ports, and the name prevents their nodes from mixing.
/// </summary>
internal static class DevClusterName
{
    private const string FileName = "cluster";

    /// <summary>File in the data directory of a single node, which an embedded node also has in ./raftkv-data.</summary>
    private const string IdentityName = "identity";

    /// <exception cref="CommandLineException">The file is invalid, or cannot be read or written.</exception>
    public static string ReadOrCreate(string directory)
    {
        var path = Path.Combine(directory, FileName);
        try
        {
            if (File.Exists(path))
                return RequireValid(path, File.ReadAllText(path).Trim());
            if (File.Exists(Path.Combine(directory, IdentityName)))
                throw new CommandLineException(ExitCode.CannotStart, $"{directory} has the data of a single node; choose another --data");
            PrivateAccess.CreateDirectory(directory);
            var name = $"dev-{RandomNumberGenerator.GetHexString(12, lowercase: true)}";
            AtomicFile.Replace(new RetryingFileSystem(new PhysicalFileSystem()), Path.GetFullPath(path), Encoding.ASCII.GetBytes(name + "\n"));
            return name;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or ArgumentException)
        {
            throw new CommandLineException(ExitCode.CannotStart, $"{path}: {e.Message}", e);
        }
    }

    private static string RequireValid(string path, string name) =>
        name.Length is >= 1 and <= 64 && name.All(c => char.IsAsciiLetterOrDigit(c) || c == '-')
            ? name
            : throw new CommandLineException(ExitCode.CannotStart,
            $"{path} is not the cluster name of 'raftkv dev'; choose another --data, or delete {DirectoryOf(path)}");

    private static string DirectoryOf(string path) => Path.GetDirectoryName(path) is { Length: > 0 } directory ? directory : ".";
}
