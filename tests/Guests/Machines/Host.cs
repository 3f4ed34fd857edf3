using RaftKv.Tests.Harness.DataDriven;
using RaftKv.Tests.Jepsenish.Mutants;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Guests.Machines;

/// <summary>The machine that runs the tests and the emulators.</summary>
internal static class Host
{
    /// <summary>Ends a hang. No test judges speed, because emulation is slow.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(15);

    private static readonly Lazy<Task<string>> BuiltImage = new(() => RunAsync(InRepository(".ci/install-guests")));

    private static readonly Lazy<Task<string>> PublishedNative = new(async () =>
    {
        // With the commit in the version, each commit would repeat the long compilation.
        await RunAsync("bash", "-ec", """
            dotnet publish src/Server -c Release --artifacts-path artifacts/native -o artifacts/native/published -p:PublishAot=true \
              -p:StripSymbols=true -p:CopyOutputSymbolsToPublishDirectory=false -p:EnableSourceControlManagerQueries=false
            """);
        return InRepository("artifacts/native/published");
    });

    /// <summary>Folder of the server under test.</summary>
    public static string Server => Path.GetDirectoryName(RealCluster.BuiltServer())!;

    /// <summary>
    /// Returns the folder of a server that is built with Native AOT, for tests that start many nodes. An ordinary one needs most of a minute
    /// under emulation to compile its code. RAFTKV_NATIVE_SERVER can name a folder that is built already.
    /// </summary>
    public static async Task<string> FindNativeServerAsync() =>
        Environment.GetEnvironmentVariable("RAFTKV_NATIVE_SERVER") ?? await PublishedNative.Value;

    public static string InRepository(string path) => DataDrivenFile.FindInRepository(path);

    /// <summary>Returns the folder of the guests' image, which the first call builds unless it is cached.</summary>
    public static async Task<string> FindImageAsync()
    {
        Skip.IfNot(File.Exists("/etc/debian_version"), "the guests need a host with Debian");
        return (await BuiltImage.Value).Split('\n')[^1];
    }

    /// <summary>Runs a program that must succeed, and returns its output.</summary>
    public static async Task<string> RunAsync(string program, params string[] arguments) =>
        (await TryAsync(program, arguments)).Require($"{program} {string.Join(' ', arguments)}");

    public static Task<Outcome> TryAsync(string program, params string[] arguments) => TryAsync(Patience, program, arguments);

    public static async Task<Outcome> TryAsync(TimeSpan patience, string program, params string[] arguments)
    {
        var result = await ChildProcess.RunAsync(program, InRepository(""), arguments, patience, CancellationToken.None);
        return new Outcome(result.ExitCode, string.Join('\n', result.Lines));
    }
}
