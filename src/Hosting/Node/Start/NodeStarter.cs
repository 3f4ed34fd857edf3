using System.Buffers.Binary;
using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Log;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Opens the parts of a node in the order of their dependencies. If a part fails, the parts before it are closed in
/// reverse order.
/// </summary>
internal static class NodeStarter
{
    /// <summary>
    /// Number of groups that keep their full share of log on disk and in memory. More groups share the space of this
    /// number: 1,000 busy groups would otherwise keep 64 GiB on disk and 16 GiB in memory.
    /// </summary>
    private const double GroupsThatKeepAll = 16;

    /// <summary>Segments that the log prepares ahead of need.</summary>
    private const int SegmentsAhead = 2;

    /// <summary>
    /// Nanoseconds by which a leader can delay the news of a commit index. A client usually sends its next request
    /// earlier, and observers on other nodes do not notice.
    /// </summary>
    private const long CommitDelay = 500_000;

    /// <summary>
    /// Nanoseconds by which entries for followers outside the fastest quorum can be delayed. The time covers several
    /// turns of a busy leader, and adds little to the delay of stale reads.
    /// </summary>
    private const long SpareDelay = 5_000_000;

    /// <summary>Nanoseconds. A request with the default timeout outlasts a leader whose thread hangs.</summary>
    private const long LongestBusyTimeout = 3_000_000_000;

    /// <summary>
    /// Opens and starts a node with real files, sockets and threads. Without a <paramref name="port"/>, it runs without a network, as the only
    /// voter of all groups. In a simulation, the node gets the simulation's threads and network.
    /// </summary>
    public static async Task<OpenNode> StartAsync(
        RaftKvOptions options,
        IFileSystem disk,
        ProcessMemory memory,
        ILoggerFactory loggers,
        PeerPort? port,
        StartChoice choice,
        NodeInstruments? instruments,
        CancellationToken cancellationToken)
    {
        var bound = new BoundFileSystem(disk, LocksOf(disk));
        var files = new RetryingFileSystem(bound);
        var simulator = INodeSimulator.Current;
        var isAlone = port is null;
        if (port is not null && port.Members != options.Members)
        {
            options = options.Copy();
            options.Members = port.Members;
        }

        var clock = MonotonicClock.Current;
        var neighbours = new ConcurrentDictionary<string, Func<long>>();
        // A directory can have more stores than this machine would get.
        var storeCount = Math.Max(ShardsOf(options), DataDirectory.CountStores(files, options.DataDirectory));
        var budgetOfStore = memory.BudgetOf(options, storeCount) / storeCount;
        var storeOptions = new FasterStoreOptions
        {
            MemoryBytes = PowerOfTwo(options.StoreMemoryBytes),
            RingBytes = PowerOfTwo(memory.MaxPageBytesOf(options, storeCount)),
            // The budget raises the limit when it knows the size of the indexes.
            PageLimit = budgetOfStore / 8,
            // The other half is for stores with more than their share of the keys.
            OpeningBytes = budgetOfStore / 2,
            IndexBytes = Math.Min(new FasterStoreOptions().IndexBytes, PowerOfTwo(budgetOfStore / 32)),
            // A start must not make the indexes of a full node larger than they were.
            MaxIndexBytes = budgetOfStore / 8,
            LogHeadroomBytes = SegmentsAhead * options.LogSegmentBytes,
            UnwrittenBytesByStore = neighbours,
            Drops = new(),
            // A recovery must use the checkpoint that its inspection has verified.
            UsesKeyFiles = !isAlone,
            OnRepaired = damage => NodeLog.DamageRestored(NodeLog.Create(loggers), damage),
            IsSynchronous = simulator is not null,
        };
        TcpTransport? transport = null;
        ThreadedDriver? driver = null;
        NodeEnvironment environment = null!;
        // Many stores take many seconds to create. A start can be cancelled between two of them. The next start
        // creates the rest, as after a crash.
        Task<IStateStore> OpenStore(string path, FasterStoreOptions chosen) => Task.Run<IStateStore>(
            () => FasterStateStore.Open(files, path, chosen with
            {
                CanReplayFrom = applied => environment.Log.CanReplayFrom(path, applied),
                OnCheckpointSkipped = damage => NodeLog.CheckpointSkipped(NodeLog.Create(loggers), path, damage),
            }),
            cancellationToken);
        environment = new NodeEnvironment
        {
            Files = new RepairingFileSystem(files),
            Locks = bound,
            Memory = memory,
            FitHeap = mayTakeAll => memory.FitHeap(options, mayTakeAll),
            Clock = clock,
            Instruments = instruments,
            RandomNumber = RandomNumber,
            OpenStore = (path, keys) => OpenStore(path, storeOptions with { Keys = keys }),
            OpenDamagedStore = (path, keys) => OpenStore(path, storeOptions with { Keys = keys, KeepsDamage = true }),
            Bind = (own, registry, versions, starts, handler) => port is null ? new NoTransport()
                : simulator?.Bind(port.Self.Address, new(own, registry, versions, starts), handler) ?? (transport = new TcpTransport(
                    own, TransportOptionsOf(options, port, () => driver!.Sockets.OfPeers), registry, versions, starts, handler,
                    loggers.CreateLogger<TcpTransport>())),
            IsAlone = isAlone,
            Adjust = configuration => configuration with { IsOnlyVoter = isAlone, LimitsPools = simulator is null },
            MakeDriver = shards => simulator?.CreateDriver(shards) ?? (driver = new ThreadedDriver(clock, shards)),
            Choice = choice,
        };
        OpenNode? node = null;
        try
        {
            node = Open(options, environment, loggers) with { Security = port?.Security, CanAskAddresses = !isAlone };
            bound.OnDisplaced = node.Runtime.Fail;
            files.StopWaiting();
            var hasJoined = options.Join is not null || node.Directory.Identity.Number > (ulong)node.Directory.Identity.FounderCount;
            if (!isAlone && (!node.Directory.IsNew || hasJoined))
                node.Runtime.UpgradeWait.Begin();
            node.Runtime.Start();
            // A removed node must not vote for another removed node.
            if (port is not null && DirectoryMark.Find(node.Directory) is null)
            {
                transport?.Start();
                simulator?.Listen(port.Self.Address);
            }

            _ = node.Runtime.DisconnectOnFailureAsync();
            return node;
        }
        catch when (node is not null)
        {
            await node.Runtime.DisposeAsync();
            node.Directory.Dispose();
            throw;
        }
        catch when (driver is not null)
        {
            // Free the port for another attempt, and end the threads. The garbage collector does neither.
            if (transport is not null)
                await transport.DisposeAsync();
            await driver.StopAsync("the node could not start");
            throw;
        }
    }

