using RaftKv.Server.Cli.Processes;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>The watchdog of <c>raftkv lock run</c> in unusual surroundings. <see cref="LockRunTests"/> has the usual ones.</summary>
[Trait(Tier.Name, Tier.Wide.Cli)]
public sealed class WatchdogTests
{
    private readonly string _marker = $"test-{Guid.NewGuid():N}";

    [SkippableFact]
    public async Task The_script_runs_if_its_source_file_has_CRLF()
    {
        Skip.If(OperatingSystem.IsWindows(), "needs /bin/sh");
        using var shell = Shell.TryStart(Watchdog.Script.ReplaceLineEndings("\r\n"), _marker)!;
        await shell.StandardInput.WriteAsync("none\ndone\n");
        await shell.WaitForExitAsync().WaitAsync(Patience);
        Assert.Equal(0, shell.ExitCode);
    }

    /// <summary>As on macOS, with and without the command's process id. The output ends when the command and its child have ended.</summary>
    [SkippableTheory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Without_proc_the_command_and_its_child_are_killed(bool isIdKnown)
    {
        SkipWithoutPgrep();
        using var command = BuiltProgram.Start("sleep 1000 & echo up; wait", (Watchdog.Marker, _marker));
        Assert.Equal("up", await command.StandardOutput.ReadLineAsync());
        using var shell = Shell.TryStart(Watchdog.Script.Replace("/proc/", "/no-proc/", StringComparison.Ordinal), _marker)!;
        await shell.StandardInput.WriteAsync(isIdKnown ? $"{command.Id}\n" : "");
        Shell.CloseInput(shell);
        await command.StandardOutput.ReadToEndAsync().WaitAsync(Patience);
    }

    [SkippableFact]
    public async Task A_killed_watchdog_is_reported_and_the_command_keeps_its_exit_code()
    {
        SkipWithoutPgrep();
        await using var node = LockRunTests.Granting();
        using var raftkv = BuiltProgram.Start($"exec \"$0\" lock run x --endpoint {node.Endpoint} -- "
            + "sh -c 'kill -KILL $(pgrep -P $PPID -f -- \"$RAFTKV_LOCK_OWNER\"); read -r end; exit 7'");
        using (raftkv.StandardInput)
        {
            Assert.Equal("raftkv: the watchdog process has ended; if raftkv is killed, the command continues without the lock",
                await raftkv.StandardOutput.ReadLineAsync().WaitAsync(Patience));
        }

        Assert.Equal("", await raftkv.StandardOutput.ReadToEndAsync().WaitAsync(Patience));
        await raftkv.WaitForExitAsync();
        Assert.Equal(7, raftkv.ExitCode);
    }

    private static void SkipWithoutPgrep() => Skip.IfNot(OperatingSystem.IsLinux() && File.Exists("/usr/bin/pgrep"), "needs Linux with pgrep");
}
