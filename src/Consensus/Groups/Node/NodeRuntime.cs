using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Engine.Wal.Log;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// A running node: its shards, their log and stores, and the transport to the peers. Created from open parts, which it
/// owns and closes. Thread-safe.
/// </summary>
/// <remarks>Invariant: no store is closed while a thread reads from it (ThreadedDriverTests).</remarks>
public sealed class NodeRuntime : IOperationExecutor, IAsyncDisposable
{
    /// <summary>Further scans wait for their tenant's share of a shard. So scans leave half of the processors to other work.</summary>
    private readonly RunningReads _localScans = new(Math.Clamp(Ambient.ProcessorCount / 2, 1, 16));

    private readonly NodeConfiguration _configuration;
    private readonly IClock _clock;
    private readonly WriteAheadLog _log;
    private readonly WalWriter _writer;
    private readonly IReadOnlyList<IStateStore> _stores;
    private readonly Shard[] _shards;
    private readonly ReplicaSet _replicas;
    private readonly NodeTransactions _transactions;
    private readonly WallClocks _wallClocks;
    private readonly ITransport _transport;
    private readonly Lazy<Task> _transportClosed;
    private readonly TaskCompletionSource _driverFailed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly INodeDriver _driver;
    private readonly MemberList _memberList;
    private readonly ShardHost _host;
    private readonly PeerEvents _peerEvents;
    private volatile Membership _members;
    private volatile int _featureLevel;
    private volatile bool _isRefusing;
    private volatile bool _hasUpgradeStalled;

    /// <summary>Recovers all groups from log and stores. Nothing runs before <see cref="Start"/>.</summary>
    /// <param name="clocks">The clocks of the previous run.</param>
    /// <param name="writer">The writer of the log, not started.</param>
    /// <param name="stores">The stores, one for each shard.</param>
    /// <param name="versions">Feature levels and program versions, shared with the transport.</param>
    /// <param name="transport">
    /// Creates the transport for a handler. The transport must not call the handler before it is
    /// started.
    /// </param>
    /// <param name="instruments">Measures the work of the shards; null if it is not measured.</param>
    /// <exception cref="InvalidDataException">Log and store of a group do not belong together; one sentence.</exception>
    internal NodeRuntime(
        NodeConfiguration configuration,
        MemberList members,
        GroupList groups,
        ClockFile clocks,
        IClock clock,
        WriteAheadLog log,
        WalWriter writer,
        IReadOnlyList<IStateStore> stores,
        PeerVersions versions,
        Func<ITransportHandler, ITransport> transport,
        INodeDriver driver,
        ILoggerFactory loggers,
        NodeInstruments? instruments = null)
    {
        var logger = loggers.CreateLogger<NodeRuntime>();
        _clock = clock;
        _log = log;
        _writer = writer;
        _stores = stores;
        _driver = driver;
        _memberList = members;
        _members = members.Current;
        Versions = versions;
        UpgradeWait = new(this);
        _transactions = new NodeTransactions(this);
        _shards = new Shard[configuration.Shards];
        Shutdown = new NodeShutdown(_shards, () => _isRefusing = true, logger);
        _wallClocks = new WallClocks(configuration, _members, clock, logger, clocks.Last);
        _peerEvents = new PeerEvents(this, _shards, _wallClocks);
        _transport = transport(_peerEvents);
        _transportClosed = new(() => _transport.DisposeAsync().AsTask());
        Messages = new PeerMessages(this, configuration.Self, _transport);
        // A frame must have room for several entries, and for a snapshot chunk, which may exceed its size by one record.
        var share = Math.Max(1, PeerOutbox.LargestCommandIn(_transport.MaxFrameBytes) / 4);
        configuration = configuration with
        {
            SnapshotChunkBytes = Math.Min(configuration.SnapshotChunkBytes, share),
            Raft = configuration.Raft with { MaxAppendBytes = Math.Min(configuration.Raft.MaxAppendBytes, share) },
        };
        _configuration = configuration;
        Memory.Track("log", MemoryPart.Log, () => log.MemoryBytes);
        Memory.Track("peers", MemoryPart.Requests, CountBytesForPeers);
        Memory.Track("pools", MemoryPart.Pools, static () => PooledArrays.KeptBytes);
        var clockSaver = new ClockSaver(clocks, _wallClocks.Memory);
        _host = new ShardHost(this, configuration.Self, writer, driver, clockSaver, logger) { Instruments = instruments };
        _replicas = new ReplicaSet(configuration, groups, _shards, stores, log);
        for (var i = 0; i < _shards.Length; i++)
        {
            var number = i;
            _shards[i] = new Shard(i, configuration, clock, stores[i], _transport, _wallClocks, _host, loggers.CreateLogger<Shard>(),
                () => driver.Wake(number));
        }

        Readiness = new NodeReadiness(() => _replicas.Directory, IsGivenUp,
            () => Failure.IsCompleted ? $"this node failed: {Failure.Result}" : StopReason, () => Owner?.OnHealthChanged());
        _replicas.Recover();
        // Checkpoints let the log drop what is damaged.
        log.OnDamaged = () =>
        {
            foreach (var shard in _shards)
                shard.Inbox.Post(shard.Checkpoints.Request);
        };
        foreach (var member in _members.Members)
            SetPeer(member);
    }

