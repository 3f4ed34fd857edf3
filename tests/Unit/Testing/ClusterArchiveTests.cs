using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Unit.Hosting.Backup;
using Xunit;
using SmallNode = RaftKv.Tests.Unit.Hosting.SmallNode;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>Every node knows the backups of its cluster.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ClusterArchiveTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-archive-").FullName;

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [Fact]
    public async Task Another_node_continues_the_backups_of_a_dead_writer()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => (o.ArchiveDirectory, o.ArchiveInterval) = (_home, TimeSpan.FromSeconds(1)));
        var before = await AwaitBackupsAsync(cluster.Nodes[0].Node, b => b is { AgeSeconds: not null, Writers: [_], Standbys: [_, _] });
        await cluster.Nodes.Single(node => node.Name == before.Writers[0]).KillAsync();
        var killedAt = Ambient.Time.GetUtcNow().AddSeconds(1);
        foreach (var node in cluster.Nodes.Where(node => node.IsRunning))
            await AwaitBackupsAsync(node.Node, b => b is { Writers: [_], Standbys: [_], Problems: [] } && b.NewestRestorePoint > killedAt);
    }

    [Fact]
    public async Task A_backup_of_all_tenants_ages_on_every_node()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (node, other) = (cluster.Nodes[0].Node, cluster.Nodes[1].Node);
        var whole = await node.BackupAsync(_home);
        await node.BackupAsync(Stream.Null, new BackupOptions { Tenants = ["default"] });
        await cluster.Clock.AdvanceAsync(TimeSpan.FromHours(3));
        Assert.Equal(whole.Time, (await AwaitBackupsAsync(other, b => b.AgeSeconds >= 3 * 3600)).NewestRestorePoint);
        var id = (await BackupVerification.RunAsync(_home)).RestorePoints[0].Cluster;
        Assert.Equal($"Backups: the newest restore point is 3 h old. The cluster's id is {id}.",
            ClusterSummary.Of(other.Describe(), other.DescribeReadiness()).Backups);
        Assert.Equal(HealthStatus.Healthy, await CheckHealthAsync(other));
        Assert.Equal(["raftkv.backup.newest.age"], FindMetrics(other));
    }

    [Fact]
    public async Task A_node_that_returns_without_the_setting_reports_the_end_of_the_archive()
    {
        var options = SmallNode.Options(_home);
        options.ArchiveDirectory = Directory.CreateDirectory(Path.Combine(_home, "archive")).FullName;
        options.ArchiveInterval = TimeSpan.FromSeconds(1);
        await using (var first = await RaftKvNode.StartAsync(options))
            await AwaitBackupsAsync(first, b => b.AgeSeconds is not null);
        options.ArchiveDirectory = null;
        await using var node = await RaftKvNode.StartAsync(options);
        await AwaitBackupsAsync(node, b => b is { Writers: [], Problems: [_] });
        Assert.Contains(ClusterSummary.Of(node.Describe(), node.DescribeReadiness()).Problems,
            problem => problem.Text.StartsWith("Backups: no node keeps the archive", StringComparison.Ordinal));
        Assert.Equal(HealthStatus.Degraded, await CheckHealthAsync(node));
        Assert.Equal(["raftkv.backup.age", "raftkv.backup.newest.age"], FindMetrics(node));
    }

    [Fact]
    public async Task Writes_go_on_while_an_upload_hangs_and_the_stop_ends_it()
    {
        var hanging = new TaskCompletionSource<CancellationToken>(TaskCreationOptions.RunContinuationsAsynchronously);
        var bucket = new ArchiveBucket
        {
            OnStep = (step, token) =>
                step == "put" && hanging.TrySetResult(token) ? new TaskCompletionSource().Task.WaitAsync(token) : Task.CompletedTask,
        };
        await using (var cluster = await StartAsync(bucket))
        {
            await Wait.UntilAsync(() => hanging.Task.IsCompleted);
            await cluster.Tenant.PutAsync("k", "v");
            Assert.False((await hanging.Task).IsCancellationRequested);
        }

        await Wait.UntilAsync(async () => (await hanging.Task).IsCancellationRequested);
    }

    [Fact]
    public async Task A_cluster_that_was_restored_from_a_prefix_removes_none_of_the_files_that_it_came_from()
    {
        var bucket = new ArchiveBucket();
        await using (var lost = await StartAsync(bucket))
            await Wait.UntilAsync(() => !bucket.Objects.IsEmpty);
        var inherited = bucket.Objects.Keys.ToHashSet();
        await using var cluster = await StartAsync(bucket, restoreFrom: ArchiveBucket.Url);
        var node = cluster.Nodes[0];
        await Wait.UntilAsync(() => bucket.Objects.Count > inherited.Count);
        await node.KillAsync();
        var expiring = bucket.Objects.Keys.Except(inherited).ToList();
        await node.RestartAsync();
        await Wait.UntilAsync(() => bucket.Objects.Keys.Except([.. inherited, .. expiring]).Any(IsFull));
        await cluster.Clock.AdvanceAsync(TimeSpan.FromDays(2));
        // A start searches for expired chains.
        await node.KillAsync();
        await node.RestartAsync();
        await Wait.UntilAsync(() => !expiring.Exists(bucket.Objects.ContainsKey));
        Assert.Empty(inherited.Except(bucket.Objects.Keys));

        static bool IsFull(string key) => key.Contains("-full-", StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_copy_for_tests_in_the_same_archive_is_reported_and_a_restore_tells_it_from_the_original()
    {
        var bucket = new ArchiveBucket();
        await using var production = await StartAsync(bucket);
        var node = production.Nodes[0].Node;
        var original = (await AwaitBackupsAsync(node, b => b.AgeSeconds is not null)).Cluster;
        await using var staging = await StartAsync(bucket, restoreFrom: ArchiveBucket.Url);
        var copy = (await AwaitBackupsAsync(staging.Nodes[0].Node, b => b.Problems is [_])).Cluster;
        Assert.Matches($"{copy} .*node n1=.*restored from {original}", (await AwaitBackupsAsync(node, b => b.Problems is [_])).Problems[0]);
        Assert.Matches($"{original} .until [^)]*ran beside {copy}., {copy} .until [^)]*probably a copy, because {original} went on",
            (await Assert.ThrowsAsync<RestoreException>(() => node.RestoreAsync(ArchiveBucket.Url))).Message);
    }

    [Fact]
    public async Task The_cluster_keeps_a_backup_and_a_restore_that_wait_a_minute_for_their_store()
    {
        var (objects, parts, value) = (new MemoryObjects(), 0, new byte[1 << 20]);
        objects.BeforeRequest = (request, token) =>
            request == "PutPartAsync" && ++parts == 1 ? new TaskCompletionSource().Task.WaitAsync(token) : Task.CompletedTask;
        await using var cluster = await TestCluster.StartAsync(1, o => o.BackupStores.Add(objects.Store));
        // More than two parts and the pages that are read ahead, so that the cut is needed after the wait.
        for (var i = 0; i < 20; i++)
        {
            new Random(i).NextBytes(value);
            await cluster.Tenant.PutAsync(new[] { (byte)i }, value);
        }

        Assert.Equal(20, (await cluster.Nodes[0].Node.BackupAsync("s3://b")).Keys);
        var (requests, end) = (0, default(DateTimeOffset?));
        objects.BeforeRequest = (_, _) => ++requests > 5 && Ambient.Time.GetUtcNow() < (end ??= Ambient.Time.GetUtcNow().AddSeconds(59))
            ? throw MemoryObjects.Refusal(503, "SlowDown") : Task.CompletedTask;
        await cluster.Nodes[0].Node.RestoreAsync("s3://b", new() { Tenants = ["default"], As = "copy" });
        Assert.NotNull(end);
    }

    private static Task<TestCluster> StartAsync(ArchiveBucket bucket, string? restoreFrom = null) => TestCluster.StartAsync(1, o =>
    {
        o.BackupStores.Add(bucket.Store);
        (o.ArchiveDirectory, o.RestoreFrom) = (ArchiveBucket.Url, restoreFrom);
        (o.ArchiveInterval, o.ArchiveKeep) = (TimeSpan.FromSeconds(1), TimeSpan.FromHours(1));
    });

    private static async Task<BackupDescription> AwaitBackupsAsync(RaftKvNode node, Func<BackupDescription, bool> condition)
    {
        BackupDescription? backups = null;
        await Wait.UntilAsync(() => (backups = node.Describe().Backups) is not null && condition(backups));
        return backups!;
    }

    private static async Task<HealthStatus> CheckHealthAsync(RaftKvNode node)
    {
        var services = new ServiceCollection().AddLogging().AddSingleton(node);
        services.AddHealthChecks().AddRaftKvBackups();
        await using var provider = services.BuildServiceProvider();
        return (await provider.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Status;
    }

    /// <summary>Returns the instruments of backups that have a value.</summary>
    private static string[] FindMetrics(RaftKvNode node)
    {
        var names = new List<string>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, self) =>
        {
            if (instrument.Meter == node.Parts.Metrics.Meter && instrument.Name.StartsWith("raftkv.backup.", StringComparison.Ordinal))
                self.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<long>((instrument, _, _, _) => names.Add(instrument.Name));
        listener.Start();
        listener.RecordObservableInstruments();
        return [.. names.Order(StringComparer.Ordinal)];
    }
}
