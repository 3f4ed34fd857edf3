using System.Diagnostics;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.Store;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Store;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>
/// One shard with one group. The test runs its turns and controls disk, store and clock. The node is alone in its
/// cluster, or has peers that are never heard.
/// </summary>
internal sealed class ShardFixture : IShardHost, IClock, ITransport, IDisposable
{
    private readonly HashSet<ulong> _connected = [];
    private readonly WriteAheadLog _log;
    private readonly Queue<(WalBatch Batch, IWalCompletion Target)> _held = [];
    private long _now;

    public ShardFixture(
        int members = 1, long quiesceAfter = 0, long retainedLogBytes = 64 << 20, long electionTimeout = 300_000_000, ILogger? logger = null,
        long maxKeptCutBytes = 1 << 30, int sliceWork = 1024, long longCommandBytes = 0, long largeWriteBytes = 0,
        IReadOnlyDictionary<string, Engine.State.Execution.CustomCode>? commands = null, long memoryBytes = long.MaxValue,
        long? minCheckpointCost = null, IStateStore? store = null)
    {
        Store = new FaultyStore(store);
        var configuration = new NodeConfiguration
        {
            Self = 1,
            Founders = members,
            Groups = 1,
            Shards = 1,
            Raft = new RaftOptions { Self = 1, QuiesceAfter = quiesceAfter, ElectionTimeout = electionTimeout },
            Seed = 1,
            Memory = new(new Engine.Budgets.MemoryBudget(() => memoryBytes, 1)),
            CustomCommands = commands,
            SliceWork = sliceWork,
            MaxLongCommandBytes = longCommandBytes,
            MaxLargeWriteBytes = largeWriteBytes,
            CheckpointBytes = 256 << 20,
            MinCheckpointCost = minCheckpointCost,
            RetainedLogBytes = retainedLogBytes,
            MaxKeptCutBytes = maxKeptCutBytes,
        };
        _log = WriteAheadLog.Open(new SimulatedFileSystem(), "/node/wal", new WalOptions { SegmentSize = 65536, FirstSegmentSize = 65536 },
            new WalIdentity(Guid.Empty, 1));
        Members = new Membership(1, Enumerable.Range(1, members).Select(n => new Member((ulong)n, $"n{n}", "")));
        Shard = new Shard(0, configuration, this, Store, this, new WallClocks(configuration, Members, this, NullLogger.Instance), this,
            logger ?? NullLogger.Instance, null);
        Replica = ReplicaRecovery.Recover(Shard.Context, 1, null, First, Store, _log);
        Shard.Add(Replica);
    }

    public Shard Shard { get; }

    public Replica Replica { get; }

    public FaultyStore Store { get; }

    /// <summary>The members of the cluster from the next turn on.</summary>
    public Membership Members { get; set; }

    /// <summary>Items of unknown kinds.</summary>
    public List<(ulong Peer, string What, int Kind)> UnknownItems { get; } = [];

    /// <summary>Versions of the group map that peers have reported.</summary>
    public List<(ulong Peer, ulong Version)> GroupsRead { get; } = [];

    /// <summary>Feature level of the cluster.</summary>
    public int FeatureLevel { get; set; }

    /// <summary>True if the shard stops waiting for a long command that makes no access.</summary>
    public bool IsRealTime { get; set; }

    /// <summary>The weights of the tenants.</summary>
    public TenantWeights Weights { get; set; } = TenantWeights.Equal;

    /// <summary>The cluster's groups.</summary>
    public GroupMap Groups { get; set; } = GroupMap.CreateFirst(1, 1);

    /// <summary>The feature level that the programs of the other nodes know.</summary>
    public int PeerLevel { get; set; } = RaftKv.Engine.State.FeatureLevel.Current;

    int IShardHost.LevelOf(ulong node) => PeerLevel;

    void IShardHost.Submit(Operation operation)
    {
        operation.Begin();
        Shard.Inbox.Post(operation);
    }

    /// <summary>True if peers can be heard.</summary>
    public bool IsConnected { get; set; }

    /// <summary>Maximum length of a frame to peers.</summary>
    public int MaxFrameBytes { get; set; } = 64 << 20;

    /// <summary>Free and used bytes in the queue to each peer.</summary>
    public long FreeBytes { get; set; } = 128 << 20;

    public long QueuedBytes { get; set; }

    /// <summary>Number of further frames that the queues drop.</summary>
    public int DroppedFrames { get; set; }

    /// <summary>Called for every frame that is sent.</summary>
    public SentFrame? OnSent { get; set; }

