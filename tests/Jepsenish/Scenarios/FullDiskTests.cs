using System.Diagnostics;
using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>A node with a full disk refuses writes, serves reads, and recovers by itself. Needs the right to mount a file system.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Machines)]
[SupportedOSPlatform("linux")]
public class FullDiskTests(ITestOutputHelper output)
{
    private const string SmallLog = """{ "logSegmentBytes": 4194304 }""";

    [SkippableFact]
    public Task Writes_are_refused_reads_go_on_and_space_heals_it() =>
        OnSmallDiskAsync(96, mount => FillDiskAsync(Path.Combine(mount, "cluster"), Path.Combine(mount, "filler")));

    /// <summary>
    /// Overwrites one key with several times the disk's capacity, with the memory and checkpoint settings of a large node: garbage must be
    /// reclaimed before the disk is full.
    /// </summary>
    [SkippableFact]
    public Task One_key_overwritten_for_long_never_fills_a_disk_of_400_MB() => OnSmallDiskAsync(400, async mount =>
    {
        using var bench = await Bench.StartAsync(1, Path.Combine(mount, "cluster"), SmallLog);
        var node = bench.Cluster.Nodes[0];
        await Bench.AwaitWritesAsync(node);
        using var client = await Bench.ConnectAsync(node);
        var value = new string('x', 64 << 10);
        for (var i = 0; i < 1_600; i++)
        {
            string[][] writes = [.. Enumerable.Range(0, 16).Select(j => new[] { "SET", "the-key", $"{(i * 16) + j}-{value}" })];
            // Writes wait while a checkpoint frees space. On a busy machine this takes longer than a second.
            RespReply? refusal = null;
            var isTaken = await RealTime.Until(async () => (refusal = (await client.AskAsync(writes)).FirstOrDefault(r => r.IsError)) is null,
                TimeSpan.FromSeconds(20));
            Assert.True(isTaken, $"write {i * 16} is refused for good: {refusal?.Text}");
        }

        output.WriteLine($"1.6 GB written, {FreeBytes(mount) >> 20} MiB of 400 free");
        await RestartAsync(bench, node);
        await Bench.FillAsync(node, "after", 20);
    });

    /// <summary>
    /// Different keys fill the disk. After a removal the space is free within seconds, in a running process and in one that starts with a
    /// full disk.
    /// </summary>
    [SkippableTheory]
    [InlineData(false)]
    [InlineData(true)]
    public Task What_is_removed_from_a_full_disk_makes_room_for_writes(bool restart) => OnSmallDiskAsync(400, async mount =>
    {
        using var bench = await Bench.StartAsync(1, Path.Combine(mount, "cluster"), SmallLog);
        var node = bench.Cluster.Nodes[0];
        await Bench.AwaitWritesAsync(node);
        var written = await FillWithKeysAsync(node);
        output.WriteLine($"refused after {written} keys of 64 KiB, {FreeBytes(mount) >> 20} MiB free");
        Assert.InRange(written, 1000, 6000);
        if (restart)
            await RestartAsync(bench, node);
        await RemoveAsync(node, "DEL", "big-1");
        Assert.True(await RealTime.Until(async () => await TryAskAsync(node, "FLUSHALL") is { IsError: false }, TimeSpan.FromSeconds(20)),
            "FLUSHALL is refused on a full disk");
        var clock = Stopwatch.StartNew();
        // May remain: the store's reserve (50 MiB), the log (64 MiB for lagging followers, 50 MiB for idle groups, some segments) and up to
        // three pages of the store (96 MiB). Before the removal, about 50 MiB are free.
        Assert.True(await RealTime.Until(() => Task.FromResult(FreeBytes(mount) > 110 << 20), TimeSpan.FromSeconds(20)),
            $"{FreeBytes(mount) >> 20} MiB are free 20 s after FLUSHALL");
        output.WriteLine($"{FreeBytes(mount) >> 20} MiB free {clock.ElapsedMilliseconds} ms after FLUSHALL");
        // Only the store's space is free at once, so check its files: 160 to 240 MiB of records shrink to the reserve and up to three pages
        // of 32 MiB.
        Assert.True(
            await RealTime.Until(async (
                ) => await TryRunAsync("sh", "-c", $"[ $(du -sm {mount}/cluster/*/store-* | awk '{{ n += $1 }} END {{ print n }}') -le 150 ]"),
                TimeSpan.FromSeconds(10)),
            "the store still holds more than 150 MiB 10 s after FLUSHALL");
        await Bench.AwaitWritesAsync(node);
        await Bench.FillAsync(node, "after", 50);
        Assert.Empty(await Bench.MissingAsync(node, "after", 50));
    });

