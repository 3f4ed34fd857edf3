using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>Backups of a whole cluster, here in memory.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class BackupTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-backups-").FullName;

    [Fact]
    public async Task A_backup_has_all_tenants_or_the_chosen_ones_and_can_be_restored()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var node = cluster.Nodes[1].Node;
        var orders = await node.Tenants.CreateAsync("orders", new TenantSettings { Partitions = 4 });
        for (var i = 0; i < 100; i++)
            await orders.PutAsync($"order:{i}", $"{i}");
        await cluster.Tenant.PutAsync("greeting", "hello");
        var all = await node.BackupAsync(_home);
        Assert.Equal((101L, new FileInfo(all.File!).Length), (all.Keys, all.Length));

        using var stream = new MemoryStream();
        var some = await node.BackupAsync(stream, new BackupOptions { Tenants = ["orders"] });
        Assert.Equal((100L, null), (some.Keys, some.File));
        await Assert.ThrowsAsync<UnknownTenantException>(() => node.BackupAsync(_home, new BackupOptions { Tenants = ["nobody"] }));
        Assert.Single(Directory.GetFiles(_home));
        stream.Position = 0;
        await node.RestoreAsync(stream, new RestoreOptions { Tenants = ["orders"], As = "copy" });
        Assert.Equal("7", (await node.Tenants.Open("copy").GetAsync("order:7"))?.Text);
    }

    [Fact]
    public async Task A_node_with_a_master_key_restores_its_own_backups()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.MasterKey = MasterKey.CreateText());
        await cluster.Tenant.PutAsync("greeting", "hello");
        var node = cluster.Nodes[0].Node;
        using var stream = new MemoryStream();
        await node.BackupAsync(stream);
        stream.Position = 0;
        await node.RestoreAsync(stream, new RestoreOptions { Tenants = ["default"], As = "copy" });
        Assert.Equal("hello", (await node.Tenants.Open("copy").GetAsync("greeting"))?.Text);
        var actions = (await node.Audit.ListAsync(null, null, 10, default)).Entries.Select(e => $"{e.Who} {e.Action} {e.Detail}");
        Assert.Equal(["local createBackup all tenants", "local restore default"], actions.Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Tokens_with_a_role_return_with_their_tenant()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var tenants = cluster.Nodes[0].Node.Tenants;
        await tenants.CreateAsync("orders");
        var reader = await tenants.Parts.Tokens.CreateTokenAsync("report", TokenRole.ReadOnly, "orders", TimeSpan.FromDays(1), default);
        var main = await tenants.Parts.Tokens.CreateTokenAsync("main", TokenRole.ReadWrite, "default", null, default);
        await tenants.Parts.Tokens.CreateTokenAsync("grafana", TokenRole.Metrics, null, null, default);
        using var stream = new MemoryStream();
        await cluster.Nodes[0].Node.BackupAsync(stream);

        await using var other = await TestCluster.StartAsync(1);
        var node = other.Nodes[0].Node;
        stream.Position = 0;
        Assert.Equal(
            [
                "Tenant default has these access tokens of the backup, also any removed since: main.",
                "Tenant orders has these access tokens of the backup, also any removed since: report.",
            ],
            (await node.RestoreAsync(stream)).Notices);
        var grant = await node.Tenants.Parts.Tokens.FindTokenAsync(reader, "orders", isLocal: false, default);
        var known = await node.Tenants.Parts.Tokens.ListTokensAsync(default);
        Assert.Equal(("report", TokenRole.ReadOnly, "orders"), (grant!.Name, grant.Role, grant.Tenant));
        Assert.NotNull(await node.Tenants.Parts.Tokens.FindTokenAsync(main, "default", isLocal: false, default));
        Assert.Equal(["main", "report"], known.Select(t => t.Name));
        Assert.All(known, t => Assert.Equal(t.Name == "report", t.ExpiresAt is not null));

        // Their names are unique in the cluster, so a copy beside the original has none of them.
        stream.Position = 0;
        var report = await node.RestoreAsync(stream, new RestoreOptions { Tenants = ["orders"], As = "copy", CopyTokens = true });
        Assert.Equal("Tokens whose names or texts are in use were left out: report.", Assert.Single(report.Notices));
        Assert.Equal("orders", (await node.Tenants.Parts.Tokens.FindTokenAsync(reader, "copy", isLocal: false, default))?.Tenant);
        await node.Tenants.DropAsync("orders");
        Assert.Null(await node.Tenants.Parts.Tokens.FindTokenAsync(reader, "orders", isLocal: false, default));
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public async Task A_tenant_under_another_name_gets_removed_tokens_only_on_request_and_names_each(bool copiesTokens, bool replaces)
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var (node, tokens) = (cluster.Nodes[0].Node, cluster.Nodes[0].Node.Tenants.Parts.Tokens);
        await node.Tenants.CreateAsync("orders");
        List<string> texts = [await node.Tenants.CreateTokenAsync("orders")];
        for (var i = 0; i < 11; i++)
            texts.Add(await tokens.CreateTokenAsync($"stolen-{i}", TokenRole.ReadWrite, "orders", null, default));
        using var stream = new MemoryStream();
        await node.BackupAsync(stream);
        await node.Tenants.RevokeTokensAsync("orders");
        if (replaces)
            await node.Tenants.CreateAsync("copy");

        stream.Position = 0;
        var report = await node.RestoreAsync(stream, new() { Tenants = ["orders"], As = "copy", CopyTokens = copiesTokens, Replace = replaces });
        foreach (var text in texts)
            Assert.Equal(copiesTokens, await tokens.FindTokenAsync(text, "copy", isLocal: false, default) is not null);
        var names = string.Join(", ", (await tokens.ListTokensAsync(default)).Select(token => token.Name));
        Assert.StartsWith(
            copiesTokens ? $"Tenant copy has these access tokens of the backup, also any removed since: {names}." : "Tenant copy got no access",
            Assert.Single(report.Notices),
            StringComparison.Ordinal);
    }

    /// <summary>A restore and the retention of the archive must tell them apart.</summary>
    [Fact]
    public async Task A_cluster_with_the_members_of_a_lost_one_is_another_one_for_backups()
    {
        for (var founding = 0; founding < 2; founding++)
        {
            await using var cluster = await TestCluster.StartAsync(1);
            await cluster.Nodes[0].Node.BackupAsync(_home);
            await cluster.Nodes[0].KillAsync();
            await cluster.Nodes[0].RestartAsync();
            await cluster.Nodes[0].Node.BackupAsync(_home);
        }

        var directory = await BackupDirectory.OpenAsync(new PhysicalFileSystem(), _home, CancellationToken.None);
        Assert.Equal([2, 2], directory.Moments.CountBy(m => m.Header.Cluster).Select(c => c.Value));
    }

    /// <summary>Each moment is compared with a full backup that was made right after it.</summary>
    [Fact]
    public async Task An_archive_has_each_moment_whatever_changes_between_them()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var node = cluster.Nodes[0].Node;
        var orders = await node.Tenants.CreateAsync("orders", new TenantSettings { Partitions = 4 });
        var keeper = new ArchiveKeeper(
            new(_home, TimeSpan.FromMinutes(1), TimeSpan.FromDays(7)), new(new PhysicalFileSystem()), "n1",
            await node.Parts.Backups.OpenAsync(default), NullLogger.Instance);
        Func<Task>[] changes =
        [
            async () =>
            {
                for (var i = 0; i < 200; i++)
                    await orders.PutAsync($"order:{i}", $"{i}");
            },
            async () =>
            {
                await orders.PutAsync("order:3", "changed");
                await orders.DeleteAsync("order:4");
                await orders.PutAsync("order:5", "short", new WriteOptions { ExpiresAfter = TimeSpan.FromMinutes(1) });
            },
            () => cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(2)),
            async () =>
            {
                await node.Tenants.DropAsync("orders");
                orders = await node.Tenants.CreateAsync("orders", new TenantSettings { Partitions = 2 });
                await orders.PutAsync("order:1", "another tenant");
            },
        ];
        var expected = new List<string>();
        foreach (var change in changes)
        {
            await change();
            await keeper.AddMomentAsync(CancellationToken.None);
            Assert.Null(keeper.State.Problem);
            using var full = new MemoryStream();
            await node.BackupAsync(full);
            full.Position = 0;
            expected.Add(await DescribeAsync(full));
        }

        var directory = await BackupDirectory.OpenAsync(new PhysicalFileSystem(), _home, CancellationToken.None);
        Assert.Equal([true, false, false, false], directory.Moments.Select(m => m.Header.Previous is null));
        foreach (var (moment, full) in directory.Moments.Zip(expected))
        {
            using var chain = await directory.OpenAsync(moment, null, CancellationToken.None);
            using var merged = new MemoryStream();
            await chain.CopyToAsync(merged, [], null, CancellationToken.None);
            merged.Position = 0;
            Assert.Equal(full, await DescribeAsync(merged));
        }
    }

    public void Dispose() => Directory.Delete(_home, recursive: true);

    private static async Task<string> DescribeAsync(Stream backup)
    {
        using var reader = await BackupReader.OpenAsync(backup, "the backup", null, CancellationToken.None);
        while (await reader.ReadAsync(CancellationToken.None))
        {
        }

        // Keys with a time to live have another one in the second backup.
        return string.Join(' ', reader.Summary!.Tenants.Select(t => $"{t.Name} {t.Records} {t.Bytes}"));
    }
}
