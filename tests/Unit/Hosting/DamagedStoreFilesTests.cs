using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Groups;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The files of a damaged store may have the only durable copy of a state.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class DamagedStoreFilesTests
{
    private readonly MemoryDisk _disk = new();

    [Fact]
    public async Task They_stay_while_a_full_disk_refuses_the_checkpoint_with_the_new_states()
    {
        var store = new ShardFixture.FaultyStore { RefusedCheckpoints = int.MaxValue };
        var open = Start(store);
        await using var runtime = open.Runtime;
        var (directory, shard) = (open.Directory.StorePath(0), runtime.Shards[0]);
        _disk.CreateDirectory(directory);
        _disk.Open(Path.Combine(directory, "damaged-log.0"), OpenMode.CreateNew).Dispose();
        var damaged = new DamagedStores(open, _disk, NullLogger.Instance);
        await Wait.UntilAsync(() => runtime.Views.All(v => v.HasCaughtUp && !v.IsNew));

        shard.Inbox.Post(shard.Checkpoints.Request);
        Assert.True(damaged.IsDue(default));
        await damaged.ReconcileAsync(default, default).WaitAsync(Patience);
        Assert.True(DamagedStore.Exists(_disk, directory));

        shard.Inbox.Post(() => store.RefusedCheckpoints = 0);
        using var patience = new CancellationTokenSource(Patience);
        while (damaged.IsDue(default))
        {
            patience.Token.ThrowIfCancellationRequested();
            await damaged.ReconcileAsync(default, default).WaitAsync(patience.Token);
        }

        Assert.False(DamagedStore.Exists(_disk, directory));
    }

    private OpenNode Start(IStateStore store)
    {
        var open = NodeStarter.Open(
            new RaftKvOptions
            {
                NodeName = "n1",
                DataDirectory = "/n1",
                Members = [new RaftKvMember("n1", "127.0.0.1:1")],
                Groups = 1,
                Shards = 1,
                LogSegmentBytes = 1 << 20,
            },
            new NodeEnvironment
            {
                Files = _disk,
                Locks = _disk,
                Clock = MonotonicClock.Instance,
                RandomNumber = static () => 7,
                OpenStore = (_, _) => Task.FromResult(store),
                Bind = static (own, registry, versions, starts, handler) =>
                    new MemoryTransport(new MemoryNetwork(), new HandshakeRules(own, registry, versions, starts), handler),
                MakeDriver = static shards => new ThreadedDriver(MonotonicClock.Instance, shards),
            },
            NullLoggerFactory.Instance);
        open.Runtime.Start();
        return open;
    }
}
