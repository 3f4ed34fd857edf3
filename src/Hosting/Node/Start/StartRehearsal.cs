using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Log;

namespace RaftKv.Hosting.Node;

/// <summary>Opens a data directory with the code of a start, but without a lock, a network or threads. All changes stay in memory.</summary>
/// <remarks>Invariant: <c>raftkv doctor</c> calls no directory sound whose content a start refuses: <c>LateMountTests</c>.</remarks>
internal sealed class StartRehearsal : INodeDriver, IFileLocks, IHeldLock
{
    IReadOnlyList<Reactor> INodeDriver.Reactors => [];

    bool IHeldLock.IsAtItsPath => true;

    /// <summary>Returns the reason why a node would not serve with a directory; null if it would.</summary>
    /// <param name="disk">The file system of the directory.</param>
    /// <param name="path">The directory.</param>
    /// <param name="self">The node that it belongs to.</param>
    /// <param name="master">Key of an encrypted directory; null for a plain one.</param>
    /// <param name="remedy">The remedy for files that do not fit each other.</param>
    public static Finding? FindRefusal(IFileSystem disk, string path, Member self, MasterKey? master, string remedy)
    {
        var files = new OverlayFileSystem(disk);
        using var idle = new StartRehearsal();
        var options = new RaftKvOptions { NodeName = self.Name, DataDirectory = path, Members = [new(self.Name, self.Address)], OwnsProcess = true };
        var stores = FasterStoreOptions.ForTools with { IsSynchronous = true, WritesParities = false };
        var environment = new NodeEnvironment
        {
            Files = files,
            Locks = idle,
            Clock = MonotonicClock.Current,
            RandomNumber = NodeStarter.RandomNumber,
            OpenStore = (store, keys) => Task.FromResult<IStateStore>(FasterStateStore.Open(files, store, stores with { Keys = keys })),
            Bind = static (_, _, _, _, _) => new NoTransport(),
            MakeDriver = _ => idle,
            Choice = StartChoice.Resume,
            MasterKey = master,
        };
        try
        {
            var node = NodeStarter.Open(options, environment, NullLoggerFactory.Instance);
            using var directory = node.Directory;
            node.Runtime.DisposeAsync().AsTask().ForBlocking().GetAwaiter().GetResult();
            return DirectoryMark.Find(directory) is { } mark ? new(mark.Problem, mark.Remedy) : null;
        }
        catch (Exception e) when (e is DataDirectoryException or InvalidDataException or WalDamagedException or WalForeignDataException
            or StoreDamagedException)
        {
            return new($"a start would fail: {e.Message.TrimEnd('.')}", e is DataDirectoryException ? "follow that message" : remedy);
        }
    }

    public void Dispose()
    {
    }

    IHeldLock IFileLocks.TryAcquire(string path) => this;

    void INodeDriver.Wake(int shard)
    {
    }

    void INodeDriver.Start(IReadOnlyList<Shard> shards, WalWriter log, Action<Exception> onFailure)
    {
    }

    void INodeDriver.RunInBackground(Action work) => work();

    ValueTask INodeDriver.StopAsync(string reason) => ValueTask.CompletedTask;
}
