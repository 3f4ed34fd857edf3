using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Three nodes with one group each. Ballast leaves them room for a few tenants.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RestorePlacementTests
{
    private const int Keys = 1000, KeyBytes = 1000, TenantBytes = Keys * KeyBytes * 11 / 10;

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    public async Task A_tenant_goes_to_the_only_node_with_room_and_stays_there(int roomy)
    {
        await using var cluster = await StartAsync();
        var backup = await BackUpAndDropAsync(cluster[0]);
        for (var i = 0; i < 3; i++)
            Leave(cluster[i], i == roomy ? 2 * TenantBytes : TenantBytes / 2);
        await cluster[0].RestoreAsync(new MemoryStream(backup), new() { Tenants = ["large"] });
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(10), default);
        var group = Assert.Single((await cluster[0].Tenants.DescribeAsync("large")).Groups);
        Assert.Equal([cluster[roomy].Name], (await cluster[0].Groups.ListAsync()).Single(g => g.Id == group).Voters);
    }

    [Fact]
    public async Task A_restore_that_fits_nowhere_is_refused_before_it_loads_and_names_the_shortfall()
    {
        await using var cluster = await StartAsync();
        var backup = await BackUpAndDropAsync(cluster[0]);
        for (var i = 0; i < 3; i++)
            Leave(cluster[i], TenantBytes / 2);
        var loaded = 0L;
        var options = new RestoreOptions { Tenants = ["large"], Progress = new Reports(progress => loaded += progress.Keys) };
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => cluster[1].RestoreAsync(new MemoryStream(backup), options));
        Assert.Matches(@"node n\d needs about 1\.\d MiB of memory for indexes and has 0\.5 MiB left, so it lacks 0\.\d MiB", refusal.Message);
        Assert.Equal(0, loaded);
    }

    [Fact]
    public async Task A_backup_without_the_size_of_its_indexes_is_never_refused_by_a_guess()
    {
        await using var cluster = await StartAsync(options => (options.FoundingLevel, options.ManualUpgrade) = (6, true));
        var tenant = await cluster[0].Tenants.CreateAsync("values");
        for (var i = 0; i < Keys; i++)
            await tenant.PutAsync($"{i}", new string('v', KeyBytes));
        using var backup = new MemoryStream();
        await cluster[0].BackupAsync(backup);
        for (var i = 0; i < 3; i++)
            Leave(cluster[i], TenantBytes / 4);
        backup.Position = 0;
        Assert.Equal(Keys, (await cluster[0].RestoreAsync(backup, new() { Tenants = ["values"], As = "copy" })).Tenants[0].Keys);
    }

    [Fact]
    public async Task A_whole_backup_without_the_size_of_its_indexes_returns_to_its_former_groups_if_room_is_short()
    {
        using var backup = new MemoryStream();
        await using (var old = await StartAsync(options => (options.FoundingLevel, options.ManualUpgrade) = (6, true)))
        {
            foreach (var name in new[] { "a", "b" })
            {
                var tenant = await old[0].Tenants.CreateAsync(name);
                await old[0].Tenants.MoveAsync(name, 0, 3);
                await Task.WhenAll(Enumerable.Range(0, Keys).Select(async i => await tenant.PutAsync($"{i}", new string('v', KeyBytes))));
            }

            await old[0].BackupAsync(backup);
        }

        await using var cluster = await StartAsync();
        for (var i = 0; i < 3; i++)
            Leave(cluster[i], TenantBytes);
        backup.Position = 0;
        await cluster[0].RestoreAsync(backup);
        Assert.Equal([3u, 3u], await cluster[0].Tenants.ListAsync().Where(t => t.Keys > 0).Select(t => t.Groups[0]).ToListAsync());
    }

    [Fact]
    public async Task A_split_tenant_gets_the_partitions_that_it_had()
    {
        await using var cluster = await StartAsync();
        var (node, keys) = (cluster[0], Enumerable.Range(0, 50).Select(i => $"k{i}").ToList());
        var tenant = await node.Tenants.CreateAsync("split", new() { Partitions = 3 });
        foreach (var key in keys)
            await tenant.PutAsync(key, key);
        await node.Tenants.AlterAsync("split", settings => settings with { Partitions = 6 });
        await Wait.UntilAsync(async () => (await node.Tenants.DescribeAsync("split")).Groups.Count == 6);
        using var backup = new MemoryStream();
        await node.BackupAsync(backup);
        backup.Position = 0;
        await node.RestoreAsync(backup, new() { Tenants = ["split"], As = "copy" });
        Assert.Equal((await ReadPartitionsAsync(node, "split")).Select(p => p.Keys), (await ReadPartitionsAsync(node, "copy")).Select(p => p.Keys));
        await node.Tenants.AlterAsync("copy", settings => settings with { Partitions = 12 });
        await Wait.UntilAsync(async () => (await node.Tenants.DescribeAsync("copy")).Groups.Count == 12);
        foreach (var key in keys)
            Assert.Equal(key, (await node.Tenants.Open("copy").GetAsync(key))?.Text);
    }

    [Fact]
    public async Task The_elements_of_a_tenant_with_many_locks_count_in_full()
    {
        await using var cluster = await StartAsync();
        var (tenant, random) = (await cluster[0].Tenants.CreateAsync("large"), new Random(1));
        for (var i = 0; i < Keys; i++)
            await tenant.Set("members").AddAsync(random.GetHexString(KeyBytes));
        for (var i = 0; i < 20; i++)
            await tenant.AcquireLockAsync($"lock{i}", "me", TimeSpan.FromHours(1));
        Assert.InRange((await ReadPartitionsAsync(cluster[0], "large"))[0].ElementIndexBytes, Keys * KeyBytes, 2 * Keys * KeyBytes);
    }

    private static async Task<IReadOnlyList<BackupPartition>> ReadPartitionsAsync(RaftKvNode node, string tenant)
    {
        using var backup = new MemoryStream();
        await node.BackupAsync(backup);
        backup.Position = 0;
        using var reader = await BackupReader.OpenAsync(backup, "the backup", null, default);
        return reader.Tenants.Single(t => t.Name == tenant).Partitions;
    }

    private static async Task<TestCluster> StartAsync(Action<RaftKvOptions>? configure = null)
    {
        var cluster = new TestCluster(3, options =>
        {
            (options.Groups, options.ReplicationFactor) = (3, 1);
            configure?.Invoke(options);
        });
        await cluster.StartAllAsync();
        await Wait.UntilAsync(async () => (await cluster[0].Groups.ListAsync()).All(group => group is { IsMoving: false, Voters.Count: 1 }));
        return cluster;
    }

    private static async Task<byte[]> BackUpAndDropAsync(RaftKvNode node)
    {
        var (tenant, random) = (await node.Tenants.CreateAsync("large"), new Random(1));
        for (var i = 0; i < Keys; i++)
            await tenant.PutAsync(random.GetHexString(KeyBytes), "");
        using var backup = new MemoryStream();
        await node.BackupAsync(backup);
        await node.Tenants.DropAsync("large");
        return backup.ToArray();
    }

    private static void Leave(RaftKvNode node, long room) =>
        node.Runtime.Memory.Track("ballast", MemoryPart.Indexes, () => node.Runtime.Memory.FullAt - room);

    private sealed class Reports(Action<RestoreProgress> report) : IProgress<RestoreProgress>
    {
        public void Report(RestoreProgress value) => report(value);
    }
}
