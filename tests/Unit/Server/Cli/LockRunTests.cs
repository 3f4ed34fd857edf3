using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using RaftKv.Server.Cli;
using RaftKv.Server.Cli.Processes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>
/// <c>raftkv lock run</c> as a process with a simulated node: signals, kills, and nodes that do not answer for a while.
/// </summary>
[Trait(Tier.Name, Tier.Wide.Cli)]
public sealed class LockRunTests
{
    private const string Held = """{"isHeld":true,"isWaiting":false,"fencingToken":7,"holder":"me","heldSince":null}""";

    private const string Lost = """{"isHeld":false,"isWaiting":false,"fencingToken":0,"holder":"other","heldSince":null}""";

    private static readonly string Unanswered = "";

    [SkippableTheory]
    [InlineData("INT")]
    [InlineData("TERM")]
    [InlineData("HUP")]
    public async Task A_signal_to_raftkv_is_forwarded_to_the_command(string signal)
    {
        await using var node = Granting();
        using var process = BuiltProgram.Start(
            $"exec \"$0\" lock run x --endpoint {node.Endpoint} -- sh -c 'trap \"echo got; exit 7\" {signal}; echo up; while :; do sleep "
                + "0.05; done'");
        Assert.Equal("up", await process.StandardOutput.ReadLineAsync());
        await BuiltProgram.RunAsync($"kill -{signal} {process.Id}");
        Assert.Equal("got\n", await process.StandardOutput.ReadToEndAsync().WaitAsync(TimeSpan.FromSeconds(60)));
        await process.WaitForExitAsync();
        Assert.Equal(7, process.ExitCode);
        Assert.Contains(node.Requests, r => r.StartsWith("DELETE", StringComparison.Ordinal));
    }

    /// <summary>Like Ctrl-C in a terminal. A second signal would prevent the command's cleanup.</summary>
    [SkippableFact]
    public async Task An_interrupt_of_the_process_group_reaches_the_command_once()
    {
        await using var node = Granting();
        using var process = BuiltProgram.Start(
            $"exec setsid \"$0\" lock run x --endpoint {node.Endpoint} -- sh -c 'trap \"echo got\" INT; trap \"exit 7\" TERM; echo up; "
                + "while :; do sleep 0.05; done'");
        Assert.Equal("up", await process.StandardOutput.ReadLineAsync());
        await BuiltProgram.RunAsync($"kill -INT -{process.Id}");
        Assert.Equal("got", await process.StandardOutput.ReadLineAsync());
        await BuiltProgram.RunAsync($"kill -TERM {process.Id}");
        Assert.Equal("", await process.StandardOutput.ReadToEndAsync());
        await process.WaitForExitAsync();
        Assert.Equal(7, process.ExitCode);
    }

    /// <summary>
    /// The command kills raftkv at its first step, or raftkv is killed when the command has just ended. When all
    /// processes have ended, the test's pipe ends too.
    /// </summary>
    [SkippableTheory]
    [InlineData("kill -9 $PPID; sleep 1000 & exec sleep 1000")]
    [InlineData("sleep 1000 & sleep 0.3; kill -9 $PPID; exec sleep 1000")]
    [InlineData("run=$PPID; command=$$; (while kill -0 $command; do :; done; kill -9 $run) >/dev/null 2>&1 &")]
    public async Task Killing_raftkv_at_any_moment_leaves_no_process_behind(string command)
    {
        await using var node = Granting();
        var (_, text) = await BuiltProgram.RunAsync($"\"$0\" lock run x --endpoint {node.Endpoint} -- sh -c 'echo $RAFTKV_LOCK_OWNER; {command}'");
        var owner = text.Split('\n')[0];
        Assert.Contains('-', owner);
        // No argument or variable of a process contains the owner any more. The search itself reads it from its input.
        await BuiltProgram.RunAsync(
            $"while echo {owner} | grep -lsf - /proc/[0-9]*/cmdline /proc/[0-9]*/environ | grep -v /$$/; do sleep 0.05; done");
    }

    /// <summary>
    /// The input of the watchdog's shell ends when <c>lock run</c> is killed: before it has sent the process id, after
    /// that, or after the command's end.
    /// </summary>
    [SkippableTheory]
    [InlineData("", true)]
    [InlineData("$command\n", true)]
    [InlineData("$command\ndone\n", false)]
    public async Task The_watchdog_kills_the_command_unless_it_has_ended(string told, bool isEnded)
    {
        var (exitCode, _) = await BuiltProgram.RunAsync(
            $"{Watchdog.Marker}=$MARKER sleep 30 & command=$!; until grep -qs {Watchdog.Marker}=$MARKER /proc/$command/environ; do :; "
                + $"done; printf \"{told}\" | env -u MARKER /bin/sh -c \"$SCRIPT\" $MARKER; kill -TERM $command; wait $command",
            ("SCRIPT", Watchdog.Script),
            ("MARKER", $"test-{Guid.NewGuid():N}"));
        // 128 plus the number of the first signal.
        Assert.Equal(isEnded ? 128 + 9 : 128 + 15, exitCode);
    }

