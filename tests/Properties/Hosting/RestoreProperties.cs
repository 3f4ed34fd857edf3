using System.Globalization;
using System.Text;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Properties.Hosting;

/// <summary>Restores tenants of any shape into clusters of any shape, under the same or another name.</summary>
public sealed class RestoreProperties
{
    private static readonly string[] Names = ["default", "orders", "users"];

    [SeededProperty(60)]
    public void A_restored_tenant_has_the_keys_values_and_expiries_of_the_backup(Seed seed) =>
        RunAsync(new SeededRandom(seed)).GetAwaiter().GetResult();

    private static async Task RunAsync(SeededRandom random)
    {
        var backup = new MemoryBackup();
        var expected = Names.ToDictionary(name => name, _ => new Dictionary<string, (string Value, long Life)>());
        var hashes = new Dictionary<string, Dictionary<string, string[]>>();
        var partition = 1U;
        foreach (var name in Names)
        {
            var record = name == "default" ? null : RandomRecord(random, ref partition);
            var tenant = backup.Add(name, record, (ulong)random.Below(1_000_000));
            for (var i = random.Below(200); i > 0; i--)
            {
                // Empty keys and values, and keys with tags, are legal.
                var key = random.Below(20) == 0 ? "" : $"{(random.Below(3) == 0 ? $"{{{random.Below(3)}}}" : "")}{random.Below(500)}";
                var (value, life) = (new string('v', random.Below(100)), random.Below(2) * random.Between(600_000, 9_000_000));
                backup.Put(tenant, key, value, life);
                expected[name][key] = (value, life);
            }

            hashes[name] = AddHashes(backup, tenant, random);
        }

        var groupCount = random.Between(1, 5);
        using var groups = new SeparateGroups(groupCount);
        for (var group = 0U; group <= groupCount; group++)
        {
            groups[group].FeatureLevel = FeatureLevel.Current;
            groups.Lengthen(group, random.Below(500));
        }

        var ring = new HashRing([.. Enumerable.Range(1, groupCount).Select(g => new WeightedGroup((uint)g))], virtualNodes: 16);
        var tenants = new TenantDirectory(groups, () => ring, new CommandLimits(), TimeSpan.FromSeconds(5));
        var restore = new ClusterRestore(groups, tenants.Parts, TimeSpan.FromSeconds(5));
        var bytes = await backup.WriteAsync(random.Between(1, 50));
        var source = Names[random.Below(Names.Length)];
        var target = random.Below(3) switch { 0 => null, 1 => "default", _ => "other" };
        var report = await restore.RunAsync(
            new MemoryStream(bytes), target is null ? new RestoreOptions() : new RestoreOptions { Tenants = [source], As = target }, default);
        foreach (var (from, to) in target is null ? Names.Select(n => (n, n)) : [(source, target)])
        {
            await CheckAsync(tenants.Open(to), expected[from]);
            Assert.Null(await RestoredHashes.CompareAsync(groups, tenants, to, hashes[from], hashes[from].Values.Sum(fields => fields.Length)));
            Assert.Equal(expected[from].Count + hashes[from].Count, report.Tenants.Single(t => t.Name == to).Keys);
        }

        Assert.Empty(await tenants.Parts.Catalogue.ListRestoresAsync(ReadConsistency.Linearizable, default));
    }

    /// <summary>Adds large hashes, garbage, and outdated copies as a division leaves them. All tenants use the same ids.</summary>
    private static Dictionary<string, string[]> AddHashes(MemoryBackup backup, BackupTenant tenant, SeededRandom random)
    {
        var hashes = new Dictionary<string, string[]>();
        for (var id = random.Below(8UL); id > 0; id--)
        {
            string[] fields = [.. Enumerable.Range(0, random.Between(1, 20)).Select(i => $"f{i:d2}={random.Below(1_000)}")];
            var own = random.Below(4) == 0 ? uint.MaxValue
                : backup.PutLargeHash(tenant, $"hash {id}", id, hashes[$"hash {id}"] = fields, random.Below(2) * 9_000_000);
            foreach (var other in tenant.Partitions.Where(p => p.Number != own && random.Below(2) == 0))
                backup.PutElements(other.Number, id, "f00=outdated", "removed=1");
        }

        return hashes;
    }

    private static async Task CheckAsync(Tenant tenant, Dictionary<string, (string Value, long Life)> expected)
    {
        var found = 0;
        await foreach (var entry in tenant.ScanAsync(""))
        {
            found++;
            var (value, life) = expected[Encoding.UTF8.GetString(entry.Key.Span)];
            Assert.Equal(value, entry.Entry.Text);
            Assert.Equal(life == 0, entry.Entry.ExpiresAt is null);
            if (entry.Entry.ExpiresAt is { } expiresAt)
                Assert.InRange((expiresAt - DateTimeOffset.UtcNow).TotalMilliseconds, life - 300_000, life + 1_000);
        }

        Assert.Equal(expected.Count, found);
    }

    /// <summary>Returns a tenant with some partitions, of which one may be divided.</summary>
    private static TenantRecord RandomRecord(SeededRandom random, ref uint partition)
    {
        var roots = random.Between(1, 4);
        var partitions = new List<TenantPartition>();
        for (var root = 0; root < roots; root++)
        {
            var divisions = root == 0 ? random.Below(3) : 0;
            for (var part = 0; part < 1 << divisions; part++)
                partitions.Add(new TenantPartition(partition++, 9, divisions));
        }

        return new TenantRecord
        {
            Id = partitions[0].Number, InitialPartitionCount = roots, Partitions = partitions, MaxKeys = random.Below(2) * 10_000,
        };
    }
}