    /// <summary>Opens and recovers all parts of a node. The caller starts it.</summary>
    public static OpenNode Open(RaftKvOptions options, NodeEnvironment environment, ILoggerFactory loggers)
    {
        var configured = Membership.CreateFirst(options.Members.Select(m => (m.Name, m.Address)));
        var opened = new Stack<IDisposable>();
        try
        {
            var files = environment.Files;
            var directory = DataDirectory.Open(files, environment.Locks, options.DataDirectory, new DataDirectoryRequest
            {
                Name = options.NodeName,
                Members = configured,
                Cluster = ClusterId.Provisional(options.ClusterName, configured.Members.Select(m => (m.Name, m.Address))),
                ClusterName = options.ClusterName,
                Groups = options.Groups == 0 ? null : options.Groups,
                Place = environment.Choice.Place,
                CanCreate = !environment.Choice.IsResuming,
                Stores = ShardsOf(options),
                FreshIncarnation = environment.RandomNumber(),
                MasterKey = environment.MasterKey ?? options.ReadMasterKey(),
                UnixMilliseconds = () => environment.Clock.UnixMilliseconds,
            });
            opened.Push(directory);
            if (!environment.IsAlone)
                RecoveryMark.Check(files, directory);
            environment.FitHeap?.Invoke(() => !directory.IsNew && LargeDataMark.IsPossible(files, directory.FullPath, directory.Level));
            if (!directory.IsNew)
                ChangeShards(options, environment, directory, NodeLog.Create(loggers));
            directory.DeleteUnusedStores();
            var logOptions = LogOptions(options, environment, directory);
            // Existing stores open while the log is read. New stores wait for the log: a directory with a store but
            // without a log belongs to a node that has lost its votes, and is refused.
            var paths = Enumerable.Range(0, directory.Stores).Select(directory.StorePath).ToList();
            environment.Log.BeginOpen(directory);
            var opening = paths.Select(path => files.DirectoryExists(path) ? environment.OpenStore(path, directory.Keys) : null).ToList();
            foreach (var store in opening.OfType<Task<IStateStore>>())
                opened.Push(new OpeningStore(store));
            var log = OpenLog(environment, directory, logOptions);
            opened.Push(log);
            environment.Log.EndOpen(log.Recovery.Groups);
            var stores = new List<IStateStore>();
            for (var i = 0; i < paths.Count; i++)
            {
                var store = opening[i];
                if (store is null)
                    opened.Push(new OpeningStore(store = environment.OpenStore(paths[i], directory.Keys)));
                try
                {
                    stores.Add(store.ForBlocking().GetAwaiter().GetResult());
                }
                catch (StoreDamagedException damage)
                {
                    var replacement = DamagedStores.Replace(environment, directory, log, i, damage, NodeLog.Create(loggers));
                    opened.Push(new OpeningStore(replacement));
                    stores.Add(replacement.ForBlocking().GetAwaiter().GetResult());
                }
            }

            StoreDivision.RemoveStrangers(stores, stores.Count);
            var writer = new WalWriter(log) { SyncDuration = environment.Instruments?.SyncDuration };
            opened.Push(writer);
            var registry = PeerRegistry.Open(files, directory.PeersPath);
            var start = environment.RandomNumber();
            var versions = new PeerVersions
            {
                ClusterLevel = directory.Level, IsUpgradeManual = options.ManualUpgrade, Encryption = options.Encryption,
            };
            NodeRuntime runtime = null!;
            OwnIdentity own = null!;
            own = new OwnIdentity(directory.Identity, (final, founders) =>
            {
                // Do this first: a final node that does not know a founder would accept that founder with an empty data directory.
                registry.RememberFounders(founders);
                directory.MakeFinal(final, own.FoundingLevel);
                versions.ClusterLevel = directory.Level;
                runtime.SetFeatureLevel(own.FoundingLevel);
                if (own.FoundingLevel > 0)
                    NodeLog.LevelRaised(NodeLog.Create(loggers), own.FoundingLevel);
            })
            {
                RandomNumber = start,
                OfferedLevel = options.FoundingLevel ?? versions.Level,
            };
            var starts = directory.BeginStart(start);
            foreach (var store in stores.OfType<FasterStateStore>())
                store.DirectoryLevel = () => directory.Level;
            var memory = environment.Memory ?? ProcessMemory.For(options);
            runtime = new NodeRuntime(
                environment.Adjust(Configuration(options, memory, directory, environment.RandomNumber()) with
                {
                    Memory = new NodeMemory(CreateBudget(options, memory, files, directory, stores, NodeLog.Create(loggers))),
                    RevisionFloor = (ulong)options.RevisionFloor,
                    CustomCommands = options.Commands.ToCode(NodeLog.Create(loggers)),
                }),
                directory.Members,
                directory.Groups,
                directory.Clocks,
                environment.Clock,
                log,
                writer,
                stores,
                versions,
                handler => environment.Bind(own, registry, versions, starts, handler),
                environment.MakeDriver(directory.Stores),
                loggers,
                environment.Instruments);
            runtime.Refusals.IsFounded = () => own.Current.IsFinal;
            starts.HasServed = () => runtime.Refusals.HasServed();
            // Nothing can refuse the start any more: the port is bound, and the log and the stores are open.
            own.FinalizeAlone();
            if (log.Recovery.LeftOutDamage is { } leftOut)
                NodeLog.LogDamageLeftOut(NodeLog.Create(loggers), leftOut);
            if (log.Recovery.RepairedDamage is { } repaired)
                NodeLog.DamageRestored(NodeLog.Create(loggers), repaired);
            HistoryHandover.Load(runtime, directory, loggers);
            return new OpenNode(runtime, directory, own, starts) { Peers = registry, Files = files as RepairingFileSystem };
        }
        catch
        {
            // A store may still wait for the log.
            environment.Log.EndOpen(null);
            while (opened.TryPop(out var part))
                part.Dispose();
            throw;
        }
    }