    [SkippableFact]
    public async Task The_wait_continues_while_nodes_restart_or_have_no_majority()
    {
        string[] answers = [Unanswered, FakeNode.Answer("503 Service Unavailable", "There is no leader."),
            FakeNode.Answer("504 Gateway Timeout", "The outcome is unknown.")];
        var claims = 0;
        await using var node = new FakeNode(r => r.StartsWith("POST", StringComparison.Ordinal) && claims < answers.Length ? answers[claims++]
            : Answer(r));
        Assert.Equal(ExitCode.Ok, await CommandLineRoot.RunAsync(["lock", "run", "x", "--endpoint", node.Endpoint, "--", "true"], TextWriter.Null));
        // Each claim may have been granted, so each is released.
        Assert.Equal(answers.Length + 1, node.Requests.Count(r => r.StartsWith("DELETE", StringComparison.Ordinal)));
    }

    [SkippableTheory]
    [InlineData("503 Service Unavailable", ExitCode.Failed)]
    [InlineData("400 Bad Request", ExitCode.Failed)]
    [InlineData(null, ExitCode.Unreachable)]
    public async Task The_wait_ends_after_its_time_limit(string? status, int exitCode)
    {
        await using var node = new FakeNode(_ => status is null ? Unanswered : FakeNode.Answer(status, "refused"));
        Assert.Equal(exitCode, await CommandLineRoot.RunAsync(["lock", "run", "x", "--wait", "0", "--endpoint", node.Endpoint, "--", "true"],
            TextWriter.Null));
        Assert.InRange(node.Requests.Count(r => r.StartsWith("POST", StringComparison.Ordinal)), 1, 1);
    }

    /// <summary>
    /// As in a shell, a file of the working directory is not found by its name alone, and the working directory need
    /// not exist.
    /// </summary>
    [SkippableTheory]
    [InlineData("echo 'echo wrong' > printenv; chmod +x printenv")]
    [InlineData("mkdir gone; cd gone; rmdir ../gone")]
    public async Task A_command_is_found_in_PATH(string surroundings)
    {
        await using var node = Granting();
        var directory = Directory.CreateTempSubdirectory("raftkv-test-");
        var (exitCode, text) = await BuiltProgram.RunAsync(
            $"cd {directory.FullName}; {surroundings}; \"$0\" lock run x --endpoint {node.Endpoint} -- printenv RAFTKV_FENCING_TOKEN");
        Assert.Equal((ExitCode.Ok, "7\n"), (exitCode, text));
        directory.Delete(recursive: true);
    }

    [SkippableFact]
    public async Task The_next_node_is_used_when_one_does_not_answer()
    {
        using var gone = new TcpListener(IPAddress.Loopback, 0);
        gone.Start();
        var endpoint = gone.LocalEndpoint.ToString();
        gone.Stop();
        await using var node = Granting();
        Assert.Equal(ExitCode.Ok,
            await CommandLineRoot.RunAsync(["lock", "run", "x", "--wait", "0", "--endpoint", $"{endpoint},{node.Endpoint}", "--", "true"],
            TextWriter.Null));
    }

    [SkippableFact]
    public async Task The_command_is_killed_when_the_lock_is_lost()
    {
        await using var node = new FakeNode(r => r.StartsWith("PUT", StringComparison.Ordinal) ? FakeNode.Answer("410 Gone", Lost) : Answer(r));
        var began = Stopwatch.GetTimestamp();
        var (exitCode, text) = await BuiltProgram.RunAsync(
            $"\"$0\" lock run x --ttl 3 --endpoint {node.Endpoint} -- sh -c 'sleep 1000 & exec sleep 1000'");
        Assert.Equal((ExitCode.Failed, "raftkv: the lock was lost, so the command was killed\n"), (exitCode, text));
        Assert.True(Stopwatch.GetElapsedTime(began) < TimeSpan.FromSeconds(50));
    }

    internal static FakeNode Granting() => new(Answer);

    private static string Answer(string request) =>
        request.StartsWith("DELETE", StringComparison.Ordinal) ? "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n"
        : FakeNode.Answer("200 OK", Held);
}
