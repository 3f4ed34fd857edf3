using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Redis.Scripts;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Network;
using RaftKv.Tests.Jepsenish.Simulation.Oracles;

namespace RaftKv.Tests.Jepsenish.Simulation.Machines;

/// <summary>
/// One process of a node: the real code from the RESP parser to the log on a simulated machine. All of its events go through <see
/// cref="After"/>.
/// </summary>
internal sealed class Process : IProcess
{
    private readonly Cluster _cluster;
    private readonly ProcessDisk _disk;
    private readonly Dictionary<uint, RespServer> _servers = [];
    private readonly Dictionary<string, ObservedStore> _stores = [];
    private readonly Dictionary<string, IKeyRouter> _routers = [];
    private readonly List<Action> _onClosed = [];
    private readonly Queue<Action> _stalled = new();
    private readonly HashSet<uint> _hadTerm;
    private readonly long _startedAt;
    private ulong _followedIndex;
    private MachineDriver _driver = null!;

    /// <summary>Opens the node. It runs after <see cref="Start"/>.</summary>
    /// <param name="cluster">The cluster.</param>
    /// <param name="machine">The machine, without a process.</param>
    /// <param name="masterKey">Encrypts the node's data; null for none.</param>
    /// <exception cref="Exception">Any exception with which the node refuses to start.</exception>
    public Process(Cluster cluster, Machine machine, string? masterKey)
    {
        (_cluster, Machine) = (cluster, machine);
        _disk = new ProcessDisk(machine, machine.Disk);
        var options = cluster.Options;
        _startedAt = machine.Clock.Now;
        // Stores add the wrong states that their checkpoints contain.
        machine.WrongStates.Clear();
        var random = Randomness.Fork(options.Seed, "process", (machine.Number << 32) | (uint)++machine.Starts);
        Simulator = new(Scheduler, Clock, Randomness.Fork(options.Seed, "numbers", (machine.Number << 32) | (uint)machine.Starts), Run);
        var clock = new TurnClock(machine.Clock);
        Transport = new WireTransport(cluster.Wire, this, random);
        Node = NodeStarter.Open(
            new RaftKvOptions
            {
                NodeName = machine.Name,
                DataDirectory = "/data",
                Members = cluster.AddressBook(machine),
                ClusterName = cluster.Name,
                MasterKey = masterKey,
                AllowUnencrypted = true,
                FoundingLevel = options.UpgradedAt > 0 ? 0 : null,
                Groups = options.Groups,
                Shards = options.ChangesShards && machine.Starts > 1 ? random.Pick([1, 2, 3]) : options.Shards,
                ElectionTimeout = TimeSpan.FromMicroseconds(options.ElectionTimeout / SimulatedTime.Microsecond),
                HeartbeatInterval = TimeSpan.FromMicroseconds(options.ElectionTimeout / 12 / SimulatedTime.Microsecond),
                Commands = machine.LacksCommands ? new() : AppendCall.Registry,
            },
            new NodeEnvironment
            {
                Files = _disk,
                Locks = _disk,
                Clock = clock,
                RandomNumber = () => random.Next() | 1,
                OpenStore = (path, _) => OpenStore(path),
                Bind = Transport.Bind,
                MakeDriver = shards => _driver = new MachineDriver(this, random, clock, options, shards),
                AdjustLog = o => o with
                {
                    SegmentSize = options.SegmentBytes,
                    MinSegmentSize = options.FollowsData ? Math.Max(8 << 10, options.SegmentBytes / 8) : null,
                    RewriteAboveBytes = options.RewriteAboveBytes,
                },
                Adjust = c => c with
                {
                    CheckpointBytes = options.CheckpointBytes,
                    MinCheckpointCost = options.FollowsData ? options.CheckpointBytes / 8 : null,
                    MinRetainedLogBytes = options.FollowsData ? options.RetainedLogBytes / 16 : null,
                    RetainedLogBytes = options.RetainedLogBytes,
                    ChangeHistoryBytes = options.HistoryBytes,
                    UnwatchedHistoryBytes = options.HistoryBytes,
                    Memory = new(new MemoryBudget(static () => 4L << 30, c.Shards)),
                    SliceWork = options.SliceWork + (3 * ((int)machine.Number - 1)),
                    SnapshotChunkBytes = options.ChunkBytes,
                    MaxForwardedBytes = options.ForwardedBytes,
                    MaxTenantTurnTime = options.ForwardedBytes,
                    LongCommandTime = Math.Max(32, options.ForwardedBytes / 32),
                    MaxPartitionWriteBytes = options.ForwardedBytes,
                    MaxLargeWriteBytes = options.ForwardedBytes,
                    MaxBacklogLeadBytes = options.ForwardedBytes,
                    MaxLongCommandBytes = options.ForwardedBytes,
                    MaxInboxBytes = options.InboxBytes,
                    MaxBatchBytes = options.BatchBytes,
                    SteadyBeforeLeading = options.SteadyBeforeLeading,
                    Raft = c.Raft with
                    {
                        MaxAppendBytes = options.AppendBytes,
                        BulkBytes = options.AppendBytes / 4,
                        MaxCachedBytes = options.CachedBytes,
                        MaxInflightMessages = options.InflightMessages,
                        QuiesceAfter = options.QuiesceAfter,
                        LeaderLeaseDuration = options.LeaderLeaseDuration,
                        IsLeaseAdaptive = options.IsLeaseAdaptive,
                        MaxUncommittedBytes = options.UncommittedBytes,
                    },
                },
            },
            cluster.Story.LoggersOf(machine));
        Node.Runtime.Memory.Track("simulated keys", MemoryPart.Indexes, () => machine.IndexBytes);
        _hadTerm = [.. Replicas.Where(r => r.Core.Term > 0).Select(r => r.Group)];
    }

