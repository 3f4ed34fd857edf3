using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The stores of a node's shards share one disk.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class SharedDiskTests : IDisposable
{
    private const long Plenty = 1 << 30, HalfMargin = 4 << 20;

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("raftkv-shared-disk-");
    private readonly InterposedFileSystem _disk = new(new PhysicalFileSystem()) { MaxFreeBytes = Plenty };

    public void Dispose() => _directory.Delete(recursive: true);

    [Fact]
    public async Task A_drop_in_one_store_ends_the_shortage_of_all()
    {
        var options = new RaftKvOptions { DataDirectory = _directory.FullName, Shards = 2, Groups = 2, LogSegmentBytes = 1 << 20 };
        PatientCluster.Configure(options, nodes: 1);
        await using var node = new RaftKvNode(options, files: _disk);
        await node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default);
        await node.FirstReady.WithPatience();
        await node.Tenants.CreateAsync("dropped");
        await node.Tenants.Open("dropped").PutAsync("k", "v");
        var shards = node.Runtime.Shards;
        Assert.Equal(2, shards.Count);
        var needed = Plenty - (await Task.WhenAll(shards.Select(MeasureAsync))).Min();
        foreach (var free in new[] { needed - HalfMargin, needed + HalfMargin })
        {
            _disk.MaxFreeBytes = free;
            await Task.WhenAll(shards.Select(MeasureAsync));
            await Wait.UntilAsync(() => shards.All(shard => shard.Context.Health.IsStoreShort));
        }

        await node.Tenants.DropAsync("dropped");
        await Wait.UntilAsync(() => !shards.Any(shard => shard.Context.Health.IsStoreShort));
        await node.DefaultTenant.PutAsync("k", "v");
    }

    private static Task<long> MeasureAsync(Shard shard)
    {
        var room = new TaskCompletionSource<long>(TaskCreationOptions.RunContinuationsAsynchronously);
        shard.Inbox.Post(() => room.SetResult(shard.Context.Space.MeasureRoom().UntilShort));
        return room.Task;
    }
}
