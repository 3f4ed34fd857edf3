using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Whole nodes with the real log and store, on disks that the copy of a move fills.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class FillingMoveTests : IDisposable
{
    private readonly DirectoryInfo _real = Directory.CreateTempSubdirectory("raftkv-");

    public void Dispose() => _real.Delete(recursive: true);

    [Fact]
    public async Task Writes_resume_when_the_cluster_has_taken_back_a_move_that_filled_all_disks()
    {
        List<RaftKvMember> members = [.. Enumerable.Range(1, 3).Select(i => new RaftKvMember($"n{i}", $"n{i}.invalid:7001"))];
        // A node reads the permissions of its directories from the real file system. It writes only to its simulated disk.
        var directory = _real.FullName;
        _real.CreateSubdirectory("wal");
        var disks = members.ConvertAll(_ => new SimulatedFileSystem(directory));
        var nodes = members.Zip(disks, (member, disk) => new RaftKvNode(
            new() { NodeName = member.Name, DataDirectory = directory, Members = members, Groups = 2, Shards = 1, LogSegmentBytes = 1 << 20 },
            files: new BoundFileSystem(disk, new MemoryDisk()))).ToList();
        await Task.WhenAll(nodes.Select(n => n.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default)));
        await Task.WhenAll(nodes.Select(n => n.FirstReady));
        var node = nodes[0];
        await node.Tenants.CreateAsync("shop");
        for (var i = 0; i < 160; i++)
            await node.Tenants.Open("shop").PutAsync($"k{i}", new string('x', 100_000));
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(30), default);

        // The log's headroom and a quarter of the reserve take 6 MiB of this.
        disks.ForEach(disk => disk.Capacity = disk.Used + (11 << 20));
        await node.DefaultTenant.IncrementAsync("visits");
        var record = (await node.Parts.Catalogue.FindTenantAsync("shop", default))!;
        var (number, from) = (record.Partitions[0].Number, record.Partitions[0].Group);
        var move = new PartitionMoveRecord("shop", record.Id, number, 0, from, 3 - from);
        Assert.True(await node.Parts.Tenants.Moves.TryPlaceAsync(move, new CatalogueUpdate(), default));
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(30), default);

        Assert.EndsWith("is short of disk space", Assert.Single(node.Describe().Balancing!.Actions).Text, StringComparison.Ordinal);
        Assert.Equal([from], (await node.Tenants.DescribeAsync("shop")).Groups);
        foreach (var each in nodes)
        {
            await each.DefaultTenant.IncrementAsync("visits");
            Assert.True(each.IsReady);
        }

        await Task.WhenAll(nodes.Select(n => n.DisposeAsync().AsTask()));
    }
}