    public Machine Machine { get; }

    public OpenNode Node { get; }

    public ProcessSimulator Simulator { get; }

    public string Name => Machine.Name;

    public ulong Number => Machine.Number;

    public MachineClock Clock => Machine.Clock;

    public bool IsPaused => Machine.PausedUntil > Scheduler.Now;

    public IOperationExecutor Executor => Node.Runtime;

    public TenantRouters Routers => field ??= new TenantRouters(Node.Runtime, Simulator);

    public ProcessKeepers Keepers => field ??= new ProcessKeepers(this);

    public WireTransport Transport { get; }

    public Scheduler Scheduler => _cluster.Scheduler;

    public Cluster Cluster => _cluster;

    /// <summary>True until the process has ended.</summary>
    public bool IsAlive { get; private set; } = true;

    /// <summary>State of each group's replica at the last check.</summary>
    public Dictionary<uint, Standing> Standings { get; } = [];

    /// <summary>For each group, the term in which its replica had started the log time at the last check; 0 for none.</summary>
    public Dictionary<uint, ulong> BeganTimeIn { get; } = [];

    /// <summary>Returns the replica of a group.</summary>
    public Replica Replica(uint group) =>
        Node.Runtime.Shards[NodeConfiguration.ShardOf(group, Node.Runtime.Shards.Count)].Context.Replicas.Find(group)!;

    /// <summary>All replicas.</summary>
    public IEnumerable<Replica> Replicas => Node.Runtime.Shards.SelectMany(s => s.Context.Replicas);

    /// <summary>For each group, the last position in the clients' history at which notifications left out unknown changes.</summary>
    public Dictionary<uint, long> ForgottenAt { get; } = [];

    /// <summary>True while a turn is in progress or suspended.</summary>
    public bool IsInTurn => _driver.IsInTurn;

    /// <summary>Start of the current log write; null if there is none.</summary>
    public long? WritingSince => _driver.WritingSince;

    /// <summary>True if the node believes to lead the group.</summary>
    public bool Leads(uint group) => Holds(group) && Replica(group).Core.Role == RaftRole.Leader;

    /// <summary>True if the node has a replica of the group.</summary>
    public bool Holds(uint group) => Replica(group) is not null;

    /// <summary>Remaining time of a promise to a leader that the node may have given right before its restart.</summary>
    public long PromiseLeft(uint group) =>
        _hadTerm.Contains(group) ? Math.Max(0, _startedAt + RaftOptions.LongestLeaderLease - Machine.Clock.Now) : 0;