    public long Now => _clock.Now;

    public GroupTime TimeOf(uint group) =>
        _replicas.Directory.TryGet(group, out var entry) ? entry.View.TimeAt(_clock.Now, _wallClocks.Reference) : default;

    public bool SupportsChains => _featureLevel >= CommandLink.Level;

    public bool IsLeaderReachable(uint group) => _replicas.Directory.TryGet(group, out var entry) && entry.View.IsLeaderReachable;

    public bool HaveSameNodes(uint group, uint other) =>
        Groups is var map && map.Find(group) is { Former.Count: 0 } first && map.Find(other) is { Former.Count: 0 } second
        && first.Replicas.Count == second.Replicas.Count && first.Replicas.All(second.Replicas.Contains) && !HasHalted(group) && !HasHalted(other);

    private bool HasHalted(uint group) => _replicas.Directory.TryGet(group, out var entry) && entry.View.HaltedAt != 0;

    public PartitionRoute DefaultRoute => Groups.DefaultRoute;

    // During a move of replicas, the group can have a majority that the catalogue does not show yet.
    public bool IsGivenUp(uint group) => Groups.IsLost(group) || (!IsLeaderReachable(group) && Groups.Find(group)?.IsGivenUp(_members) is true);

    public bool IsLostForGood(uint group) => Groups.Find(group) is { IsLost: true } or { Former.Count: 0 } && IsGivenUp(group);

    /// <summary>
    /// Returns the milliseconds by which a node's wall clock is ahead of the majority's time; null if either is
    /// unknown.
    /// </summary>
    public long? WallClockErrorOf(ulong node) => IsConnected(node) ? _wallClocks.ConfirmedErrorOf(node) : null;

    /// <summary>Longest command that nodes can send each other, in bytes.</summary>
    public int LongestCommand => PeerOutbox.LargestCommandIn(_transport.MaxFrameBytes);

    /// <summary>Completes with the reason, in a sentence, when the node stops by itself.</summary>
    public Task<string> Failure => Shutdown.Failure;

    /// <summary>
    /// Returns the wall time of a majority at a monotonic time of this node, in milliseconds since the Unix epoch. The
    /// own wall time while the majority's is not known.
    /// </summary>
    internal long WallTimeAt(long monotonic) => _wallClocks.Reference is var offset && offset != LogClock.Unknown
        ? ((monotonic / 1000) + offset) / 1000
        : _wallClocks.Own - ((_clock.Now - monotonic) / 1_000_000);

    /// <inheritdoc cref="WriteAheadLog.Reread"/>
    internal IEnumerable<RereadPart> RereadLog() => _log.Reread();

    /// <inheritdoc cref="WriteAheadLog.IsDamaged"/>
    internal bool IsLogDamaged => _log.IsDamaged;

    /// <inheritdoc cref="IStateStore.Reread"/>
    internal IEnumerable<RereadPart> RereadStore(int shard) => _stores[shard].Reread();

    /// <summary>The views of all groups, by group number.</summary>
    public IReadOnlyList<GroupView> Views => _replicas.Directory.Views;

    public GroupView Meta => Views[(int)NodeConfiguration.MetaGroup];

    internal NodeConfiguration Configuration => _configuration;

