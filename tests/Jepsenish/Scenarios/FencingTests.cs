using System.Globalization;
using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>
/// Lock holders that are suspended or killed. Fencing tokens exist for the first case: a process is suspended for longer than its lock
/// lives, and continues without noticing (Kleppmann, "How to do distributed locking").
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Faults)]
[SupportedOSPlatform("linux")]
public class FencingTests
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Holds a lock on its own connection and writes when told to. $0 is the port, $1 a pipe to wait on, $2 the file for the reply.
    /// </summary>
    private const string Holder = """
        exec 3<>/dev/tcp/127.0.0.1/$0
        printf 'LOCK.ACQUIRE orders holder 500\r\n' >&3
        read -r token <&3
        token=${token//[!0-9]/}
        echo "$token"
        read -r word <"$1"
        printf 'LOCK.WITH orders %s SET orders/1 late\r\n' "$token" >&3
        read -r reply <&3
        printf '%s' "$reply" >"$2"
        """;

    [SkippableFact]
    public async Task The_late_write_of_a_stopped_holder_is_refused()
    {
        using var bench = await Bench.StartAsync(3);
        var node = bench.Cluster.Nodes[0];
        await Bench.AwaitWritesAsync(node);
        await GuardAsync(node, "orders/", "orders");
        using var client = await Bench.ConnectAsync(node, Patience);
        Assert.Equal("STALETOKEN", (await client.AskAsync("SET", "orders/1", "nobody's")).ErrorCode);

        var (pipe, reply) = (Path.Combine(node.DataDirectory, "..", "go"), Path.Combine(node.DataDirectory, "..", "reply"));
        using (var make = ServerProcess.Start("mkfifo", [pipe], node.LogFile))
            Assert.True(await make.WaitAsync(Patience));
        using var holder = ServerProcess.Start("bash", ["-c", Holder, node.RespPort.ToString(CultureInfo.InvariantCulture), pipe, reply],
            node.LogFile);
        var first = long.Parse((await holder.Ready.WaitAsync(Patience))!, CultureInfo.InvariantCulture);
        holder.Pause();

        // The lock expires while its holder is suspended, and another client acquires it and writes.
        var second = long.Parse((await client.AskAsync("LOCK.ACQUIRE", "orders", "other", "60000", "WAIT", "20000")).Text!,
            CultureInfo.InvariantCulture);
        Assert.True(second > first, $"token {second} comes after {first}");
        Assert.Equal("OK", (await client.AskAsync("LOCK.WITH", "orders", $"{second}", "SET", "orders/1", "timely")).Text);

        holder.Resume();
        await File.WriteAllTextAsync(pipe, "go\n");
        Assert.True(await holder.WaitAsync(Patience));
        Assert.StartsWith($"-STALETOKEN Lock orders is not held with fencing token {first}: it is held with token {second}.",
            await File.ReadAllTextAsync(reply), StringComparison.Ordinal);
        Assert.Equal("timely", (await client.AskAsync("GET", "orders/1")).Text);
    }

    /// <summary>
    /// If lock run is killed, it can neither renew the lock nor end its command, which must not continue beside the next holder's.
    /// </summary>
    [SkippableFact]
    public async Task A_command_ends_with_the_lock_run_that_was_killed()
    {
        using var bench = await Bench.StartAsync(1);
        var node = bench.Cluster.Nodes[0];
        var output = Path.Combine(node.DataDirectory, "..", "processes");
        var run = ServerProcess.Start(
            RealCluster.BuiltServer(),
            ["lock", "run", "job", "--endpoint", $"127.0.0.1:{node.HttpPort}", "--", "sh", "-c",
                "sleep 1000 & echo $$ $! >\"$0.new\"; mv \"$0.new\" \"$0\"; wait", output],
            node.LogFile);
        try
        {
            Assert.True(await RealTime.Until(() => Task.FromResult(File.Exists(output)), Patience), "the command does not run");
            var processes = (await File.ReadAllTextAsync(output)).Split([' ', '\n'], StringSplitOptions.RemoveEmptyEntries);
            Assert.All(processes, p => Assert.True(IsRunning(p)));
            await run.KillAsync();
            Assert.True(await RealTime.Until(() => Task.FromResult(!processes.Any(IsRunning)), Patience), "the command goes on without its lock");
        }
        finally
        {
            run.Dispose();
        }
    }

    /// <summary>A process that has ended may wait for its exit code to be read.</summary>
    private static bool IsRunning(string process)
    {
        try
        {
            return !File.ReadAllText($"/proc/{process}/stat").Split(')')[^1].TrimStart().StartsWith('Z');
        }
        catch (IOException)
        {
            return false;
        }
    }

    private static async Task GuardAsync(RealNode node, string prefix, string name)
    {
        using var http = new HttpClient();
        using var body = new StringContent($$"""{"prefix":"{{prefix}}","lock":"{{name}}"}""");
        using var answer = await http.PutAsync(new Uri($"http://127.0.0.1:{node.HttpPort}/v1/tenants/default/guards"), body);
        Assert.True(answer.IsSuccessStatusCode, await answer.Content.ReadAsStringAsync());
    }
}
