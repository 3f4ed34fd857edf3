using System.Runtime.Versioning;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A node starts before its disk is mounted. To a process, two renames have the same effect as a mount.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
[SupportedOSPlatform("linux")]
public sealed class LateMountTests
{
    public LateMountTests() => Skip.IfNot(OperatingSystem.IsLinux());

    [SkippableFact]
    public async Task A_node_acknowledges_no_write_and_changes_no_file_after_another_directory_has_appeared()
    {
        await using var cluster = new TestCluster(1);
        await (await cluster.StartAsync(0)).DefaultTenant.PutAsync("k", "real");
        await cluster.StopAsync(0);
        var real = new DirectoryCopy(cluster.DirectoryOf(0));
        Unmount(cluster, 0);
        var node = await cluster.StartAsync(0);
        await node.DefaultTenant.PutAsync("k", "hidden");

        Mount(cluster, 0);
        await Assert.ThrowsAnyAsync<RaftKvException>(async () => await node.DefaultTenant.PutAsync("k", "lost"));
        Assert.Contains("a disk was mounted there", await node.Failure.WithPatience(), StringComparison.Ordinal);
        await cluster.StopAsync(0);
        Assert.True(real.IsUnchanged);
        Assert.Equal("real", (await (await cluster.StartAsync(0)).DefaultTenant.GetAsync("k"))?.Text);
    }

    [SkippableTheory]
    [InlineData("replace")]
    [InlineData("read")]
    [InlineData("delete")]
    [InlineData("delete directory")]
    [InlineData("create directory")]
    [InlineData("rename")]
    public async Task The_first_call_by_path_ends_the_node(string call)
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        await cluster.StopAsync(0);
        var real = new DirectoryCopy(cluster.DirectoryOf(0));
        Unmount(cluster, 0);
        await cluster.StartAllAsync();
        var (directory, files) = (cluster[0].Running.Open.Directory, cluster[0].Running.Open.Directory.Files);
        var members = Path.Combine(directory.FullPath, "members");