    /// <summary>The members of the cluster as this node knows them. A change replaces the object.</summary>
    public Membership Members => _members;

    /// <summary>The data groups of the cluster as this node knows them. A change replaces the object.</summary>
    public GroupMap Groups => _replicas.Map;

    /// <summary>Feature level that the groups may be raised to: <see cref="Engine.State.FeatureLevel"/>.</summary>
    public int FeatureLevel => _featureLevel;

    /// <inheritdoc cref="ShardHost.LeaderChanges"/>
    internal ConcurrentQueue<LeaderChange> LeaderChanges => _host.LeaderChanges;

    /// <summary>Receives the events of the node; null until the node has an owner.</summary>
    internal INodeOwner? Owner { get; set; }

    /// <summary>Null until the node has an owner.</summary>
    public OpenCalls? OpenCalls { get; internal set; }

    /// <summary>Stops the node step by step.</summary>
    internal NodeShutdown Shutdown { get; }

    internal PeerRefusals Refusals { get; } = new();

    internal UpgradeWait UpgradeWait { get; }

    /// <summary>Messages and questions to the other nodes.</summary>
    public PeerMessages Messages { get; }

    /// <summary>Readiness of the node. The owner must call <see cref="NodeReadiness.Sample"/>.</summary>
    public NodeReadiness Readiness { get; }

    public MemoryBudget Memory => _configuration.Memory.Budget;

    public TenantWeights Weights { get; set; } = TenantWeights.Equal;

    /// <summary>Feature levels and program versions of the cluster, this node and its peers.</summary>
    public PeerVersions Versions { get; }

    /// <summary>Returns the program version of a node; null if the node has not connected since this one started.</summary>
    public string? ProgramOf(ulong node) => node == _configuration.Self ? PeerVersions.Program : Versions.ProgramOf(node);

    /// <summary>
    /// Returns the reason why a node accepts no writes or no leadership; null if none is known. A problem of another node's disk is
    /// known only while this node leads groups in which that node votes.
    /// </summary>
    public string? ProblemOf(ulong node) => LeadershipProblemOf(node) ?? ShortageOf(node) switch
    {
        null => null,
        { IsFull: true } => $"{MemoryShortage.ReasonPrefix}its budget is used up, so its groups accept no more data",
        _ => $"{MemoryShortage.ReasonPrefix}its budget is nearly used up, so its groups accept no more data of its largest tenants",
    };

    /// <summary>True if this node or a connected peer is short of memory.</summary>
    public bool IsAnyNodeShort => Memory.Shortage is not null || !_configuration.Memory.Peers.IsEmpty;

    public MemoryShortage? ShortageOf(ulong node) => node == _configuration.Self ? Memory.Shortage : _configuration.Memory.ShortageOfPeer(node);

    private long CountBytesForPeers()
    {
        var bytes = Messages.WaitingBytes;
        var members = _members.Members;
        for (var i = 0; i < members.Count; i++)
            bytes += members[i].Number == _configuration.Self ? 0 : _transport.QueuedBytes(members[i].Number);
        return bytes;
    }

    /// <summary>True if <see cref="ProblemOf"/> describes a shortage of memory.</summary>
    public bool LacksOnlyMemory(ulong node) => ShortageOf(node) is not null && LeadershipProblemOf(node) is null;

    private string? LeadershipProblemOf(ulong node)
    {
        if (node == _configuration.Self)
        {
            return StopReason ?? _shards.Select(s => s.Context.Health.RefusalOfProposals?.Reason).FirstOrDefault(r => r is not null)
                ?? (_shards.Any(s => s.Context.Health.IsStalling) ? "this node keeps stalling: a shard stands still for most of the time" : null);
        }

        var led = Views.Where(v => v.Leader == _configuration.Self && v.Configuration.Voters.Any(r => ReplicaId.NodeOf(r) == node)).ToList();
        return led.Count > 0 && led.TrueForAll(v => v.Unwilling.Contains(node))
            ? "it accepts no leadership: its disk is full or does not answer, it keeps stalling, or it is about to stop" : null;
    }

    /// <summary>True while the connection to a peer stands.</summary>
    public bool IsConnected(ulong peer) => peer == _configuration.Self || _transport.IsConnected(peer);