    /// <summary>Starts the node.</summary>
    public void Start() => Run(() =>
    {
        Node.Runtime.Start();
        Transport.Start();
        Keepers.Start();
        if (_cluster.Options.UpgradedAt < long.MaxValue)
            After(Math.Max(0, _cluster.Options.UpgradedAt - Scheduler.Now), () => Node.Runtime.SetFeatureLevel(FeatureLevel.Current));
        if (Node.Directory.Keys is { } keys)
            After(Randomness.Fork(_cluster.Options.Seed, "data keys", Machine.Number).Time(0, 4 * SimulatedTime.Second), () => Rotate(keys));
    });

    /// <summary>
    /// Runs an action in this process after a delay, but not before the end of a pause, and not after the end of the process.
    /// </summary>
    public void After(long delay, Action action) => Scheduler.After(delay, () => Run(action));

    /// <summary>Runs an action in this process now, if possible.</summary>
    public void Run(Action action)
    {
        if (!IsAlive)
            return;
        if (IsPaused)
        {
            if (_stalled.Count == 0)
                Scheduler.After(Machine.PausedUntil - Scheduler.Now, Resume);
            _stalled.Enqueue(action);
            return;
        }

        Scheduler.Note(Machine.Number);
        try
        {
            Simulator.Enter(action);
        }
        catch (Exception e) when (e is SimulatedCrashException || !IsAlive)
        {
            // Machine.Death says how the process ended, or it had ended before and some code was still running.
            if (e is SimulationViolationException)
                throw;
        }
        catch (InvariantViolationException e) when (IsAlive)
        {
            throw new SimulationViolationException($"node {Machine.Number} broke an invariant of its own: {e.Message}\n{e.StackTrace}");
        }

        _cluster.AfterEvent(this);
    }

    /// <summary>Suspends one of the next turns after a read of the clock.</summary>
    public void StallTurn(long time, int? shard = null) => (_driver.StallFor, _driver.StallShard) = (time, shard);

    private Task<IStateStore> OpenStore(string path)
    {
        try
        {
            return Task.FromResult<IStateStore>(_stores[path] = new ObservedStore(
                new PoisonedStore(MemoryStateStore.Open(_disk, path), Machine), Machine, _cluster.Chains, Scheduler.Work)
            {
                IsStarting = () => Node is null,
                OnSnapshotChunk = _cluster.OnSnapshotChunk,
                AllowedGarbage = _cluster.Options.FollowsData && _cluster.Options.Seed % 2 == 0 ? 200 : int.MaxValue,
            });
        }
        catch (StoreDamagedException e)
        {
            return Task.FromException<IStateStore>(e);
        }
    }

    /// <summary>Changes the state of a group on this machine alone, in one of its shard's next turns.</summary>
    public void ChangeState(uint group) => Run(() =>
    {
        var number = NodeConfiguration.ShardOf(group, Node.Runtime.Shards.Count);
        Node.Runtime.Shards[number].Inbox.Post(() =>
        {
            // The process may have ended while the turn was suspended.
            if (!IsAlive || Replica(group) is not { Halt: null } replica)
                return;
            replica.WhenNotBusy(() =>
            {
                _stores[Node.Directory.StorePath(number)].ChangeAlone(group);
                replica.Machine.ChangeHash(Machine.Number);
            });
        });
    });

    /// <summary>Ends all suspensions.</summary>
    public void Mend()
    {
        _driver.StallFor = 0;
        Resume();
    }

    /// <summary>Ends or shortens a pause. Delayed events then happen in their original order.</summary>
    public void Resume()
    {
        if (IsPaused)
        {
            Scheduler.After(Machine.PausedUntil - Scheduler.Now, Resume);
            return;
        }

        while (_stalled.TryDequeue(out var action))
            After(0, action);
    }

    /// <summary>Tells the node about a script's groups. With a full disk it is told again later, with a failing one it stops.</summary>
    public void Learn(GroupMap groups)
    {
        try
        {
            Node.Runtime.BeginSetGroups(groups);
        }
        catch (DiskFullException)
        {
            After(100 * SimulatedTime.Millisecond, () => Learn(groups));
        }
        catch (IOException)
        {
            // The runtime has reported this, and the machine ends the process.
        }
    }