    public delegate void SentFrame(ulong peer, ReadOnlySpan<byte> frame);

    /// <summary>True if the log's disk does not answer.</summary>
    public bool DiskHangs { get; set; }

    /// <summary>Number of bytes that the log's disk has accepted.</summary>
    public long LogProgress { get; set; }

    /// <summary>
    /// Background work that the shard has started since this was set, and that has not run yet; null while such work
    /// runs at once.
    /// </summary>
    public Queue<Action>? Background { get; set; }

    /// <summary>Frames that were sent, or would have been with a connection.</summary>
    public List<(ulong Peer, byte[] Frame)> Sent { get; } = [];

    /// <summary>The failure with which the shard stopped its node.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>How often the shard has reported that its groups became available or unavailable.</summary>
    public int HealthChanges { get; private set; }

    public long Now => _now;

    public long UnixMilliseconds => _now / 1_000_000;

    /// <summary>Lets time pass in small steps, with a turn at each.</summary>
    public void Run(int milliseconds)
    {
        for (var passed = 0; passed < milliseconds; passed++)
        {
            Pass(1);
            Shard.RunTurn();
        }
    }

    /// <summary>Lets time pass.</summary>
    public void Pass(int milliseconds) => _now += milliseconds * 1_000_000L;

    /// <summary>The log's disk answers again: all delayed writes are durable.</summary>
    public void DiskAnswers()
    {
        DiskHangs = false;
        while (_held.TryDequeue(out var held))
            ((IShardHost)this).PostToLog(held.Batch, held.Target);
    }

    /// <summary>Adds a group between two turns.</summary>
    public Replica AddGroup(uint group)
    {
        var replica = ReplicaRecovery.Recover(Shard.Context, group, null, First, Store, _log);
        Shard.Add(replica);
        return replica;
    }

    public TestOperation Write(string key, string value, uint group = 1)
    {
        var operation = New(OperationKind.Write, group);
        PutCommand.Encode(operation.Command, System.Text.Encoding.UTF8.GetBytes(key), System.Text.Encoding.UTF8.GetBytes(value));
        Shard.Inbox.Post(operation);
        return operation;
    }

    public TestOperation Delete(string key)
    {
        var operation = New(OperationKind.Write);
        DeleteCommand.Encode(operation.Command, System.Text.Encoding.UTF8.GetBytes(key));
        Shard.Inbox.Post(operation);
        return operation;
    }

    public TestOperation Read(string key, uint group = 1)
    {
        var operation = New(OperationKind.Read, group);
        GetCommand.Encode(operation.Command, System.Text.Encoding.UTF8.GetBytes(key));
        Shard.Inbox.Post(operation);
        return operation;
    }

    /// <summary>Submits any query.</summary>
    public TestOperation Query(Action<PooledBuffer> encode)
    {
        var operation = New(OperationKind.Read);
        encode(operation.Command);
        Shard.Inbox.Post(operation);
        return operation;
    }

    /// <summary>Submits any command.</summary>
    public TestOperation Ask(Action<PooledBuffer> encode, uint group = 1)
    {
        var operation = New(OperationKind.Write, group);
        encode(operation.Command);
        Shard.Inbox.Post(operation);
        return operation;
    }

    /// <summary>Submits any command, and runs turns until it is answered.</summary>
    public byte[] Answer(Action<PooledBuffer> encode, uint group = 1)
    {
        var operation = Ask(encode, group);
        while (operation.CompletedAt < 0)
            Shard.RunTurn();
        return operation.Result.Span.ToArray();
    }

    /// <summary>Connects a peer.</summary>
    public void Connect(ulong peer)
    {
        _connected.Add(peer);
        Shard.Inbox.Post(new ShardEvent(ShardEventKind.PeerConnected, null, peer));
        Shard.RunTurn();
    }

    /// <summary>Disconnects a peer.</summary>
    public void Disconnect(ulong peer)
    {
        _connected.Remove(peer);
        Shard.Inbox.Post(new ShardEvent(ShardEventKind.PeerDisconnected, null, peer));
        Shard.RunTurn();
    }

    /// <summary>Delivers a peer's message.</summary>
    public void Hear(Message message)
    {
        Receive(message);
        Shard.RunTurn();
    }

    /// <summary>Delivers a peer's message with the next turn.</summary>
    public void Receive(Message message, uint group = 1)
    {
        var frame = new PooledBuffer();
        frame.Write([(byte)FrameKind.Raft]);
        MessageCodec.Write(frame, group, message);
        Shard.Inbox.Post(message.From, frame);
    }

