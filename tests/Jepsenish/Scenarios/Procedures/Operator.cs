using System.Net;
using System.Text;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

/// <summary>
/// The rows of <see cref="ProcedureTests"/>: the steps of the pages in <c>docs/guide</c>. They use only what the operator of an embedded
/// cluster has: the endpoints of the service, its settings, files and logs, and signals.
/// </summary>
internal sealed partial class Operator(ShopCluster cluster, Customers customers, ShopChecks checks)
{
    /// <summary>The customers need 4 s for so many orders. A message of the shop that fails for 3 s has used all its attempts.</summary>
    private const int LongOutage = 160;

    private byte[]? _backup;

    private string TenantPath => $"tenants/{cluster.Tenant}";

    /// <summary>backup.md: a restore replaces the tenant.</summary>
    public Task RollBackAsync(Func<Task>? meanwhile = null) =>
        GoBackAsync(BackUpAsync, () => RestoreAsync($"tenant={cluster.Tenant}&replace=true"), meanwhile);

    /// <summary>The rollback of version 0.3: check a copy, drop the tenant, and restore it.</summary>
    public Task DropAndRestoreAsync() => GoBackAsync(BackUpAsync, () => RestoreAsync($"tenant={cluster.Tenant}"), beforeRestore: async () =>
    {
        await RestoreAsync($"tenant={cluster.Tenant}&as=copy");
        Assert.NotEqual(0, (await cluster.DescribeAsync<TenantDescription>("tenants/copy")).Keys);
        await cluster.OperateAsync(HttpMethod.Delete, "tenants/copy");
        await cluster.OperateAsync(HttpMethod.Delete, TenantPath);
        await customers.AwaitAnswersAsync(HttpStatusCode.ServiceUnavailable, LongOutage);
    });

    /// <summary>backup.md: new instances start from the archive, which also has later restore points. The settings stay for later starts.</summary>
    public async Task RecoverToMomentAsync()
    {
        // No order is accepted between the loss and the end of the restore, so the new cluster must keep each one that it accepts.
        await GoBackAsync(ChooseMomentAsync, restore: () => Task.CompletedTask, beforeRestore: async () =>
        {
            await AwaitRestorePointAsync();
            await LoseClusterAsync();
        });
        await cluster.AddAsync("n1", "n2", "n3");

        async Task ChooseMomentAsync()
        {
            await AwaitRestorePointAsync();
            cluster.Settings = [$"--RaftKv:RestoreFrom={cluster.Archive}", $"--RaftKv:RestoreAt={cluster.Now:O}"];
        }
    }

    /// <summary>backup.md: new instances have served customers without any data, and then get the backup.</summary>
    public async Task RecoverIntoRunningServiceAsync()
    {
        await GoBackAsync(BackUpAsync, () => RestoreAsync("replace=true"), beforeRestore: async () =>
        {
            await LoseClusterAsync();
            cluster.Settings = [];
            await cluster.AddAsync("n1", "n2", "n3");
            await checks.IssueCardsAsync();
            await customers.AwaitOrdersAsync();
        });
        // Only a new process shows whether the key of these cards is still stored.
        await cluster.RestartAsync(cluster.All[^1]);
    }

    /// <summary>nodes-and-groups.md: a new machine takes the name of a node. It is ready when it has the votes of the old one.</summary>
    public async Task ReplaceNodeAsync()
    {
        var old = cluster.All[1];
        var votes = await CountVotesAsync(old);
        await cluster.StopAsync(old);
        cluster.Discard(old);
        await customers.AwaitOrdersAsync();
        await cluster.AddAsync(old.Name);
        Assert.Equal(votes, await CountVotesAsync(old));
    }

    /// <summary>cluster.md: an instance crashes and returns with an empty disk. As soon as it is ready, the next one may stop.</summary>
    public async Task LoseVolumeAsync()
    {
        var (victim, next) = (cluster.All[0], cluster.All[1]);
        await victim.KillAsync();
        Directory.Delete(victim.DataDirectory, recursive: true);
        await cluster.StartAsync(victim);
        await cluster.StopAsync(next);
        await customers.AwaitOrdersAsync();
        await cluster.StartAsync(next);
    }

    /// <summary>nodes-and-groups.md: two instances join, and get their share of the groups.</summary>
    public async Task ScaleOutAsync()
    {
        await cluster.AddAsync("n4", "n5");
        foreach (var added in cluster.All[^2..])
            await AwaitReplicasAsync(added, votes: 2);
    }

    /// <summary>deploy.md: two of five instances are removed, and then stopped together. They are a majority of the first members.</summary>
    public async Task ScaleInAsync()
    {
        if (cluster.All.Length == 3)
            await ScaleOutAsync();
        var leaving = cluster.All[1..3];
        foreach (var instance in leaving)
            await cluster.OperateAsync(HttpMethod.Delete, $"nodes/{instance.Name}");
        await customers.AwaitOrdersAsync();
        await Task.WhenAll(leaving.Select(cluster.StopAsync));
        Array.ForEach(leaving, cluster.Discard);
        Assert.Equal(cluster.All.Select(i => i.Name), (await cluster.DescribeAsync<MemberDescription[]>("nodes")).Select(m => m.Name).Order());
    }

    /// <summary>tenants.md: the tenant gets more partitions.</summary>
    public async Task SplitAsync()
    {
        var partitions = (await DescribeTenantAsync()).Groups.Count + 2;
        await ChangeTenantAsync("partitions", partitions);
        await cluster.AwaitAsync($"there are {partitions} partitions", DescribeTenantAsync, tenant => tenant.Groups.Count == partitions);
    }