    /// <summary>Called after each turn of a shard.</summary>
    public void AfterTurn(Shard shard)
    {
        // The process may have ended while the turn was suspended.
        if (IsAlive)
            _cluster.Oracles.AfterTurn(this, shard);
        if (!IsAlive || _followedIndex == Node.Runtime.Meta.AppliedIndex)
            return;
        _followedIndex = Node.Runtime.Meta.AppliedIndex;
        Routers.OnCatalogueChanged();
    }

    /// <summary>Returns the router of a tenant. All simulated callers of the process get it here.</summary>
    /// <remarks>The routers are kept, because their collection would make a run depend on the garbage collector.</remarks>
    public IKeyRouter RouterOf(string tenant) => _routers[tenant] = Routers.Of(tenant);

    /// <summary>Returns the routes to a group's keys.</summary>
    public IKeyRouter KeysOf(uint group) => _cluster.Options.MovesPartitions
        ? RouterOf(Rebalancer.TenantOf(group)) : new FixedRoute(new PartitionRoute(group, 0));

    /// <summary>Returns the RESP server for a group's keys.</summary>
    public RespServer Server(uint group)
    {
        if (!_servers.TryGetValue(group, out var server))
        {
            var executor = _cluster.Options.Workloads.HasFlag(WorkloadKinds.Scripts) ? new SimulatedExecutor(this) { ServesRedis = true } : Executor;
            var context = new ServerContext(executor, KeysOf(group), Describe, Microsoft.Extensions.Logging.Abstractions.NullLogger.Instance)
            {
                Clock = Machine.Clock,
                NodeName = Machine.Name,
                RequestTimeout = TimeSpan.FromSeconds(2),
                Limits = new RespLimits { MaxReplyBytes = _cluster.Options.ReplyBytes },
                Channels = new ChannelHub(static _ => { }, Simulator.Continue),
                RoutesOf = Routers.Admit,
                RoutesOfDatabase = (_, _, database) => KeysOf(ListWorkload.GroupOfDatabase(_cluster.Options, group, database)),
                Limiters = new TenantLimiters(Machine.Clock),
                Logins = new(Machine.Clock),
                Administration = new(Microsoft.Extensions.Logging.Abstractions.NullLogger.Instance, Machine.Clock),
                WatchKeys = routes => (from, stopped) => new KeyChanges(_cluster, this, group).WatchAsync(routes, from, stopped),
            };
            server = new RespServer(context, Simulator.Continue);
            _servers.Add(group, server);
        }

        return server;
    }

    /// <summary>Gives the node a new data key, unless its disk fails.</summary>
    private static void Rotate(KeyRing keys)
    {
        try
        {
            keys.Rotate();
        }
        catch (IOException)
        {
            // The earlier keys stay.
        }
    }

    /// <summary>Registers the action that breaks a client's connection when the process ends.</summary>
    public void WhenClosed(Action close) => _onClosed.Add(close);

    /// <summary>Ends the threads of long commands, which would otherwise wait for a slice for ever.</summary>
    public void StopCommands()
    {
        foreach (var shard in Node.Runtime.Shards)
            shard.Context.LongCommands.Stop();
    }

    /// <summary>Ends the process. Peers and clients notice unless the machine ended with it.</summary>
    public void End(bool silently)
    {
        IsAlive = false;
        StopCommands();
        _disk.End();
        Transport.End(silently);
        if (silently)
            return;
        foreach (var close in _onClosed)
            close();
    }

    /// <summary>Runs the last steps of an orderly stop, with the same calls as the real node.</summary>
    public void StopInOrder()
    {
        var stopped = Node.Runtime.DisposeAsync();
        if (!stopped.IsCompleted)
            throw new SimulationViolationException($"node {Machine.Number} does not stop without waiting for something that nobody does");
        stopped.GetAwaiter().GetResult();
        Node.Directory.Dispose();
    }

    private ClusterDescription Describe() => new([], 1, []);
}
