using System.ComponentModel;
using RaftKv.Tests.Jepsenish.Mutants;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Libraries;

/// <summary>A test in another language. Its arguments are the name of a scenario and the nodes' ports, and its exit code is the result.</summary>
internal sealed class ClientProgram(Servers servers, string runtime, string file)
{
    private static readonly Dictionary<string, string> Variables = new()
    {
        ["NODE_PATH"] = Path.Combine(Repository.Artifacts, "libraries", "node_modules"),
        ["PYTHONDONTWRITEBYTECODE"] = "1",
    };

    /// <summary>Returns the program for a package of npm. Skips the test if Node.js or the package is missing.</summary>
    public static Task<ClientProgram> ForNodeAsync(Servers servers, string package) =>
        new ClientProgram(servers, "node", $"node/with-{package}.js").RequireAsync(package, "-e", $"require.resolve('{package}')");

    /// <summary>Returns the program for a module of Python. Skips the test if Python or the module is missing.</summary>
    public static Task<ClientProgram> ForPythonAsync(Servers servers, string module) =>
        new ClientProgram(servers, Environment.GetEnvironmentVariable("RAFTKV_PYTHON") ?? "/usr/bin/python3", $"python/with_{module}.py")
            .RequireAsync(module, "-c", $"import redis, {module}");

    /// <summary>Returns the program for a gem of Ruby. Skips the test if Ruby or the gem is missing.</summary>
    public static Task<ClientProgram> ForRubyAsync(Servers servers, string gem) =>
        new ClientProgram(servers, "ruby", $"ruby/with_{gem}.rb").RequireAsync(gem, "-e", $"require '{gem}'");

    /// <summary>Runs a scenario, and returns its standard output.</summary>
    public async Task<string> RunAsync(string scenario)
    {
        var (isPassed, output) =
            await ExecuteAsync([Path.Combine(Repository.Root, "tests", "Libraries", file), scenario, .. servers.Ports.Select(port => $"{port}")]);
        Assert.True(isPassed, output);
        return string.Join('\n', output.Split('\n').Where(line => line.StartsWith("stdout", StringComparison.Ordinal)));
    }

    private async Task<ClientProgram> RequireAsync(string library, params string[] probe)
    {
        try
        {
            Skip.IfNot((await ExecuteAsync(probe)).IsPassed, $"{library} is not installed for {runtime}: run tests/Libraries/install.sh");
            return this;
        }
        catch (Win32Exception)
        {
            throw new SkipException($"{runtime} is not installed");
        }
    }

    private async Task<(bool IsPassed, string Output)> ExecuteAsync(string[] arguments)
    {
        var log = servers.NewLogFile();
        using var process = ServerProcess.Start(runtime, arguments, log, Variables);
        var hasEnded = await process.WaitAsync(Servers.Patience * 5);
        if (!hasEnded)
            await process.TerminateAsync(Servers.Patience);
        return (hasEnded && process.ExitCode == 0, await File.ReadAllTextAsync(log) + (hasEnded ? "" : "the program has not ended in time"));
    }
}
