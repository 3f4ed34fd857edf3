using System.Runtime.Versioning;
using System.Text;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>A torn end of the log is removed at recovery. Damage before the end is detected, and damaged data is never served.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Machines)]
[SupportedOSPlatform("linux")]
public class DamagedDiskTests(ITestOutputHelper output)
{
    // Devices write sectors atomically, and log frames begin at multiples of a sector.
    private const long Sector = 512;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(120);

    [SkippableFact]
    public async Task A_changed_byte_in_the_middle_of_the_log_is_refused_or_repaired()
    {
        using var bench = await Bench.StartAsync(3);
        var node = bench.Cluster.Nodes[2];
        await Bench.FillAsync(node, "key", 300);
        await node.Process!.KillAsync();
        Change(node, Bench.Value("key", 150));
        var process = bench.Cluster.Start(node);
        if (await process.Ready is null)
        {
            Assert.True(await process.WaitAsync(TimeSpan.FromSeconds(10)));
            Assert.NotEqual(0, process.ExitCode);
            output.WriteLine($"refused: {process.LastError}");
            Assert.Single(process.Errors, e => e.StartsWith("raftkv: ", StringComparison.Ordinal));
            Assert.Contains("segment", process.LastError, StringComparison.Ordinal);
        }
        else
        {
            output.WriteLine("repaired");
            await Bench.AwaitWritesAsync(node);
            Assert.Empty(await Bench.MissingAsync(node, "key", 300));
        }
        await Bench.AwaitWritesAsync(bench.Cluster.Nodes[0]);
        Assert.Empty(await Bench.MissingAsync(bench.Cluster.Nodes[0], "key", 300));
    }

    [SkippableFact]
    public async Task Garbage_behind_the_last_batch_is_a_torn_write_and_cut()
    {
        using var bench = await Bench.StartAsync(1);
        var node = bench.Cluster.Nodes[0];
        await Bench.FillAsync(node, "key", 100);
        await node.Process!.KillAsync();
        using (var segment = Last(node, out var end))
        {
            // The beginning of a frame without its rest.
            var piece = new byte[Math.Min(48, end)];
            RandomAccess.Read(segment, piece, end - piece.Length);
            // A frame may end with zeros of its own. Of the next frame the first sector is missing, as after a power cut.
            RandomAccess.Write(segment, piece, ((end + Sector - 1) & -Sector) + Sector);
        }
        await bench.Cluster.HealAsync();
        await Bench.AwaitWritesAsync(node);
        Assert.Empty(await Bench.MissingAsync(node, "key", 100));
        await Bench.FillAsync(node, "more", 10);
    }

    [SkippableFact]
    public async Task A_file_cut_behind_its_last_batch_recovers()
    {
        using var bench = await Bench.StartAsync(1);
        var node = bench.Cluster.Nodes[0];
        await Bench.FillAsync(node, "key", 100);
        await node.Process!.KillAsync();
        using (var segment = Last(node, out var end))
            RandomAccess.SetLength(segment, ((end + Sector - 1) & -Sector) + 5);
        await bench.Cluster.HealAsync();
        await Bench.AwaitWritesAsync(node);
        Assert.Empty(await Bench.MissingAsync(node, "key", 100));
    }

    [SkippableFact]
    public async Task The_end_of_a_batch_that_nobody_acknowledged_may_be_lost()
    {
        using var bench = await Bench.StartAsync(3);
        var leader = await bench.Cluster.AwaitLeaderAsync();
        await Bench.FillAsync(leader, "key", 100);
        var others = bench.Cluster.Nodes.Where(n => n != leader).ToList();
        using (var client = await Bench.ConnectAsync(leader, TimeSpan.FromSeconds(1)))
        {
            // With both followers suspended, the leader writes but cannot commit.
            others.ForEach(n => n.Process!.Pause());
            var reply = await Worker.TryAsync(client, "SET", "torn", new string('t', 3000));
            Assert.True(reply is null or { IsError: true });
        }
        await leader.Process!.KillAsync();
        using (var segment = Last(leader, out var end))
        {
            // A power cut can lose one sector of a frame.
            RandomAccess.Write(segment, new byte[Sector], (end - 1) & -Sector);
        }
        await bench.Cluster.HealAsync();
        foreach (var node in bench.Cluster.Nodes)
        {
            await Bench.AwaitWritesAsync(node);
            Assert.Empty(await Bench.MissingAsync(node, "key", 100));
        }
        Assert.Empty(bench.Cluster.Findings);
    }