    /// <summary>
    /// Returns the end of the connection to a peer, in milliseconds since the Unix epoch by this node's wall clock; null while the
    /// connection stands, and before the first one.
    /// </summary>
    internal long? DisconnectedAt(ulong peer) => _peerEvents.DisconnectedAt(peer);

    /// <summary>
    /// Reactors that can serve clients' sockets, so that a request stays on one thread; empty on systems without
    /// reactors.
    /// </summary>
    public IReadOnlyList<Reactor> Reactors => Reactor.HasSockets ? _driver.Reactors : [];

    /// <summary>
    /// Returns the reactor that should serve a client whose requests go to one group. It may change while the client is
    /// connected. Null on systems without reactors.
    /// </summary>
    /// <param name="client">Any number that differs between clients.</param>
    public Reactor? ReactorOf(uint group, long client) => Reactor.HasSockets ? _driver.ReactorOf(group, client) : null;

    /// <summary>The shards, for simulations.</summary>
    internal IReadOnlyList<Shard> Shards => _shards;

    /// <summary>Starts the shards and the log. The creator of the transport starts it afterwards.</summary>
    public void Start() => _driver.Start(_shards, _writer, failure =>
    {
        Shutdown.Fail(failure);
        _driverFailed.TrySetResult();
    });

    /// <summary>Closes the started transport if a shard or the log fails. Peers would take a connected node for busy, and wait for it.</summary>
    internal async Task DisconnectOnFailureAsync()
    {
        await _driverFailed.Task.ConfigureAwait(false);
        await _transportClosed.Value.ConfigureAwait(false);
    }

    /// <summary>Closes the transport of a removed node, whose replicas could form a majority with those of other removed nodes.</summary>
    internal Task DisconnectIfRemovedAsync() => Shutdown.IsRemoved ? _transportClosed.Value : Task.CompletedTask;

    public void Submit(Operation operation)
    {
        // Checked on the caller's thread: an exception must not reach the shard's.
        if (operation.Command.Length < CommandEnvelope.Size && operation is not ReplicaChange)
            throw new ArgumentException(
                $"The operation's command is {operation.Command.Length} bytes long; an encoded command has at least {CommandEnvelope.Size}.",
                    nameof(operation));
        if (operation.TryPassToRouter())
            return;
        if (operation.IsTransaction)
        {
            _transactions.Run(operation);
            return;
        }

        operation.Begin(this);
        if (operation.Route == PartitionRoute.Unknown)
            operation.CompleteAsMoved();
        // The group of a delayed operation may be known when that is due.
        else if (operation.NotBefore == 0 && !_replicas.Directory.TryGet(operation.Group, out _))
            operation.CompleteWithoutGroup();
        else if (_isRefusing)
            operation.Complete(OperationStatus.Unavailable, new(RefusalKind.Stopping, StopReason!));
        else
            _shards[NodeConfiguration.ShardOf(operation.Group, _shards.Length)].Inbox.Post(operation);
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        return _replicas.Directory.TryGet(route.Group, out var entry) && !Groups.IsLost(route.Group) && !Shutdown.IsRemoved
            && entry.View.TryRead(route.Partition, key, _clock.Now, value, out found, out header);
    }

