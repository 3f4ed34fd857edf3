using System.Collections.Concurrent;
using DotNext.Threading;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// A running node: its shards, their log and stores, and the transport to the peers. Created from open parts, which it
/// owns and closes. Thread-safe.
/// </summary>
/// <remarks>Invariant: no store is closed while a thread reads from it (ThreadedDriverTests).</remarks>
public sealed partial class NodeRuntime : IOperationExecutor, ITransportHandler, IShardHost, IAsyncDisposable
{
    private const int MaxLeaderChanges = 10_000;
    private const string Removed = "this node was removed from the cluster";

    private readonly NodeConfiguration _configuration;
    private readonly IClock _clock;
    private readonly WriteAheadLog _log;
    private readonly WalWriter _writer;
    private readonly IReadOnlyList<IStateStore> _stores;
    private readonly ILogger _logger;
    private readonly Shard[] _shards;
    private readonly ReplicaSet _replicas;
    private readonly NodeTransactions _transactions;
    private readonly WallClocks _wallClocks;
    private readonly ClockKeeper _clockKeeper;
    private readonly TaskCompletionSource<string> _failure = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ITransport _transport;
    private readonly INodeDriver _driver;
    private readonly MemberList _memberList;
    private readonly NodeInstruments? _instruments;
    private readonly PeerRefusals _refusals = new();
    private readonly UnknownItems _unknown;
    private readonly ConcurrentDictionary<ulong, ulong> _groupsRead = [];
    private readonly ConcurrentDictionary<ulong, long> _disconnectedAt = [];
    private volatile Membership _members;
    private volatile int _featureLevel;
    private volatile bool _isRefusing;
    private volatile bool _isDraining;
    private volatile bool _isRemoved;
    private volatile TaskCompletionSource _transfersEnded = NewSignal();
    private int _disposed;

    /// <summary>Recovers all groups from log and stores. Nothing runs before <see cref="Start"/>.</summary>
    /// <param name="clocks">The clocks of the previous run.</param>
    /// <param name="writer">The writer of the log, not started.</param>
    /// <param name="stores">The stores, one for each shard.</param>
    /// <param name="versions">Feature levels and program versions, shared with the transport.</param>
    /// <param name="transport">
    /// Creates the transport, with this node as its handler. The transport must not call the handler before it is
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
        _instruments = instruments;
        _logger = loggers.CreateLogger<NodeRuntime>();
        _unknown = new UnknownItems(_logger);
        _transactions = new NodeTransactions(this);
        Versions = versions;
        _transport = transport(this);
        // A frame must have room for several entries, and for a snapshot chunk, which may exceed its size by one record.
        var share = Math.Max(1, PeerOutbox.LargestCommandIn(_transport.MaxFrameBytes) / 4);
        configuration = configuration with
        {
            SnapshotChunkBytes = Math.Min(configuration.SnapshotChunkBytes, share),
            Raft = configuration.Raft with { MaxAppendBytes = Math.Min(configuration.Raft.MaxAppendBytes, share) },
        };
        (_configuration, _clock, _log, _writer, _stores, _driver) = (configuration, clock, log, writer, stores, driver);
        (_memberList, _members) = (members, members.Current);
        _wallClocks = new WallClocks(configuration, _members, clock, _logger, clocks.Last);
        _clockKeeper = new ClockKeeper(clocks, _wallClocks.Memory, this);
        _shards = new Shard[configuration.Shards];
        _replicas = new ReplicaSet(configuration, groups, _shards, stores, log);
        for (var i = 0; i < _shards.Length; i++)
        {
            var number = i;
            _shards[i] = new Shard(i, configuration, clock, stores[i], _transport, _wallClocks, this, loggers.CreateLogger<Shard>(),
                () => driver.Wake(number));
        }

        Readiness = new NodeReadiness(() => _replicas.Directory, group => Groups.Find(group)?.IsGivenUp(_members) is true,
            () => _failure.Task.IsCompleted ? $"this node failed: {_failure.Task.Result}" : StopReason);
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

    public bool IsLeaderReachable(uint group) => _replicas.Directory.TryGet(group, out var entry) && entry.View.IsLeaderReachable;

    /// <summary>
    /// Returns the milliseconds by which a node's wall clock is ahead of the majority's time; null if either is
    /// unknown.
    /// </summary>
    public long? WallClockErrorOf(ulong node) => IsConnected(node) ? _wallClocks.ConfirmedErrorOf(node) : null;

    /// <summary>Longest command that nodes can send each other, in bytes.</summary>
    public int LongestCommand => PeerOutbox.LargestCommandIn(_transport.MaxFrameBytes);

    /// <summary>Completes with the reason, in a sentence, when the node stops by itself.</summary>
    public Task<string> Failure => _failure.Task;

