using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.State;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Wal.Log;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>A small node in memory. It has no thread, so its work and its exceptions stay in <see cref="RunTurn"/>. Not thread-safe.</summary>
internal sealed class WarmUpNode : INodeDriver, IDisposable
{
    private const int FileBytes = 64 << 10;

    internal static readonly FasterStoreOptions StoreOptions = new()
    {
        PageBytes = FileBytes / 4,
        MemoryBytes = FileBytes,
        SegmentBytes = FileBytes,
        ReserveBytes = FileBytes,
        IndexBytes = 4 << 10,
        Readers = 3,
        WritesParities = false,
        IsSynchronous = true,
    };

    private readonly Queue<Action> _backgroundWork = [];
    private readonly OpenNode _open;
    private WalWriter? _log;

    public WarmUpNode(int number, List<RaftKvMember> members, MemoryNetwork network, IClock clock)
    {
        // No listener sees the instruments of a disposed meter.
        var meter = new Meter(nameof(WarmUpNode));
        meter.Dispose();
        var disk = new MemoryDisk();
        var options = new RaftKvOptions
        {
            NodeName = members[number - 1].Name, DataDirectory = "/warm-up", Members = members, Groups = 1, Shards = 1,
            MemoryBytes = MemoryDefaults.LeastBudget, OwnsProcess = true,
        };
        var environment = new NodeEnvironment
        {
            Files = disk,
            Locks = disk,
            Clock = clock,
            Instruments = new NodeInstruments(meter),
            RandomNumber = () => (ulong)number,
            OpenStore = (path, _) => Task.FromResult<IStateStore>(FasterStateStore.Open(disk, path, StoreOptions)),
            Bind = (own, registry, versions, starts, handler) =>
                Transport = new MemoryTransport(network, new HandshakeRules(own, registry, versions, starts), handler),
            MakeDriver = _ => this,
            AdjustLog = static log => log with { FirstSegmentSize = FileBytes, SegmentSize = FileBytes, MinSegmentSize = null },
        };
        _open = NodeStarter.Open(options, environment, NullLoggerFactory.Instance);
        Runtime.Start();
        Runtime.SetFeatureLevel(FeatureLevel.Current);
    }

    public NodeRuntime Runtime => _open.Runtime;

    public MemoryTransport Transport { get; private set; } = null!;

    IReadOnlyList<Reactor> INodeDriver.Reactors => [];

    /// <summary>Runs a turn of the shard if it has work, and then writes the log.</summary>
    public void RunTurn()
    {
        var shard = Runtime.Shards[0];
        if (shard.Inbox.IsEmpty && shard.NextDeadline > Runtime.Now)
            return;
        shard.RunTurn();
        _log!.RunOnce();
        while (_backgroundWork.TryDequeue(out var work))
            work();
    }

    public void Dispose()
    {
        Runtime.DisposeAsync().AsTask().GetAwaiter().GetResult();
        _open.Directory.Dispose();
    }

    void INodeDriver.Wake(int shard)
    {
        // RunTurn looks at the inbox.
    }

    void INodeDriver.Start(IReadOnlyList<Shard> shards, WalWriter log, Action<Exception> onFailure) => _log = log;

    void INodeDriver.RunInBackground(Action work) => _backgroundWork.Enqueue(work);

    ValueTask INodeDriver.StopAsync(string reason)
    {
        Runtime.Shards[0].Stop(reason);
        return ValueTask.CompletedTask;
    }
}