    /// <summary>Delivers a leader's answer to a forwarded request.</summary>
    public void HearAnswer(ulong peer, ulong request, ForwardAnswer answer, ReadOnlySpan<byte> result, uint group = 1)
    {
        var frame = new PooledBuffer();
        frame.Write([(byte)FrameKind.ForwardAnswer]);
        ForwardCodec.WriteAnswer(frame, group, request, answer, result);
        Shard.Inbox.Post(peer, frame);
        Shard.RunTurn();
    }

    /// <summary>Delivers a request that a peer has forwarded.</summary>
    public void HearRequest(
        ulong peer, ulong request, bool isFirst, ReadOnlySpan<byte> command, in ActivityContext trace = default, bool skipsQueue = false)
    {
        var frame = new PooledBuffer();
        frame.Write([(byte)FrameKind.Forward]);
        ForwardCodec.WriteRequest(frame, 1, request, isFirst, command, trace, skipsQueue);
        Shard.Inbox.Post(peer, frame);
        Shard.RunTurn();
    }

    /// <summary>The answers to peers, in order.</summary>
    public List<(ulong Request, ForwardAnswer Answer)> Answers()
    {
        var answers = new List<(ulong, ForwardAnswer)>();
        foreach (var (_, frame) in Sent.Where(s => s.Frame[0] == (byte)FrameKind.ForwardAnswer))
        {
            ReadOnlySpan<byte> items = frame.AsSpan(1);
            while (ForwardCodec.TryReadAnswer(ref items, out _, out var request, out var answer, out _))
                answers.Add((request, answer));
        }

        return answers;
    }

    /// <summary>Returns the result that a peer's request has got.</summary>
    public byte[] ResultFor(ulong request)
    {
        foreach (var (_, frame) in Sent.Where(s => s.Frame[0] == (byte)FrameKind.ForwardAnswer))
        {
            ReadOnlySpan<byte> items = frame.AsSpan(1);
            while (ForwardCodec.TryReadAnswer(ref items, out _, out var number, out var answer, out var result))
            {
                if (number == request && answer == ForwardAnswer.Done)
                    return result.ToArray();
            }
        }

        throw new InvalidOperationException($"Request {request} has no result.");
    }

    /// <summary>Removes and returns the requests that were forwarded to a peer, in order.</summary>
    public List<(ulong Request, byte[] Command)> TakeForwards(ulong peer)
    {
        var forwards = new List<(ulong, byte[])>();
        foreach (var (to, frame) in Sent)
        {
            if (to != peer || frame[0] != (byte)FrameKind.Forward)
                continue;
            ReadOnlySpan<byte> items = frame.AsSpan(1);
            while (ForwardCodec.TryReadRequest(ref items, out _, out var request, out _, out var command))
                forwards.Add((request, command.ToArray()));
        }

        Sent.Clear();
        return forwards;
    }

    public void Dispose()
    {
        _log.Dispose();
        Store.Dispose();
    }

    void IShardHost.PostToLog(WalBatch batch, IWalCompletion target)
    {
        if (DiskHangs)
        {
            _held.Enqueue((batch, target));
            return;
        }

        _log.Write(batch);
        target.OnDurable(batch);
    }

    void IShardHost.RunInBackground(Action work, Action<Exception?> end)
    {
        if (Background is not null)
        {
            Background.Enqueue(Run);
            return;
        }

        Run();

        void Run()
        {
            work();
            end(null);
        }
    }

    void IShardHost.OnLogRefuses(int shard, bool refuses)
    {
        // There is no other shard.
    }

    void IShardHost.OnTransfersEnded()
    {
    }

    void IShardHost.OnHealthChanged() => HealthChanges++;

    void IShardHost.OnUnknownItem(ulong peer, string what, int kind) => UnknownItems.Add((peer, what, kind));

    void IShardHost.OnGroupsRead(ulong peer, ulong version) => GroupsRead.Add((peer, version));

    void IShardHost.OnCatalogueChanged()
    {
    }

    void IShardHost.OnFailure(Exception failure) => Failure = failure;

    private Configuration First => new() { Voters = [.. Members.Members.Select(m => m.Number)] };

    int ITransport.MaxFrameBytes => MaxFrameBytes;

    long ITransport.FreeBytes(ulong peer) => FreeBytes;

    long ITransport.QueuedBytes(ulong peer) => QueuedBytes;

