using RaftKv.Tests.Harness.DataDriven;
using RaftKv.Tests.Jepsenish.Mutants;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// Builds the server program of a released commit from the repository's history. The result is kept in <c>artifacts/released</c>.
/// </summary>
internal static class ReleasedHost
{
    /// <summary>Commits of the releases 0.1 and 0.2.</summary>
    public const string First = "e7eee23", Second = "032d0659";

    /// <summary>Commit of the latest release, the only one that the gate builds.</summary>
    public const string Latest = "884940f6";

    private static readonly TimeSpan BuildTime = TimeSpan.FromMinutes(8);

    /// <summary>True if a release has collections, queues, schedules and rate limits.</summary>
    public static bool HasCollections(string commit) => commit is not (First or Second);

    /// <summary>
    /// Returns the path of the program, or null if the history lacks the commit, as in a shallow clone or a source archive.
    /// </summary>
    /// <param name="commit">Hash of the commit.</param>
    /// <exception cref="InvalidOperationException">The commit cannot be built.</exception>
    public static async Task<string?> FindAsync(string commit)
    {
        var root = DataDrivenFile.FindInRepository("");
        var host = Path.Combine(root, "artifacts", "released", commit);
        if (!File.Exists(Path.Combine(host, "raftkv")))
        {
            // In a work tree, .git is a file.
            if (!Path.Exists(Path.Combine(root, ".git")) || (await RunAsync("git", root, "cat-file", "-e", $"{commit}^{{commit}}")).ExitCode != 0)
                return null;
            await BuildAsync(root, commit, host);
        }

        return Path.Combine(host, "raftkv");
    }

    /// <summary>Builds in a temporary folder and moves the result, so that an interrupted build leaves nothing incomplete.</summary>
    private static async Task BuildAsync(string root, string commit, string host)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(host)!);
        var source = Directory.CreateDirectory($"{host}.{Environment.ProcessId}").FullName;
        try
        {
            await RequireAsync("git", root, "archive", "--output", Path.Combine(source, "source.tar"), commit, "src", "Directory.Build.props",
                "Directory.Packages.props", "global.json", ".editorconfig");
            await RequireAsync("tar", source, "xf", "source.tar");
            await RequireAsync("dotnet", source, "build", "src/Server", "-c", "Release", "-p:RunAnalyzers=false", "-p:NuGetAudit=false",
                "-p:GenerateDocumentationFile=false", "-p:DebugType=none");
            if (!Directory.Exists(host))
                Directory.Move(Path.Combine(source, "artifacts", "bin", "RaftKv.Server", "release"), host);
        }
        finally
        {
            Directory.Delete(source, recursive: true);
        }
    }

    private static async Task RequireAsync(string program, string directory, params string[] arguments)
    {
        var result = await RunAsync(program, directory, arguments);
        var end = result.ExitCode is { } code ? $"ended with code {code}" : $"did not end within {BuildTime.TotalMinutes} minutes";
        if (result.ExitCode != 0)
            throw new InvalidOperationException($"{program} {string.Join(' ', arguments)} {end}:\n{result.Tail}");
    }

    private static Task<ChildProcess.Result> RunAsync(string program, string directory, params string[] arguments) =>
        ChildProcess.RunAsync(program, directory, arguments, BuildTime, CancellationToken.None);
}