    /// <summary>
    /// Returns the wall time of a majority at a monotonic time of this node, in milliseconds since the Unix epoch. The
    /// own wall time while the majority's is not known.
    /// </summary>
    internal long WallTimeAt(long monotonic) => _wallClocks.Reference is var offset && offset != LogClock.Unknown
        ? ((monotonic / 1000) + offset) / 1000
        : _wallClocks.Own - ((_clock.Now - monotonic) / 1_000_000);

    /// <summary>True if the node has failed because a store is damaged. The next start replaces the store.</summary>
    internal bool HasDamagedStore { get; private set; }

    /// <inheritdoc cref="WriteAheadLog.Reread"/>
    internal IEnumerable<RereadPart> RereadLog() => _log.Reread();

    /// <inheritdoc cref="WriteAheadLog.IsDamaged"/>
    internal bool IsLogDamaged => _log.IsDamaged;

    /// <inheritdoc cref="IStateStore.Reread"/>
    internal IEnumerable<RereadPart> RereadStore(int shard) => _stores[shard].Reread();

    /// <summary>The views of all groups, by group number.</summary>
    public IReadOnlyList<GroupView> Views => _replicas.Directory.Views;

    public GroupView Meta => Views[(int)NodeConfiguration.MetaGroup];

    /// <summary>The members of the cluster as this node knows them. A change replaces the object.</summary>
    public Membership Members => _members;

    /// <summary>The data groups of the cluster as this node knows them. A change replaces the object.</summary>
    public GroupMap Groups => _replicas.Map;

    /// <summary>Feature level that the groups may be raised to: <see cref="Engine.State.FeatureLevel"/>.</summary>
    public int FeatureLevel => _featureLevel;

    /// <summary>
    /// Changes of leaders that the owner has not recorded yet: <see cref="IShardHost.OnLeaderChanged"/>. Beyond
    /// <see cref="MaxLeaderChanges"/>, further ones are dropped.
    /// </summary>
    internal ConcurrentQueue<LeaderChange> LeaderChanges { get; } = [];

    /// <summary>Called by a shard's thread when the meta group has applied an entry, so the catalogue may have changed.</summary>
    public Action? CatalogueChanged { get; set; }

    /// <summary>
    /// Called with a group and a description when a read has failed because a part of the group's store is damaged. From any thread. Without
    /// it, the node stops.
    /// </summary>
    internal Action<uint, string>? StoreDamaged { get; set; }

    /// <summary>Readiness of the node. The owner must call <see cref="NodeReadiness.Sample"/>.</summary>
    public NodeReadiness Readiness { get; }

    /// <summary>Answers nodes that ask to join: <see cref="ITransportHandler.OnJoinAsync"/>. Without it every node is refused.</summary>
    public Func<ReadOnlyMemory<byte>, IReadOnlyList<string>?, CancellationToken, Task<byte[]>>? Admission { get; set; }

    public TenantWeights Weights { get; set; } = TenantWeights.Equal;

    /// <summary>Feature levels and program versions of the cluster, this node and its peers.</summary>
    public PeerVersions Versions { get; }

    /// <summary>Returns the program version of a node; null if the node has not connected since this one started.</summary>
    public string? ProgramOf(ulong node) => node == _configuration.Self ? PeerVersions.Program : Versions.ProgramOf(node);

    /// <summary>
    /// Returns the reason why a node accepts no writes or no leadership; null if none is known. For another node it is
    /// known only while this node leads groups in which that node votes.
    /// </summary>
    public string? ProblemOf(ulong node)
    {
        if (node == _configuration.Self)
            return StopReason ?? _shards.Select(s => s.Context.Health.RefusalOfProposals).FirstOrDefault(r => r is not null);
        var led = Views.Where(v => v.Leader == _configuration.Self && v.Configuration.Voters.Any(r => ReplicaId.NodeOf(r) == node)).ToList();
        return led.Count > 0 && led.TrueForAll(v => v.Unwilling.Contains(node))
            ? "it accepts no leadership: its disk is full or does not answer, or it is about to stop" : null;
    }

    /// <summary>True while the connection to a peer stands.</summary>
    public bool IsConnected(ulong peer) => peer == _configuration.Self || _transport.IsConnected(peer);