    /// <exception cref="WalDamagedException">The log is damaged. The message says what to do.</exception>
    private static WriteAheadLog OpenLog(NodeEnvironment environment, DataDirectory directory, WalOptions options)
    {
        try
        {
            return WriteAheadLog.Open(environment.Files, directory.WalPath, options, WalIdentityOf(directory.Identity));
        }
        catch (WalDamagedException damage)
        {
            var remedy = environment.IsAlone || directory.Groups.Current.DependsOn(directory.Identity.Number, directory.Members.Current)
                ? DirectoryInspection.FromBackup
                : directory.FindGroupWithoutOtherReplica() is null ? DirectoryInspection.FromPeers : Advice.RejoinOrRestore;
            throw new WalDamagedException($"{damage.Message} What to do: {remedy}.");
        }
    }

    /// <summary>Gives an existing node the number of shards in the options, unless that is 0.</summary>
    private static void ChangeShards(RaftKvOptions options, NodeEnvironment environment, DataDirectory directory, ILogger logger)
    {
        var (before, shards) = (directory.Stores, options.Shards);
        if (shards == 0 || shards == before)
            return;
        try
        {
            NodeLog.ShardsChange(logger, before, shards);
            var moved = StoreDivision.Change(
                environment.Files, directory, shards, path => environment.OpenStore(path, directory.Keys).ForBlocking().GetAwaiter().GetResult(),
                (environment.Memory ?? ProcessMemory.For(options)).CreateBudget(options, shards).CopyCeiling);
            NodeLog.ShardsChanged(logger, moved);
        }
        catch (Exception e) when (e is DiskFullException or StoreDamagedException or UnreadableRecordException or InsufficientMemoryException)
        {
            NodeLog.ShardsNotChanged(logger, directory.FullPath, before, shards, e.Message);
        }
    }

