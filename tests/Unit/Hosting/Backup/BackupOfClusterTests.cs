using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using Xunit;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Backups of whole clusters in memory, and restores of them.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class BackupOfClusterTests
{
    [Fact]
    public async Task A_tenant_that_was_growing_gets_its_other_partitions_after_the_restore()
    {
        var backup = new MemoryBackup();
        var orders = backup.Add("orders", new TenantRecord
        {
            Id = 7, InitialPartitionCount = 1, Partitions = [new TenantPartition(7, 1)], TargetPartitionCount = 4,
        });
        for (var i = 0; i < 100; i++)
            backup.Put(orders, $"key-{i}", "1");
        await using var cluster = await MemoryCluster.StartAsync(1, o => o.Groups = 2);
        var node = cluster.Nodes[0].Node;
        await node.RestoreAsync(new MemoryStream(await backup.WriteAsync()), new RestoreOptions());
        for (var began = Ambient.Time.GetTimestamp(); (await node.Tenants.DescribeAsync("orders")).Groups.Count < 4; await Wait.PauseAsync())
            Assert.True(Ambient.Time.GetElapsedTime(began) < TimeSpan.FromSeconds(60), "the tenant does not get its other partitions");
        Assert.Equal(100, (await node.Tenants.DescribeAsync("orders")).Keys);
    }

    /// <summary>A group sends no heartbeats while it applies an entry, so many small records must not arrive in one.</summary>
    [Fact]
    public async Task A_restore_sends_at_most_2000_records_in_an_entry()
    {
        var backup = new MemoryBackup();
        var orders = backup.Add("orders", new TenantRecord { Id = 7, InitialPartitionCount = 1, Partitions = [new TenantPartition(7, 1)] });
        for (var i = 0; i < 40_000; i++)
            backup.Put(orders, $"{i}", "");
        await using var cluster = await MemoryCluster.StartAsync(1, o => o.Groups = 1);
        var node = cluster.Nodes[0].Node;
        var stream = new MemoryStream(await backup.WriteAsync());
        var before = node.Runtime.Views.Single(v => v.Group == 1).AppliedIndex;
        await node.RestoreAsync(stream, new RestoreOptions());
        Assert.InRange(node.Runtime.Views.Single(v => v.Group == 1).AppliedIndex - before, 20UL, ulong.MaxValue);
        Assert.Equal(40_000, (await node.Tenants.DescribeAsync("orders")).Keys);
    }

    /// <summary>The backup says which keys the cluster had. These come from its indexes, and the reader compares them with the records.</summary>
    [Fact]
    public async Task A_backup_has_the_digests_of_all_partitions()
    {
        await using var cluster = await MemoryCluster.StartAsync(1, o => o.Groups = 2);
        var node = cluster.Nodes[0].Node;
        for (var i = 0; i < 100; i++)
            await cluster.Tenant.PutAsync($"key-{i}", "1", new WriteOptions { ExpiresAfter = i % 2 == 0 ? null : TimeSpan.FromHours(1) });
        await using (await cluster.Tenant.LockAsync("lock"))
        {
            using var stream = new MemoryStream();
            await node.BackupAsync(stream);
            stream.Position = 0;
            using var reader = await BackupReader.OpenAsync(stream, "the backup", null, default);
            while (await reader.ReadAsync(default))
            {
            }

            Assert.Equal(100, Assert.Single(Assert.Single(reader.Tenants).Partitions).KeysDigest?.Keys);
        }
    }
}
