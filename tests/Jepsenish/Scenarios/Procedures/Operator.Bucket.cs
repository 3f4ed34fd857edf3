using RaftKv.Engine.Io;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Settings;
using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

/// <summary>The rows in which all instances have an archive in one bucket.</summary>
internal sealed partial class Operator
{
    private ObjectServer Store => cluster.Store!;

    /// <summary>backup.md: the writer of the archive dies with its disk. Backups go on before a new machine takes its place.</summary>
    public async Task LoseArchiveWriterAsync()
    {
        var before = await AwaitBackupsAsync("one of three writes", b => b is { AgeSeconds: not null, Writers: [_], Standbys: [_, _] });
        var writer = cluster.All.Single(instance => instance.Name == before.Writers[0]);
        await writer.KillAsync();
        cluster.Discard(writer);
        await AwaitUploadAsync();
        Assert.NotEqual(writer.Name, (await ReadNewestAsync()).Archive);
        await AwaitBackupHealthAsync("Healthy");
        await cluster.AddAsync(writer.Name);
        await AwaitBackupsAsync("one of three writes again", b => b is { Writers: [_], Standbys: [_, _] });
    }

    /// <summary>backup.md: each instance warns while the store is away, and customers go on ordering.</summary>
    public async Task LoseStoreForAWhileAsync()
    {
        await AwaitBackupHealthAsync("Healthy");
        await Store.StopAsync();
        await AwaitBackupHealthAsync("Degraded");
        await customers.AwaitOrdersAsync();
        await checks.AllAreHealthyAsync();
        var problems = (await AwaitBackupsAsync("the status has the cause", b => b.Problems.Count > 0)).Problems;
        await Store.ResumeAsync();
        await AwaitUploadAsync();
        await AwaitBackupHealthAsync("Healthy");
        await ReadNewestAsync();
        Assert.DoesNotMatch($"{ObjectServer.User}|{ObjectServer.Secret}",
            string.Join('\n', problems.Concat(cluster.All.SelectMany(instance => instance.Process.Errors))));
    }

    /// <summary>backup.md: new machines with another secret have only the bucket and the master key. They archive to the same prefix.</summary>
    public async Task RecoverFromBucketAsync()
    {
        // The store stops before the machines, so that the ledger must lack the orders in between.
        await GoBackAsync(EndArchiveAsync, restore: () => Task.CompletedTask, beforeRestore: LoseClusterAsync);
        await Store.ResumeAsync();
        var last = await ReadNewestAsync();
        Assert.NotNull(last.Encryption);
        cluster.Secret = ShopCluster.CreateKey();
        cluster.Settings = [$"--RaftKv:RestoreFrom={cluster.Archive}"];
        await cluster.AddAsync("n1", "n2", "n3");
        await cluster.UntilAsync("an instance logs the restore of the last restore point",
            () => cluster.All.Any(instance => FindInLog(instance, $"{cluster.Archive} as of {TimeText.Of(last.Time)}").Length > 0));
        await AwaitBackupHealthAsync("Healthy");

        async Task EndArchiveAsync()
        {
            await AwaitUploadAsync();
            await Store.StopAsync();
        }
    }

    /// <summary>Waits until the status shows a restore point from after this call. The next one can have begun earlier.</summary>
    private async Task AwaitUploadAsync()
    {
        var now = cluster.Now;
        var next = await AwaitBackupsAsync("there is a new restore point", b => b.NewestRestorePoint > now);
        await AwaitBackupsAsync("there is a further restore point", b => b.NewestRestorePoint > next.NewestRestorePoint);
    }

    private async Task<BackupDescription> AwaitBackupsAsync(string what, Func<BackupDescription, bool> condition) => (await cluster.AwaitAsync(
        what, () => cluster.DescribeAsync<ClusterDescription>("cluster"), status => status.Backups is { } backups && condition(backups))).Backups!;

    private Task AwaitBackupHealthAsync(string health) => Task.WhenAll(cluster.All.Select(instance => cluster.UntilAsync(
        $"the backups are {health} at {instance.Name}", async () => await instance.ReadTextAsync(HttpMethod.Get, "health/backups") == health)));

    /// <summary>Checks that no chain in the bucket lacks a file, and returns the header of the newest backup.</summary>
    private async Task<BackupHeader> ReadNewestAsync()
    {
        var place = new BackupPlaces(new PhysicalFileSystem(), Store.Store).ForReading(cluster.Archive);
        var moments = (await BackupDirectory.OpenAsync(place, CancellationToken.None)).Moments;
        Assert.All(moments, moment => Assert.Null(moment.Problem));
        return moments[^1].Header;
    }
}