    private static async Task OnSmallDiskAsync(int mebibytes, Func<string, Task> test)
    {
        var mount = Directory.CreateTempSubdirectory("raftkv-small-disk-").FullName;
        var isMounted = await TryRunAsync("mount", "-t", "tmpfs", "-o", $"size={mebibytes}m", "raftkv-test", mount);
        if (!isMounted)
            Directory.Delete(mount);
        Skip.IfNot(isMounted, "this user may not mount a small file system");
        try
        {
            await test(mount);
        }
        finally
        {
            Assert.True(await TryRunAsync("umount", mount));
            Directory.Delete(mount);
        }
    }

    private static long FreeBytes(string mount) => new DriveInfo(mount).AvailableFreeSpace;

    private static async Task RestartAsync(Bench bench, RealNode node)
    {
        node.Process!.ExpectEnd(true);
        await node.Process.KillAsync();
        // Do not wait: a node with a full disk need not become ready.
        bench.Cluster.Start(node);
    }

    private static async Task<int> FillWithKeysAsync(RealNode node)
    {
        using var client = await Bench.ConnectAsync(node);
        var value = new string('x', 64 << 10);
        for (var i = 0; i < 10_000; i++)
        {
            if (await Worker.TryAsync(client, "SET", $"big-{i}", value) is not { IsError: false })
                return i;
        }

        throw new InvalidOperationException("640 MB were written to a disk of 400");
    }

    private static async Task RemoveAsync(RealNode node, params string[] command) =>
        Assert.True(await RealTime.Until(async () => await TryAskAsync(node, command) is { IsError: false }, TimeSpan.FromSeconds(20)),
            $"{command[0]} is refused on a full disk");

    private static async Task<RespReply?> TryAskAsync(RealNode node, params string[] command)
    {
        using var client = await RespClient.TryConnectAsync(node.RespPort, TimeSpan.FromSeconds(5));
        return client is null ? null : await Worker.TryAsync(client, command);
    }

    private async Task FillDiskAsync(string directory, string filler)
    {
        using var bench = await Bench.StartAsync(1, directory,
            """{ "logSegmentBytes": 1048576, "checkpointBytes": 4194304, "storeMemoryBytes": 134217728 }""");
        var node = bench.Cluster.Nodes[0];
        await Bench.FillAsync(node, "key", 50);
        Occupy(filler);
        var refusal = await WriteUntilRefusedAsync(node);
        output.WriteLine($"refused: {refusal}");
        Assert.Empty(await Bench.MissingAsync(node, "key", 50));
        Assert.True(node.Process!.IsAlive);
        File.Delete(filler);
        await Bench.AwaitWritesAsync(node);
        await Bench.FillAsync(node, "after", 50);
        Assert.Empty(await Bench.MissingAsync(node, "key", 50));
        Assert.Empty(await Bench.MissingAsync(node, "after", 50));
    }

    private static async Task<string> WriteUntilRefusedAsync(RealNode node)
    {
        var value = new string('x', 64 << 10);
        for (var i = 0; i < 4000; i++)
        {
            using var client = await Bench.ConnectAsync(node);
            var reply = await Worker.TryAsync(client, "SET", $"big-{i % 8}", value);
            Assert.True(reply is not null, "a full disk must give an error, not silence");
            if (reply.IsError)
                return reply.Text!;
        }
        throw new InvalidOperationException("250 MiB were written to a disk without space");
    }

    private static void Occupy(string filler)
    {
        using var file = new FileStream(filler, FileMode.Create, FileAccess.Write, FileShare.None, bufferSize: 0);
        var block = new byte[64 << 10];
        try
        {
            while (true)
                file.Write(block);
        }
        catch (IOException)
        {
            return; // That is what it is for: there is no space left.
        }
    }

    private static async Task<bool> TryRunAsync(string program, params string[] arguments)
    {
        try
        {
            using var process = Process.Start(new ProcessStartInfo(program, arguments) { RedirectStandardError = true })!;
            await process.WaitForExitAsync();
            return process.ExitCode == 0;
        }
        catch (System.ComponentModel.Win32Exception)
        {
            return false; // There is no such program.
        }
    }
}