    /// <summary>Returns the identity of the log, which belongs to its data directory. It is known before the id of the cluster is final.</summary>
    internal static WalIdentity WalIdentityOf(NodeIdentity identity)
    {
        Span<byte> bytes = stackalloc byte[16];
        BinaryPrimitives.WriteUInt64LittleEndian(bytes, identity.Incarnation);
        return new WalIdentity(new Guid(bytes), identity.Number);
    }

    private static NodeConfiguration Configuration(RaftKvOptions options, ProcessMemory memory, DataDirectory directory, ulong seed) => new()
    {
        Self = directory.Identity.Number,
        Founders = directory.Identity.FounderCount,
        Groups = directory.Identity.Groups,
        Shards = directory.Stores,
        CheckpointBytes = options.CheckpointBytes,
        MinCheckpointCost = options.FixedCheckpointBytes is null ? 4 << 20 : null,
        MinRetainedLogBytes = options.FixedRetainedLogBytes is null ? ShareOf(4 << 20, directory.Identity.Groups) : null,
        RetainedLogBytes = ShareOf(options.RetainedLogBytes, directory.Identity.Groups),
        ChangeHistoryBytes = options.ChangeHistoryBytes,
        UnwatchedHistoryBytes = options.UnwatchedHistoryBytes,
        StorePageBytes = PowerOfTwo(options.StoreMemoryBytes),
        // A second long entry would double the buffer of a batch.
        MaxBatchBytes = (int)Math.Min(memory.BudgetOf(options, directory.Stores) / 32 / directory.Stores, 64 << 20),
        MaxKeptCutBytes = memory.BudgetOf(options, directory.Stores) / 4 / directory.Stores,
        // An empty inbox accepts a frame of any length.
        MaxInboxBytes = Fit(options, 256 << 20),
        Seed = seed,
        Raft = new RaftOptions
        {
            Self = directory.Identity.Number,
            ElectionTimeout = Nanoseconds(options.ElectionTimeout),
            BusyTimeout = Math.Min(10 * Nanoseconds(options.ElectionTimeout), LongestBusyTimeout),
            HeartbeatInterval = Nanoseconds(options.HeartbeatInterval),
            LeaderLeaseDuration = Nanoseconds(options.LeaderLeaseDuration),
            IsLeaseAdaptive = options.IsLeaseAdaptive,
            CommitDelay = CommitDelay,
            SpareDelay = SpareDelay,
            MaxInflightBytes = Fit(options, new RaftOptions { Self = 1 }.MaxInflightBytes),
            MaxUncommittedBytes = Fit(options, new RaftOptions { Self = 1 }.MaxUncommittedBytes),
            MaxCachedBytes = ShareOf(Fit(options, new RaftOptions { Self = 1 }.MaxCachedBytes), directory.Identity.Groups),
        },
    };