    /// <summary>nodes-and-groups.md: a partition moves to another group.</summary>
    public async Task MovePartitionAsync()
    {
        var target = (await DescribeTenantAsync()).Groups[0] == 2 ? 3u : 2u;
        await cluster.OperateAsync(HttpMethod.Post, $"{TenantPath}/partitions/0/move?group={target}");
        await cluster.UntilAsync("the move has ended", async () => await cluster.DescribeAsync<object[]>("moves") is []);
        Assert.Equal(target, (await DescribeTenantAsync()).Groups[0]);
    }

    /// <summary>tenants.md: a quota refuses customers and cashiers until the operator lifts it. A run of the schedule falls into this time.</summary>
    public async Task ExhaustQuotaAsync(string quota, int limit)
    {
        await Task.WhenAll(Enumerable.Range(0, 60).Select(_ => customers.OrderAsync(cluster.All[0])));
        await ChangeTenantAsync(quota, limit);
        await customers.AwaitAnswersAsync(HttpStatusCode.TooManyRequests, 1);
        cluster.SkipToNextMinute();
        await customers.AwaitAnswersAsync(HttpStatusCode.TooManyRequests, LongOutage);
        await ChangeTenantAsync(quota, 0);
    }

    /// <summary>security.md: the three steps of a rotation, and the restarts after a theft.</summary>
    public async Task ChangeSecretAsync()
    {
        var (old, fresh) = (cluster.Secret, cluster.Secret = ShopCluster.CreateKey());
        foreach (var lines in new string[][] { [old, fresh], [fresh, old], [fresh] })
        {
            await Task.WhenAll(cluster.All.Select(instance =>
            {
                var before = FindInLog(instance, "uses the new content of").Length;
                ShopCluster.WriteSecrets(instance, lines);
                return cluster.UntilAsync($"{instance.Name} uses the file", () => FindInLog(instance, "uses the new content of").Length > before);
            }));
        }

        foreach (var instance in cluster.All)
            await cluster.RestartAsync(instance);
    }

    /// <summary>security.md: each node restarts with both keys. A further restart shows that the old key is not needed.</summary>
    public async Task ChangeMasterKeyAsync()
    {
        var (old, fresh) = (cluster.MasterKey, cluster.MasterKey = ShopCluster.CreateKey());
        foreach (var instance in cluster.All)
        {
            var oldId = await ReadMasterKeyIdAsync(instance);
            ShopCluster.WriteMasterKeys(instance, fresh, old);
            await cluster.RestartAsync(instance);
            Assert.NotEqual(oldId, await ReadMasterKeyIdAsync(instance));
            ShopCluster.WriteMasterKeys(instance, fresh);
        }

        await cluster.RestartAsync(cluster.All[^1]);
    }

    /// <summary>Returns the rest of each line with a text in the log of the present process.</summary>
    private static string[] FindInLog(ShopInstance instance, string text) => [.. instance.Process.Errors.SelectMany(l => l.Split(text).Skip(1))];

    private async Task<string> ReadMasterKeyIdAsync(ShopInstance instance) => (await cluster.AwaitAsync(
        $"{instance.Name} logs its master key", () => Task.FromResult(FindInLog(instance, "master key with the id")), ids => ids is [_]))[0];

    /// <summary>Takes a restore point, changes the data of each service, and restores. The checks then expect the restore point.</summary>
    private async Task GoBackAsync(Func<Task> takeRestorePoint, Func<Task> restore, Func<Task>? beforeRestore = null)
    {
        var (expected, point) = (checks.Expected, await Period.OfAsync(takeRestorePoint));
        await checks.ChangeAllAsync();
        await customers.AwaitOrdersAsync();
        if (beforeRestore is not null)
            await beforeRestore();
        customers.ExpectRollback(point, await Period.OfAsync(restore));
        checks.Expected = expected;
    }

    private async Task BackUpAsync() => _backup = await cluster.OperateAsync(HttpMethod.Post, "backup");

    private async Task RestoreAsync(string query) => await cluster.OperateAsync(HttpMethod.Post, $"restores?{query}", _backup);

    private async Task ChangeTenantAsync(string setting, int value) =>
        await cluster.OperateAsync(HttpMethod.Patch, TenantPath, Encoding.UTF8.GetBytes($$"""{"{{setting}}":{{value}}}"""));

    /// <summary>Waits until the archive has a restore point from after this call. The next file can still have an earlier one.</summary>
    private Task AwaitRestorePointAsync()
    {
        var before = Directory.GetFiles(cluster.Archive, "*.raftkv");
        return cluster.UntilAsync("the archive has two more files", () => Directory.GetFiles(cluster.Archive, "*.raftkv").Except(before).Count() > 1);
    }

    private async Task LoseClusterAsync()
    {
        await Task.WhenAll(cluster.All.Select(instance => instance.KillAsync()));
        Array.ForEach(cluster.All, cluster.Discard);
    }

    private Task<TenantDescription> DescribeTenantAsync() => cluster.DescribeAsync<TenantDescription>(TenantPath);

    private async Task<int> CountVotesAsync(ShopInstance instance) =>
        (await cluster.DescribeAsync<MemberDescription[]>("nodes")).Single(member => member.Name == instance.Name).Votes;

    private Task AwaitReplicasAsync(ShopInstance instance, int votes) => cluster.UntilAsync(
        $"{instance.Name} votes in {votes} groups, and no replica is on its way",
        async () => await CountVotesAsync(instance) >= votes && !(await cluster.DescribeAsync<GroupSummary[]>("groups")).Any(g => g.IsMoving));
}
