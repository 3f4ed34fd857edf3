using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>A node adapts its defaults to the memory of its process, or refuses to start.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Machines)]
[SupportedOSPlatform("linux")]
public sealed class SmallMachineTests : IDisposable
{
    private const int Clients = 4, ValuesOfEach = 80;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-small-").FullName;
    private readonly RealNode _node;

    public SmallMachineTests() =>
        _node = new RealNode("n1", Path.Combine(_directory, "data"), Path.Combine(_directory, "log"), FreePorts.Take(), FreePorts.Take(),
            FreePorts.Take());

    private string[] Arguments =>
        ["serve", "--id", "n1", "--data", _node.DataDirectory, "--cluster", $"n1=127.0.0.1:{_node.PeerPort}", "--resp", $"127.0.0.1:{_node.RespPort}",
            "--http", "none"];

    [SkippableFact]
    public async Task A_node_with_384_MiB_serves_values_of_1_MB()
    {
        using var process = Start(384);
        Assert.NotNull(await process.Ready.WaitAsync(Patience));
        await Bench.AwaitWritesAsync(_node);
        var value = new string('x', 1_000_000);
        await Task.WhenAll(Enumerable.Range(0, Clients).Select(async c =>
        {
            using var client = await Bench.ConnectAsync(_node, Patience);
            for (var i = 0; i < ValuesOfEach; i++)
                Assert.Equal("OK", (await client.AskAsync("SET", $"{c}-{i}", value)).Text);
            for (var i = 0; i < ValuesOfEach; i++)
                Assert.Equal(value, (await client.AskAsync("GET", $"{c}-{i}")).Text);
        }));
        Assert.Equal(0, await process.TerminateAsync(Patience));
    }

    [SkippableFact]
    public async Task A_node_with_the_heap_of_the_smallest_container_refuses_more_keys_and_starts_again()
    {
        var name = new string('k', 1000);
        var batches = 0;
        using (var first = Start(192))
        {
            Assert.NotNull(await first.Ready.WaitAsync(Patience));
            await Bench.AwaitWritesAsync(_node);
            using var writer = await Bench.ConnectAsync(_node, Patience);
            Assert.Equal("OOM", (await writer.AskAsync("SET", "long", new string('x', 15 << 20))).ErrorCode);
            while (batches < 2000 && (await writer.AskAsync(Batch(batches))).Text == "OK")
                batches++;
            Assert.InRange(batches, 100, 1000);
            Assert.Equal("OOM", (await writer.AskAsync("SET", "k", "v")).ErrorCode);
        }

        using var second = Start(192);
        Assert.NotNull(await second.Ready.WaitAsync(Patience));
        using var client = await Bench.ConnectAsync(_node, Patience);
        // One more key is from the wait for the first write.
        Assert.Equal($"{(100 * batches) + 1}", (await client.AskAsync("DBSIZE")).Text);
        Assert.Equal("OK", (await client.AskAsync("FLUSHDB")).Text);
        await Bench.AwaitWritesAsync(_node);

        string[] Batch(int number) => ["MSET", .. Enumerable.Range(100 * number, 100).SelectMany(i => new[] { $"{i}{name}", "v" })];
    }

    [SkippableFact]
    public async Task A_short_command_on_too_much_data_is_refused_and_one_long_element_still_moves()
    {
        using var process = Start(192);
        Assert.NotNull(await process.Ready.WaitAsync(Patience));
        await Bench.AwaitWritesAsync(_node);
        using var client = await Bench.ConnectAsync(_node, Patience);
        Assert.Equal("1", (await client.AskAsync("RPUSH", "jobs", new string('x', 8 << 20))).Text);
        for (var i = 0; i < 30; i++)
            Assert.Equal("100", (await client.AskAsync(["SADD", "set", .. Enumerable.Range(100 * i, 100).Select(n => $"{n,-7_000}")])).Text);
        Assert.Contains("enough memory", (await client.AskAsync("SUNIONSTORE", "copy", "set")).Text, StringComparison.Ordinal);
        Assert.Equal(8 << 20, (await client.AskAsync("LMOVE", "jobs", "taken", "LEFT", "LEFT")).Text?.Length);
        Assert.Equal("1", (await client.AskAsync("DEL", "set", "copy")).Text);
    }

    [SkippableFact]
    public async Task A_new_node_with_too_little_memory_is_refused_in_one_sentence()
    {
        using var process = Start(160);
        await AssertRefusedAsync(process, "may use 160 MiB of memory, and a node needs 192 MiB");
    }

    [SkippableFact]
    public async Task Too_little_address_space_is_refused_in_one_sentence()
    {
        using var process = ServerProcess.Start("/bin/sh", ["-c", "ulimit -v 3145728; exec \"$0\" \"$@\"", RealCluster.BuiltServer(), .. Arguments],
            _node.LogFile);
        await AssertRefusedAsync(process, "the limit of address space is 3072 MiB, but a node needs 4352 MiB");
    }

    /// <inheritdoc/>
    public void Dispose() => Directory.Delete(_directory, recursive: true);

    private static async Task AssertRefusedAsync(ServerProcess process, string reason)
    {
        Assert.True(await process.WaitAsync(Patience), "it started, and should not have");
        Assert.Equal(3, process.ExitCode);
        Assert.Null(await process.Ready);
        Assert.Contains(reason, Assert.Single(process.Errors, e => e.StartsWith("raftkv: ", StringComparison.Ordinal)), StringComparison.Ordinal);
    }

    private ServerProcess Start(long heapMebibytes) =>
        ServerProcess.Start(RealCluster.BuiltServer(), Arguments, _node.LogFile,
            new Dictionary<string, string> { ["DOTNET_GCHeapHardLimit"] = $"{heapMebibytes << 20:x}" });
}