    /// <summary>
    /// Returns the end of the connection to a peer, in milliseconds since the Unix epoch by this node's wall clock; null while the
    /// connection stands, and before the first one.
    /// </summary>
    internal long? DisconnectedAt(ulong peer) => _disconnectedAt.TryGetValue(peer, out var time) ? time : null;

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
    public void Start() => _driver.Start(_shards, _writer, OnFailure);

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
            operation.Complete(OperationStatus.Unavailable, StopReason!);
        else
            _shards[NodeConfiguration.ShardOf(operation.Group, _shards.Length)].Inbox.Post(operation);
    }

    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        (found, header) = (false, default);
        return _replicas.Directory.TryGet(route.Group, out var entry)
            && entry.View.TryRead(route.Partition, key, _clock.Now, value, out found, out header);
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
        await EachShardAsync(_replicas.ApplyGroups, System.Threading.Timeout.InfiniteTimeSpan).ConfigureAwait(false);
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
        _refusals.OnMembersChanged(_members);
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

    /// <summary>Stops the node, because it is no longer a member.</summary>
    /// <param name="advice">The rest of the sentence for the operator.</param>
    public void Leave(string advice)
    {
        _isRemoved = true;
        Fail($"{Removed}; {advice}");
    }

    /// <summary>Stops the node with a reason, in one sentence.</summary>
    public void Fail(string reason) => OnFailure(new InvalidOperationException(reason));

    /// <summary>Stops the node because of an error.</summary>
    internal void Fail(Exception reason) => OnFailure(reason);

    /// <summary>
    /// First step of a stop: transfers the leaderships to nodes that accept them, within a time limit. From then on
    /// this node accepts no leadership and tells others that it stops.
    /// </summary>
    public async Task TransferLeadershipsAsync(TimeSpan atMost, CancellationToken cancellationToken)
    {
        if (Volatile.Read(ref _disposed) != 0)
            return;
        // From now on load balancers see that the node is not ready.
        _isDraining = true;
        PrepareStop();
        try
        {
            for (var ended = _transfersEnded.Task; HasToTransfer; ended = _transfersEnded.Task)
                await ended.WaitAsync(atMost, cancellationToken).ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            // No other node has accepted the remaining leaderships. The node stops although it leads.
        }
    }

    /// <summary>Begins the transfer of all leaderships.</summary>
    internal void PrepareStop()
    {
        foreach (var shard in _shards)
        {
            shard.Balancer.ExpectStop();
            shard.Inbox.Post(shard.PrepareStop);
        }
    }

    /// <summary>True if the node leads groups that another node may take over, after <see cref="PrepareStop"/>.</summary>
    internal bool HasToTransfer => !_failure.Task.IsCompleted && _shards.Any(s => s.Balancer.HasToTransfer);

    /// <summary>Refuses new requests of this node's callers and waits for those under way; false after the time limit.</summary>
    public Task<bool> DrainAsync(TimeSpan atMost)
    {
        _isRefusing = true;
        return EachShardAsync((shard, done) => shard.Idle.Add(done), atMost);
    }

    /// <summary>
    /// Takes a checkpoint of the present state, so that the next start replays nothing; false after the time limit, or if the disk
    /// is full.
    /// </summary>
    public async Task<bool> CheckpointAsync(TimeSpan atMost)
    {
        var isRefused = false;
        var isComplete = await EachShardAsync((shard, done) => shard.Checkpoints.WhenSaved(isSaved =>
        {
            if (!isSaved)
                Volatile.Write(ref isRefused, true);
            done();
        }), atMost).ConfigureAwait(false);
        return isComplete && !Volatile.Read(ref isRefused);
    }

    /// <summary>Counts the keys in this node's replicas of some groups; null after the time limit.</summary>
    internal async Task<KeyCounts?> CountKeysAsync(IReadOnlySet<uint> groups, TimeSpan atMost)
    {
        var counts = new KeyCounts();
        var isComplete = await EachShardAsync((shard, done) =>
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
        _isRefusing = true;
        if (Interlocked.Exchange(ref _disposed, 1) != 0)
            return;
        await _transport.DisposeAsync().ConfigureAwait(false);
        await _driver.StopAsync("the node stopped").ConfigureAwait(false);
        _writer.Dispose();
        foreach (var store in _stores)
            store.Dispose();
        _log.Dispose();
    }

    void ITransportHandler.OnConnected(ulong peer)
    {
        _refusals.OnConnected(peer);
        _disconnectedAt.TryRemove(peer, out _);
        PostToAllShards(new ShardEvent(ShardEventKind.PeerConnected, null, peer));
    }

    void ITransportHandler.OnDisconnected(ulong peer)
    {
        PostToAllShards(new ShardEvent(ShardEventKind.PeerDisconnected, null, peer));
        _disconnectedAt[peer] = _wallClocks.Own;
    }

    Task<byte[]> ITransportHandler.OnJoinAsync(
        ReadOnlyMemory<byte> request, IReadOnlyList<string>? names, CancellationToken cancellationToken) =>
        Admission is { } admission ? admission(request, names, cancellationToken) : Task.FromResult(Array.Empty<byte>());

    void ITransportHandler.OnFrame(ulong peer, PooledBuffer frame)
    {
        if (frame.Length == 0)
        {
            frame.Dispose();
            return;
        }

        if (_shards.Length == 1)
        {
            _shards[0].Inbox.Post(peer, frame);
            return;
        }

        FrameSplitter.Split(frame, _shards.Length, (_shards, peer), static (to, shard, part) => to._shards[shard].Inbox.Post(to.peer, part));
    }

    void ITransportHandler.OnRefused(ulong peer, RefusalCode code, string reason)
    {
        if (_refusals.RecordRefusal(peer, code, _members))
            OnFailure(new InvalidOperationException($"{_members.NameOf(peer)} refuses this node: {reason}"));
    }

    bool IShardHost.IsUpgraded(ulong node) => Versions.VersionOf(node) is not { Level: Engine.State.FeatureLevel.First };

    void IShardHost.OnGroupsRead(ulong peer, ulong version) => _groupsRead.AddOrUpdate(peer, version, (_, before) => Math.Max(before, version));

    void IShardHost.OnClocksCompared() => _clockKeeper.SaveIfChanged(Views);

    void IShardHost.OnUnknownItem(ulong peer, string what, int kind) => _unknown.Add(peer, what, kind);

    bool IShardHost.HasReadGroups(ulong node) => node == _configuration.Self || _groupsRead.GetValueOrDefault(node) >= Groups.Version;

    void IShardHost.PostToLog(WalBatch batch, IWalCompletion target) => _writer.Post(batch, target);

    NodeInstruments? IShardHost.Instruments => _instruments;

    long IShardHost.LogProgress => _writer.Progress;

    bool IShardHost.IsLogDamaged => IsLogDamaged;

    void IShardHost.OnLogRefuses(int shard, bool refuses)
    {
        foreach (var other in _shards)
        {
            if (other.Number != shard)
                other.Inbox.Post(() => other.Context.Health.SetOtherShard(shard, refuses));
        }
    }

    void IShardHost.OnTransfersEnded() => SignalTransfersEnded();

    void IShardHost.RunInBackground(Action work, Action<Exception?> end) => _driver.RunInBackground(() =>
    {
        Exception? failure = null;
        try
        {
            work();
        }
#pragma warning disable CA1031 // the caller receives it
        catch (Exception e)
#pragma warning restore CA1031
        {
            failure = e;
        }

        end(failure);
    });

    void IShardHost.OnHealthChanged() => Readiness.OnHealthChanged();

    void IShardHost.OnLeaderChanged(LeaderChange change)
    {
        if (change.NewLeader == _configuration.Self)
            _instruments?.RecordLeaderChange(change);
        if (LeaderChanges.Count < MaxLeaderChanges)
            LeaderChanges.Enqueue(change);
    }

    void IShardHost.OnCatalogueChanged() => CatalogueChanged?.Invoke();

    void IShardHost.OnDamage(uint group, string damage)
    {
        if (StoreDamaged is { } handler)
            handler(group, damage);
        else
            OnFailure(new StoreDamagedException(damage));
    }

    void IShardHost.OnFailure(Exception failure) => OnFailure(failure);

    private void OnFailure(Exception failure)
    {
        // Set before the result, which others wait for.
        HasDamagedStore |= !_failure.Task.IsCompleted && failure is StoreDamagedException;
        if (!_failure.TrySetResult(failure.Message))
            return;
        _isRefusing = true;
        SignalTransfersEnded();
        LogFailed(failure, failure.Message);
    }

    /// <summary>
    /// Runs an action in a turn of each shard and waits until all have called back; false after the time limit, or if
    /// the node fails.
    /// </summary>
    private async Task<bool> EachShardAsync(Action<Shard, Action> ask, TimeSpan atMost)
    {
        // Not disposed, because a shard may signal it after the wait has ended.
        var left = new AsyncCountdownEvent(_shards.Length);
        foreach (var shard in _shards)
            shard.Inbox.Post(() => ask(shard, () => left.Signal()));
        var all = left.WaitAsync(atMost).AsTask();
        return await Task.WhenAny(all, Failure).ConfigureAwait(false) == all && await all.ConfigureAwait(false);
    }

    private string? StopReason =>
        Volatile.Read(ref _disposed) != 0 ? "this node has stopped" : _isRemoved ? Removed
        : _isRefusing || _isDraining ? "this node is stopping" : null;

    private void SignalTransfersEnded() => Interlocked.Exchange(ref _transfersEnded, NewSignal()).TrySetResult();

    private static TaskCompletionSource NewSignal() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    private void PostToAllShards(in ShardEvent @event)
    {
        foreach (var shard in _shards)
            shard.Inbox.Post(@event);
    }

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
            OnFailure(e);
            throw;
        }
    }

    [LoggerMessage(80, LogLevel.Critical, "the node stops: {reason}")]
    private partial void LogFailed(Exception failure, string reason);
}
