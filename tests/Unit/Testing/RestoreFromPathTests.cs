using System.Security.Cryptography;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>An embedded node restores files, directories and archives.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RestoreFromPathTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-backups-").FullName;

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [Fact]
    public async Task Every_restore_point_of_an_encrypted_archive_can_be_restored_by_another_cluster()
    {
        var key = MasterKey.CreateText();
        await using var lost = await TestCluster.StartAsync(1, o => o.MasterKey = key);
        var archive = new ArchiveKeeper(
            new(_home, TimeSpan.FromMinutes(1), TimeSpan.FromDays(1)), new(new PhysicalFileSystem()), "n1",
            await lost.Nodes[0].Node.Parts.Backups.OpenAsync(default), NullLogger.Instance);
        for (var i = 0; i < 3; i++)
        {
            await lost.Tenant.PutAsync("k", $"{i}");
            await archive.AddMomentAsync(default);
        }

        var points = (await BackupVerification.RunAsync(_home, key)).RestorePoints;
        await using var fresh = await TestCluster.StartAsync();
        var node = fresh.Nodes[0].Node;
        Assert.Matches("no key was given", (await Assert.ThrowsAsync<RestoreException>(() => node.RestoreAsync(_home))).Message);
        await node.BackupAsync(_home);
        Assert.Matches("RestoreOptions.FromCluster", (await Assert.ThrowsAsync<RestoreException>(() => node.RestoreAsync(_home))).Message);
        for (var i = 0; i < 3; i++)
        {
            await node.RestoreAsync(
                _home, new() { At = points[i].Time, FromCluster = points[i].Cluster, MasterKey = key, Tenants = ["default"], As = $"t{i}" });
            Assert.Equal($"{i}", (await node.Tenants.Open($"t{i}").GetAsync("k"))?.Text);
        }

        await using var stream = File.OpenRead(points[0].File);
        await Assert.ThrowsAsync<ArgumentException>(() => node.RestoreAsync(stream, new() { At = points[0].Time }));
        await Assert.ThrowsAsync<ArgumentException>(() => node.RestoreAsync(stream, new() { FromCluster = points[0].Cluster }));
        await node.RestoreAsync(stream, new() { MasterKey = key });
        Assert.Equal("0", (await fresh.Tenant.GetAsync("k"))?.Text);
    }

    [Fact]
    public async Task A_long_file_that_is_refused_or_damaged_at_its_end_leaves_nothing()
    {
        await using var cluster = await TestCluster.StartAsync();
        var node = cluster.Nodes[0].Node;
        var orders = await node.Tenants.CreateAsync("orders");
        for (byte i = 0; i < 16; i++)
            await orders.PutAsync(new[] { i }, RandomNumberGenerator.GetBytes(1 << 19));
        var file = (await node.BackupAsync(_home)).File!;
        await Assert.ThrowsAsync<TenantExistsException>(() => node.RestoreAsync(file));
        File.WriteAllBytes(file, File.ReadAllBytes(file)[..^9]);
        var refusal = await Assert.ThrowsAsync<RestoreException>(() => node.RestoreAsync(file, new() { Tenants = ["orders"], As = "copy" }));
        Assert.Contains(Path.GetFileName(file), refusal.Message, StringComparison.Ordinal);
        await Assert.ThrowsAsync<UnknownTenantException>(() => node.Tenants.DescribeAsync("copy"));
    }
}