    public bool TryGuessLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        return _replicas.Directory.TryGet(route.Group, out var entry) && entry.View.TryGuess(route.Partition, key, value, out found, out header);
    }

    public ulong ReadLocalStamp(uint group) => _replicas.Directory.TryGet(group, out var entry) ? entry.View.ReadStamp(_clock.Now) : 0;

    public bool TryScanLocal(PartitionRoute route, ReadOnlySpan<byte> command, PooledBuffer result)
    {
        using var scan = _localScans.Enter();
        return scan.IsAdmitted && _replicas.Directory.TryGet(route.Group, out var entry) && !Groups.IsLost(route.Group) && !Shutdown.IsRemoved
            && entry.View.TryScan(route.Partition, command, _clock.Now, result);
    }

    /// <summary>
    /// Allows the groups that this node leads to be raised to a feature level, once every member has recorded it in its
    /// data directory. A lower level than before changes nothing.
    /// </summary>
    public void SetFeatureLevel(int level)
    {
        if (level <= _featureLevel)
            return;
        _featureLevel = level;
        Versions.NotifyChanged();
        foreach (var shard in _shards)
            shard.Inbox.Post(shard.Context.Replicas.ScheduleAll);
    }

    /// <summary>True once an upgrade has waited long for a member. Unused groups then accept writes without the level.</summary>
    internal bool HasUpgradeStalled => _hasUpgradeStalled;

    internal void OnUpgradeStalled()
    {
        _hasUpgradeStalled = true;
        foreach (var shard in _shards)
            shard.Inbox.Post(shard.Context.Replicas.ScheduleAll);
    }

    /// <summary>Sets whether the node is warming up. Balancing gives it no leadership meanwhile.</summary>
    internal void SetWarmingUp(bool isWarmingUp)
    {
        foreach (var shard in _shards)
            shard.Inbox.Post(() => shard.Balancer.SetWarmingUp(isWarmingUp));
    }

    /// <summary>
    /// Accepts only nodes whose programs know a feature level. Nodes with an earlier program are disconnected before
    /// this method returns.
    /// </summary>
    public async Task RefuseOlderAsync(int level)
    {
        Versions.ClusterLevel = level;
        foreach (var member in Members.Members.Where(m => m.Number != _configuration.Self && (Versions.VersionOf(m.Number)?.Level ?? level) < level))
        {
            await _transport.RemovePeerAsync(member.Number).ConfigureAwait(false);
            SetPeer(member);
        }
    }

    /// <summary>
    /// Replaces the data groups of the cluster by a later version: first on this node's disk, then the node creates
    /// replicas of new groups and removes those of former ones.
    /// </summary>
    /// <returns>False, without a change, if the version is not later.</returns>
    /// <exception cref="Engine.Io.DiskFullException">There is no space; nothing changed.</exception>
    /// <exception cref="IOException">The disk failed; the node stops.</exception>
    public async Task<bool> SetGroupsAsync(GroupMap groups)
    {
        if (!TrySave(() => _replicas.TryReplace(groups)))
            return false;
        await _shards.RunOnEachAsync(Failure, _replicas.ApplyGroups, System.Threading.Timeout.InfiniteTimeSpan).ConfigureAwait(false);
        return true;
    }

    /// <summary>
    /// Like <see cref="SetGroupsAsync"/>, but does not wait for the shards. For simulations, which have a single
    /// thread.
    /// </summary>
    internal void BeginSetGroups(GroupMap groups)
    {
        if (!TrySave(() => _replicas.TryReplace(groups)))
            return;
        foreach (var shard in _shards)
            shard.Inbox.Post(() => _replicas.ApplyGroups(shard, static () => { }));
    }

    /// <summary>
    /// Replaces the members of the cluster by a later version. First they are saved, because a node that forgot a peer
    /// would not recognise it. Then the transport connects to new members and disconnects from former ones. Then the
    /// shards use them, each from its next turn.
    /// The voters of a group do not change by this: see <see cref="ChangeReplicasAsync"/>.
    /// </summary>
    /// <returns>False, without a change, if the version is not later.</returns>
    /// <exception cref="ArgumentException">This node is not a member, or an address is invalid; nothing changed.</exception>
    /// <exception cref="Engine.Io.DiskFullException">There is no space; nothing changed.</exception>
    /// <exception cref="IOException">The disk failed; the node stops.</exception>
    public async Task<bool> SetMembersAsync(Membership members)
    {
        if (members.Find(_configuration.Self) is null)
            throw new ArgumentException($"node {_configuration.Self} runs, and is none of the members", nameof(members));
        foreach (var member in members.Members)
            PeerAddress.Parse(member.Number, member.Address);
        List<Task> removals;
        lock (_memberList)
        {
            var before = _memberList.Current;
            if (!TrySave(() => _memberList.TryReplace(members)))
                return false;
            foreach (var member in members.Members)
                SetPeer(member);
            removals = [.. before.Members.Where(m => members.Find(m.Number) is null).Select(m => _transport.RemovePeerAsync(m.Number))];
        }

        await Task.WhenAll(removals).ConfigureAwait(false);
        // Another call may have set later members.
        _members = _memberList.Current;
        _peerEvents.OnMembersChanged(_members);
        foreach (var shard in _shards)
            shard.Inbox.Post(static () => { });
        return true;
    }

    /// <summary>Dials a member at another address from now on. The version of the members stays.</summary>
    /// <exception cref="IOException">The disk failed; the node stops.</exception>
    internal void SetAddress(Member member)
    {
        lock (_memberList)
        {
            if (_memberList.Current.Find(member.Number) is null)
                return;
            TrySave(() =>
            {
                _memberList.SetAddresses([member]);
                return true;
            });
            SetPeer(member);
            _members = _members.WithAddresses([member]);
        }
    }

    /// <summary>
    /// Changes the replicas of a group, if this node leads it. Several steps are one change, with a joint configuration
    /// (Raft thesis, 4.3). One change at a time.
    /// A node that is added gets a new replica, also if it had one before. As a learner the replica delays no commit
    /// while it catches up.
    /// Completes when the change is committed, or with the reason for the failure. It always completes, because a
    /// leader without a quorum steps down.
    /// </summary>
    /// <param name="steps">The change for each node, by its number; each node once.</param>
    public Task<ReplicaChangeResult> ChangeReplicasAsync(uint group, params IReadOnlyList<(ConfigurationStep Step, ulong Node)> steps)
    {
        var ended = new TaskCompletionSource<ReplicaChangeResult>(TaskCreationOptions.RunContinuationsAsynchronously);
        Submit(new ReplicaChange(group, steps, ended.SetResult));
        return ended.Task;
    }

    /// <summary>Stops the node with a reason, in one sentence.</summary>
    public void Fail(string reason) => Shutdown.Fail(new InvalidOperationException(reason));

    /// <summary>Stops the node because of an error.</summary>
    internal void Fail(Exception reason) => Shutdown.Fail(reason);

    /// <summary>
    /// Takes a checkpoint of the present state, so that the next start replays nothing; false after the time limit, or if the disk
    /// is full.
    /// </summary>
    public async Task<bool> CheckpointAsync(TimeSpan atMost)
    {
        var isRefused = false;
        var isComplete = await _shards.RunOnEachAsync(Failure, (shard, done) => shard.Checkpoints.WhenSaved(isSaved =>
        {
            if (!isSaved)
                Volatile.Write(ref isRefused, true);
            done();
        }), atMost).ConfigureAwait(false);
        return isComplete && !Volatile.Read(ref isRefused);
    }

    /// <summary>Lets the stop leave a short log to the next start. Call it after the last checkpoint.</summary>
    internal Task ShortenLogAsync(TimeSpan atMost)
    {
        _writer.ShrinksAtFinish = true;
        return _shards.RunOnEachAsync(Failure, static (shard, done) => shard.Checkpoints.RepeatIfLong(done), atMost);
    }

    /// <summary>Counts the keys in this node's replicas of some groups; null after the time limit.</summary>
    internal async Task<KeyCounts?> CountKeysAsync(IReadOnlySet<uint> groups, TimeSpan atMost)
    {
        var counts = new KeyCounts();
        var isComplete = await _shards.RunOnEachAsync(Failure, (shard, done) =>
        {
            foreach (var replica in shard.Context.Replicas.Where(r => groups.Contains(r.Group)))
            {
                lock (counts)
                    counts.Add(replica.Machine);
            }

            done();
        }, atMost).ConfigureAwait(false);
        return isComplete ? counts : null;
    }

    /// <summary>Stops everything, ends all waiting requests and closes the files.</summary>
    public async ValueTask DisposeAsync()
    {
        if (!Shutdown.TryBeginClose())
            return;
        await Shutdown.WaitForPartAsync(_transportClosed.Value).ConfigureAwait(false);
        await _driver.StopAsync("the node stopped").ConfigureAwait(false);
        _writer.Dispose();
        foreach (var store in _stores)
            store.Dispose();
        _log.Dispose();
    }

    private string? StopReason => Shutdown.StopReason;

    private void SetPeer(Member member)
    {
        if (member.Number != _configuration.Self)
            _transport.SetPeer(PeerAddress.Parse(member.Number, member.Address) with { Name = member.Name });
    }

    private bool TrySave(Func<bool> replace)
    {
        try
        {
            return replace();
        }
        catch (IOException e) when (e is not Engine.Io.DiskFullException)
        {
            // The file may contain either version.
            Shutdown.Fail(e);
            throw;
        }
    }
}