        Mount(cluster, 0);
        Assert.Throws<IOException>(call switch
        {
            "replace" => () => AtomicFile.Replace(files, members, [1]),
            "read" => () => files.OpenForReading(members).Dispose(),
            "delete" => () => files.DeleteFile(members),
            "delete directory" => () => files.DeleteDirectory(directory.WalPath),
            "create directory" => () => files.CreateDirectory($"{members}-2"),
            _ => (Action)(() => files.Rename(members, $"{members}-2")),
        });
        Assert.True(cluster[0].Runtime.Failure.IsCompleted);
        Assert.True(real.IsUnchanged);
    }

    [SkippableFact]
    public async Task A_node_acknowledges_no_write_after_another_log_has_appeared_in_its_directory()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        var log = cluster[0].Running.Open.Directory.WalPath;
        Directory.Move(log, $"{log}.hidden");
        Directory.CreateDirectory(log);
        foreach (var segment in Directory.GetFiles($"{log}.hidden"))
            File.Copy(segment, Path.Combine(log, Path.GetFileName(segment)));
        await Assert.ThrowsAnyAsync<RaftKvException>(async () => await cluster[0].DefaultTenant.PutAsync("k", "lost"));
        Assert.Contains("was removed or replaced", await cluster[0].Failure.WithPatience(), StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task A_node_that_has_seen_its_cluster_founds_none_with_listed_nodes_that_lose_their_disks_too()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("k", "v");
        await cluster.StopAsync(0);
        Unmount(cluster, 0);
        var start = Begin(cluster, 0);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(10), default);
        await Task.WhenAll(cluster.StopAsync(1), cluster.StopAsync(2));
        Unmount(cluster, 1);
        Unmount(cluster, 2);
        await Task.WhenAll(cluster.StartAsync(1), cluster.StartAsync(2));
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(10), default);
        // An empty disk appears.
        Directory.Move(cluster.DirectoryOf(0), $"{cluster.DirectoryOf(0)}.hidden");
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(15), default);
        Assert.False(start.IsCompleted);
        Assert.Null(cluster[1].Describe().Id);
    }

    [SkippableFact]
    public async Task A_founder_that_waits_for_the_others_ends_when_files_are_copied_over_its_own()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        Unmount(cluster, 0);
        var founder = await cluster.StartAsync(0);
        File.Copy(Path.Combine($"{cluster.DirectoryOf(0)}.disk", "identity"), Path.Combine(cluster.DirectoryOf(0), "identity"), overwrite: true);
        Assert.StartsWith("files were copied", await founder.Failure.WithPatience(), StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task A_node_goes_on_if_only_its_lock_file_is_replaced()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        File.Delete(Path.Combine(cluster.DirectoryOf(0), "lock"));
        File.WriteAllText(Path.Combine(cluster.DirectoryOf(0), "lock"), "");
        await cluster[0].DefaultTenant.PutAsync("k", "v");
        Assert.False(await OtherLifeTests.FailsAsync(cluster[0]));
    }

    [SkippableTheory]
    [InlineData(false, 1)]
    [InlineData(false, 2)]
    [InlineData(true, 2)]
    public async Task Nodes_that_wait_resume_when_their_disks_appear(bool sharesJoin, int late)
    {
        await using var cluster = new TestCluster(3, o => o.Join = sharesJoin ? string.Join(',', o.Members.Select(m => m.Address)) : null);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StartAsync)).WithPatience();
        await cluster[0].DefaultTenant.PutAsync("k", "v");
        List<Task> starts = [];
        for (var i = 0; i < late; i++)
        {
            await cluster.StopAsync(i);
            Unmount(cluster, i);
        }

        await Wait.SimulatedAsync(TimeSpan.FromSeconds(10), default);
        starts.AddRange(Enumerable.Range(0, late).Select(i => Begin(cluster, i)));
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(30), default);
        for (var i = 0; i < late; i++)
            Mount(cluster, i);
        await Task.WhenAll(starts).WithPatience();
        Assert.Equal("v", (await cluster[0].DefaultTenant.GetAsync("k"))?.Text);
        Assert.Equal(3UL, cluster[0].Runtime.Members.HighestNumber);
    }

    [SkippableFact]
    public async Task A_waiting_node_resumes_only_when_a_copy_into_its_directory_has_ended()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await cluster.StopAsync(0);
        Unmount(cluster, 0);
        var (start, path) = (Begin(cluster, 0), cluster.DirectoryOf(0));
        var names = Directory.GetFileSystemEntries($"{path}.disk").Select(entry => Path.GetFileName(entry));
        foreach (var name in names.OrderBy(name => name is not ("identity" or "lock")))
        {
            await Wait.SimulatedAsync(TimeSpan.FromSeconds(2), default);
            Assert.False(start.IsCompleted);
            File.Delete(Path.Combine(path, name));
            Directory.Move(Path.Combine($"{path}.disk", name), Path.Combine(path, name));
        }

        await start.WithPatience();
        await cluster[0].FirstReady.WithPatience();
        Assert.Equal(1UL, cluster[0].Running.Number);
    }

    [SkippableFact]
    public async Task A_founder_that_waits_for_the_others_ends_when_its_disk_appears()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        var real = new DirectoryCopy(cluster.DirectoryOf(0));
        Unmount(cluster, 0);
        var founder = await cluster.StartAsync(0);
        Mount(cluster, 0);
        Assert.Contains("a disk was mounted there", await founder.Failure.WithPatience(), StringComparison.Ordinal);
        await cluster.StopAsync(0);
        Assert.True(real.IsUnchanged);
    }

    [SkippableFact]
    public async Task A_node_that_has_chosen_to_resume_founds_nothing_if_its_disk_goes_away()
    {
        await using var cluster = new TestCluster(1);
        var options = cluster.OptionsOf(0);
        var refusal = await Assert.ThrowsAsync<RaftKv.Consensus.Groups.Node.DataDirectoryException>(() => NodeStarter.StartAsync(
            options, new PhysicalFileSystem(), ProcessMemory.For(options), NullLoggerFactory.Instance, null, StartChoice.Resume, null, default));
        Assert.EndsWith("check its mounts", refusal.Message, StringComparison.Ordinal);
    }

    [SkippableTheory]
    [InlineData("wal", "log and store do not belong together")]
    [InlineData("recovering", "was interrupted")]
    [InlineData("removed", "was removed from the cluster")]
    [InlineData("claimed", "a member of another cluster claims it")]
    public async Task The_doctor_finds_what_a_start_refuses(string file, string problem)
    {
        await using var cluster = new TestCluster(1);
        var (directory, earlier) = (cluster.DirectoryOf(0), $"{cluster.DirectoryOf(0)}.wal");
        await cluster.StartAllAsync();
        await cluster.StopAsync(0);
        Directory.CreateDirectory(earlier);
        foreach (var segment in Directory.GetFiles(Path.Combine(directory, "wal")))
            File.Copy(segment, Path.Combine(earlier, Path.GetFileName(segment)));
        await (await cluster.StartAsync(0)).DefaultTenant.PutAsync("k", "v");
        await cluster.StopAsync(0);
        Assert.Empty(Examine().Findings);

        if (file == "wal")
        {
            Directory.Delete(Path.Combine(directory, file), recursive: true);
            Directory.Move(earlier, Path.Combine(directory, file));
        }
        else
        {
            File.WriteAllBytes(Path.Combine(directory, file), file == "recovering" ? [1] : Array.Empty<byte>());
        }

        var before = new DirectoryCopy(directory);
        Assert.Contains(problem, Assert.Single(Examine().Findings).Problem, StringComparison.Ordinal);
        Assert.True(before.IsUnchanged);

        DirectoryReport Examine() => DirectoryInspection.Run(new PhysicalFileSystem(), directory, null, _ => { });
    }

    private static Task Begin(TestCluster cluster, int node) =>
        (cluster.Nodes[node] = new RaftKvNode(cluster.OptionsOf(node))).Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);

    private static void Unmount(TestCluster cluster, int node)
    {
        Directory.Move(cluster.DirectoryOf(node), $"{cluster.DirectoryOf(node)}.disk");
        Directory.CreateDirectory(cluster.DirectoryOf(node));
    }

    private static void Mount(TestCluster cluster, int node)
    {
        Directory.Move(cluster.DirectoryOf(node), $"{cluster.DirectoryOf(node)}.hidden");
        Directory.Move($"{cluster.DirectoryOf(node)}.disk", cluster.DirectoryOf(node));
    }
}
