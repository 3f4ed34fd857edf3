using System.Diagnostics;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>
/// Runs the program <c>raftkv</c> as a process, for tests of its environment, working directory and standard output.
/// </summary>
internal static class BuiltProgram
{
    /// <summary>Path of the program that was built with the tests, or of the published one that RAFTKV_SERVER names.</summary>
    public static string Path { get; } =
        Environment.GetEnvironmentVariable("RAFTKV_SERVER") ?? System.IO.Path.Combine(AppContext.BaseDirectory, "raftkv");

    /// <summary>Runs a shell command. <c>$0</c> is the program.</summary>
    /// <returns>The exit code, and standard output and standard error together.</returns>
    public static async Task<(int ExitCode, string Text)> RunAsync(string script, params (string Name, string Value)[] environment)
    {
        using var process = Start(script, environment);
        using var late = new CancellationTokenSource(Patience);
        try
        {
            process.StandardInput.Close();
            var text = await process.StandardOutput.ReadToEndAsync(late.Token);
            await process.WaitForExitAsync(late.Token);
            return (process.ExitCode, text);
        }
        catch (OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            throw new TimeoutException($"'{script}' does not end");
        }
    }

    /// <summary>
    /// Starts a shell command that writes standard error to standard output. Signals have their default effect, even if
    /// the tests run in the background or under <c>nohup</c>, because a shell cannot trap signals that were ignored at
    /// its start.
    /// </summary>
    public static Process Start(string script, params (string Name, string Value)[] environment)
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "the shell scripts of the tests need Linux");
        var start = new ProcessStartInfo("env", ["--default-signal=HUP,INT,TERM", "/bin/sh", "-c", $"exec 2>&1; {script}", Path])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            UseShellExecute = false,
        };
        foreach (var (name, value) in environment)
            start.Environment[name] = value;
        return Process.Start(start)!;
    }
}