    private static int ShardsOf(RaftKvOptions options) =>
        options.Shards == 0 ? MemoryDefaults.Shards(Ambient.ProcessorCount, options.SizingBytes) : options.Shards;

    private static MemoryBudget CreateBudget(
        RaftKvOptions options, ProcessMemory memory, IFileSystem files, DataDirectory directory, List<IStateStore> stores, ILogger logger)
    {
        var budget = memory.CreateBudget(options, stores.Count);
        var isLarge = !directory.IsNew && stores.Sum(store => store.IndexBytes) >= budget.TightAt;
        if (options.MemoryBytes > 0 || !LargeDataMark.CheckOrSet(files, directory.FullPath, directory.Level, isLarge))
            return budget;
        NodeLog.BudgetIsWholeProcess(logger, options.NodeName, budget.Limit >> 20);
        return memory.CreateBudget(options, stores.Count, takesAll: true);
    }

    private static long Fit(RaftKvOptions options, long bytes) => MemoryDefaults.Fit(bytes, options.SizingBytes);

    private static long ShareOf(long bytes, int groups) => groups <= GroupsThatKeepAll ? bytes : (long)(bytes * (GroupsThatKeepAll / groups));

    /// <summary>
    /// Returns the options of the log. If the node has met a peer or has a checkpoint, the log must exist: without it,
    /// the node has lost its votes and must not start.
    /// </summary>
    private static WalOptions LogOptions(RaftKvOptions options, NodeEnvironment environment, DataDirectory directory)
    {
        var files = environment.Files;
        var hasPromised = files.FileExists(directory.PeersPath)
            || Enumerable.Range(0, directory.Stores).Any(i => files.DirectoryExists(directory.StorePath(i)));
        return environment.AdjustLog(new WalOptions
        {
            SegmentSize = (int)(options.LogSegmentBytes & ~4095L),
            MinSegmentSize = options.FixedLogSegmentBytes is null ? 8 << 20 : null,
            CreateIfMissing = directory.IsNew || !hasPromised,
            Keys = directory.Keys,
            Clock = () => environment.Clock.Now,
            FindDisplacement = () => directory.IsAtItsPath ? null : directory.RemovedReason,
        });
    }

    private static TransportOptions TransportOptionsOf(RaftKvOptions options, PeerPort port, Func<Reactor> reactor)
    {
        var transport = port.Listen() with
        {
            Reactor = Reactor.HasSockets ? reactor : null,
            // The longest result has to fit.
            MaxQueuedBytes = Math.Max(40 << 20, Fit(options, 128 << 20)),
        };
        return options.AdjustTransport(transport.For(options.ElectionTimeout));
    }

    internal static ulong RandomNumber() => BinaryPrimitives.ReadUInt64LittleEndian(Ambient.RandomBytes(sizeof(ulong))) | 1;

    /// <summary>Returns the locks for a disk's files. A disk in memory has its own.</summary>
    internal static IFileLocks LocksOf(IFileSystem disk) => ((disk as OverlayFileSystem)?.Below ?? disk) as IFileLocks ?? FileLocks.Instance;

    private static long Nanoseconds(TimeSpan time) => time.Ticks * 100;

    internal static long PowerOfTwo(long bytes) => (long)System.Numerics.BitOperations.RoundUpToPowerOf2((ulong)bytes);

    /// <summary>A store that another thread may still be opening.</summary>
    private sealed class OpeningStore(Task<IStateStore> store) : IDisposable
    {
        public void Dispose()
        {
            // A store that could not be opened has nothing to dispose.
            if (Task.WhenAny(store).ForBlocking().GetAwaiter().GetResult().IsCompletedSuccessfully)
                store.Result.Dispose();
        }
    }
}