    bool ITransport.Send(ulong peer, PooledBuffer frame, bool isBulk)
    {
        if (DroppedFrames > 0)
        {
            DroppedFrames--;
            frame.Dispose();
            return false;
        }

        OnSent?.Invoke(peer, frame.Span);
        Sent.Add((peer, frame.Span.ToArray()));
        frame.Dispose();
        return IsConnected || _connected.Contains(peer);
    }

    void ITransport.SetPeer(PeerAddress address)
    {
        // The test makes the connections.
    }

    Task ITransport.RemovePeerAsync(ulong peer) => Task.CompletedTask;

    bool ITransport.IsConnected(ulong peer) => IsConnected || _connected.Contains(peer);

    ValueTask IAsyncDisposable.DisposeAsync() => ValueTask.CompletedTask;

    private TestOperation New(OperationKind kind, uint group = 1) =>
        new() { Route = new PartitionRoute(group, 0), Kind = kind, Deadline = _now + 5_000_000_000, Shard = Shard };

    /// <summary>An operation that records its completion.</summary>
    internal sealed class TestOperation : Operation
    {
        public bool IsPacedRenewal { get; set; }

        internal override bool SkipsFairQueue => IsPacedRenewal;

        public required Shard Shard { get; init; }

        /// <summary>Time of the turn that completed it.</summary>
        public long CompletedAt { get; private set; } = -1;

        /// <summary>Bytes of the longest result that the caller takes now; null for any.</summary>
        public int? Room { get; init; }

        protected internal override bool NeedsResultLength => Room is not null;

        protected internal override bool HasRoom(int resultBytes) => !(resultBytes > Room);

        protected internal override void OnCompleted() => CompletedAt = Shard.Context.Now;
    }

    /// <summary>A store with a disk that can be full.</summary>
    internal sealed class FaultyStore(IStateStore? inner = null) : IStateStore
    {
        private readonly IStateStore _store = inner ?? new MemoryStateStore();

        public bool IsDiskFull { get; set; }

        /// <summary>True if the disk has space, but is slower than the writes.</summary>
        public bool IsDiskSlow { get; set; }

        /// <summary>Bytes that memory still accepts while the disk is full or slow.</summary>
        public long Room { get; set; }

        public bool HasRoomFor(long bytes) => !(IsDiskFull || IsDiskSlow) || bytes <= Room;

        /// <summary>True if the memory is used up, although the disk is not full.</summary>
        public bool IsBehind { get; set; }

        public bool WouldBlock(long bytes) => IsBehind;

        /// <summary>Returns the memory of the indexes; null for none.</summary>
        public Func<long>? MeasureIndexes { get; set; }

        public long FrozenIndexBytes { get; set; }

        public long IndexBytes => MeasureIndexes?.Invoke() ?? 0;

        public string? CompactionDamage { get; set; }

        public IReadOnlyList<LostRecord> LostRecords { get; set; } = [];

        public bool IsCompactionOverdue { get; set; }

        public bool IsShortOfSpace { get; set; }

        public bool IsSpaceCritical { get; set; }

        public bool IsCompactionBehind { get; set; }

        public DiskRoom DiskRoom { get; set; } = DiskRoom.Unlimited;

        public DiskRoom MeasureRoom() => DiskRoom;

        /// <summary>True to request a checkpoint in the next spare time.</summary>
        public bool HasObsoleteFiles { get; set; }

        public bool HasReclaimableSpace { get; private set; }

        public void OnSpareTime() => HasReclaimableSpace = HasObsoleteFiles;

        public bool ReclaimSpace()
        {
            HasReclaimableSpace = HasObsoleteFiles = false;
            return true;
        }

        /// <summary>Number of further checkpoints that find no space.</summary>
        public int RefusedCheckpoints { get; set; }

        public IReadOnlyCollection<uint> Groups => _store.Groups;

        /// <summary>The state of the group that was opened last, to intercept its calls.</summary>
        public InterposedState? State { get; private set; }

        public IGroupState Open(uint group) => State = new InterposedState(_store.Open(group));

        public void Drop(uint group) => _store.Drop(group);

        public bool TryBeginCheckpoint() => _store.TryBeginCheckpoint();

        public CompletedCheckpoint? PollCheckpoint()
        {
            var completed = _store.PollCheckpoint();
            if (completed is null || RefusedCheckpoints == 0)
                return completed;
            RefusedCheckpoints--;
            throw new DiskFullException("There is no space left (injected).");
        }

        public void Dispose() => _store.Dispose();
    }
}