    /// <summary>The log of such a young node still has all entries, so an earlier checkpoint takes the place of the damaged one.</summary>
    [SkippableFact]
    public async Task A_changed_byte_in_a_store_is_repaired_without_an_operator()
    {
        using var bench = await Bench.StartAsync(3);
        var node = bench.Cluster.Nodes[2];
        await Bench.FillAsync(node, "key", 300);
        // A node that stops in order writes its store.
        Assert.Equal(0, await node.Process!.TerminateAsync(Patience));
        ChangeStore(node);
        var process = bench.Cluster.Start(node);
        Assert.NotNull(await process.Ready.WaitAsync(Patience));
        foreach (var each in bench.Cluster.Nodes)
        {
            await Bench.AwaitWritesAsync(each);
            Assert.Empty(await Bench.MissingAsync(each, "key", 300));
        }

        Assert.True(process.IsAlive);
        Assert.Empty(bench.Cluster.Findings);
    }

    [SkippableFact]
    public async Task A_running_node_finds_a_changed_byte_and_gets_the_data_from_the_others()
    {
        using var bench = await Bench.StartAsync(3, config: """{ "shards": 1, "checkpointBytes": 1048576, "retainedLogBytes": 0 }""");
        var node = bench.Cluster.Nodes[2];
        await Bench.FillAsync(node, "key", 300);
        using (var client = await Bench.ConnectAsync(node))
        {
            // Both checkpoints that the store keeps contain the keys, so none of them can take the place of the other.
            var first = Path.Combine(node.DataDirectory, "store-0", "manifest-00000000000000000000");
            Assert.True(await RealTime.Until(
                async () => !File.Exists(first) || (await client.AskAsync("SET", "large", new string('x', 200_000))).IsError, Patience));
            Assert.False(File.Exists(first));
        }

        ChangeStore(node);
        Assert.True(await RealTime.Until(
            () => Task.FromResult(File.ReadAllText(node.LogFile).Contains("the damaged files in", StringComparison.Ordinal)), Patience),
            "the store was not replaced");
        Assert.True(node.Process!.IsAlive);
        foreach (var each in bench.Cluster.Nodes)
        {
            await Bench.AwaitWritesAsync(each);
            Assert.Empty(await Bench.MissingAsync(each, "key", 300));
        }

        Assert.Empty(bench.Cluster.Findings);
    }

    /// <summary>
    /// Changes two bytes at the beginning of each store, where the oldest records are. Their blocks have the same redundancy, which can restore
    /// only one of them.
    /// </summary>
    private static void ChangeStore(RealNode node)
    {
        foreach (var path in Directory.GetFiles(node.DataDirectory, "log.0", SearchOption.AllDirectories))
        {
            using var file = File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
            var bytes = new byte[1];
            foreach (var offset in (long[])[200, 200 + (8 * 4100)])
            {
                if (RandomAccess.Read(file, bytes, offset) == 1)
                    RandomAccess.Write(file, [(byte)~bytes[0]], offset);
            }
        }
    }

    private static void Change(RealNode node, string text)
    {
        var needle = Encoding.UTF8.GetBytes(text);
        foreach (var path in Bench.Segments(node))
        {
            var bytes = File.ReadAllBytes(path);
            var at = bytes.AsSpan().IndexOf(needle);
            if (at < 0)
                continue;
            using var file = File.OpenHandle(path, FileMode.Open, FileAccess.Write);
            RandomAccess.Write(file, new[] { (byte)(bytes[at + 3] ^ 0x40) }, at + 3);
            return;
        }
        Assert.Fail($"{text} is in no segment of {node.Name}");
    }

    /// <summary>Opens the last log segment with data and returns the position of its end.</summary>
    private static Microsoft.Win32.SafeHandles.SafeFileHandle Last(RealNode node, out long end)
    {
        // A prepared segment contains only a header. The current one contains a written key.
        var path = Bench.Segments(node).Last(p => File.ReadAllBytes(p).AsSpan().IndexOf("<value of "u8) >= 0);
        end = File.ReadAllBytes(path).AsSpan().LastIndexOfAnyExcept((byte)0) + 1;
        return File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite);
    }
}
