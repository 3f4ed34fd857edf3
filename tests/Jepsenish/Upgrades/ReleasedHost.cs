using System.ComponentModel;
using RaftKv.Tests.Harness.DataDriven;
using RaftKv.Tests.Jepsenish.Mutants;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// Builds the server program of a released commit from the repository's history. The result is kept in <c>artifacts/released</c>.
/// </summary>
internal static class ReleasedHost
{
    /// <summary>Commits of the releases 0.1 to 0.6.</summary>
    public const string First = "e7eee23", Second = "032d0659", Third = "884940f6", Fourth = "e50dc8d5", Fifth = "fc51c2a2", Sixth = "5f27512b";

    /// <summary>Commit of the latest release, from which the gate upgrades.</summary>
    public const string Latest = Sixth;

    private static readonly TimeSpan BuildTime = TimeSpan.FromMinutes(8);

    /// <summary>True if a release has collections, queues, schedules and rate limits.</summary>
    public static bool HasCollections(string commit) => commit is not (First or Second);

    /// <summary>True if a release has feature level 4: runs, the kind of queues, rollbacks, and clients without data.</summary>
    public static bool HasLevel4(string commit) => commit is not (First or Second or Third);

    /// <summary>True if a release has feature level 5: scripts, indexes, reminders and exports.</summary>
    public static bool HasLevel5(string commit) => HasLevel4(commit) && commit != Fourth;

    /// <summary>True if a release has feature level 6: declared sets, subscriptions, users, pauses, key files and the file <c>history</c>.</summary>
    public static bool HasLevel6(string commit) => HasLevel5(commit) && commit != Fifth;

    /// <summary>Returns the path of the program. Skips the test if the history lacks the commit.</summary>
    public static async Task<string> FindOrSkipAsync(string commit) =>
        await FindAsync(commit) ?? throw new SkipException($"the test needs git, and a history with commit {commit}");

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
            if (!await HasCommitAsync(root, commit))
                return null;
            await BuildAsync(root, commit, host);
        }

        return Path.Combine(host, "raftkv");
    }

    private static async Task<bool> HasCommitAsync(string root, string commit)
    {
        try
        {
            // In a work tree, .git is a file.
            return Path.Exists(Path.Combine(root, ".git")) && (await RunAsync("git", root, "cat-file", "-e", $"{commit}^{{commit}}")).ExitCode == 0;
        }
        catch (Win32Exception)
        {
            return false; // Git is not installed.
        }
    }

    /// <summary>Builds in a temporary folder and moves the result, so that an interrupted build leaves nothing incomplete.</summary>
    private static async Task BuildAsync(string root, string commit, string host)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(host)!);
        var source = Directory.CreateDirectory($"{host}.{Environment.ProcessId}").FullName;
        try
        {
            // A release cannot be changed, so later advisories, warnings and implicit packages of the SDK must not stop its build.
            // It keeps its target framework, and runs on today's runtime.
            await RequireAsync("git", root, "archive", "--output", Path.Combine(source, "source.tar"), commit, "src", "Directory.*",
                ".editorconfig", ":(exclude)*packages.lock.json");
            await RequireAsync("tar", source, "xf", "source.tar");
            var server = await BuildProjectAsync("Server");
            // The server does not use this package, but the services of the tests load it from the same folder.
            const string Identity = "RaftKv.Identity.dll";
            if (HasLevel6(commit))
                File.Copy(Path.Combine(await BuildProjectAsync("Identity"), Identity), Path.Combine(server, Identity));
            if (!Directory.Exists(host))
                Directory.Move(server, host);
        }
        finally
        {
            Directory.Delete(source, recursive: true);
        }

        async Task<string> BuildProjectAsync(string name)
        {
            await RequireAsync("dotnet", source, "build", $"src/{name}", "-c", "Release", "-p:RunAnalyzers=false", "-p:NuGetAudit=false",
                "-p:TreatWarningsAsErrors=false", "-p:GenerateDocumentationFile=false", "-p:DebugType=none", "-p:RollForward=Major",
                $"-p:SourceRevisionId={commit}");
            return Path.Combine(source, "artifacts", "bin", $"RaftKv.{name}", "release");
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
