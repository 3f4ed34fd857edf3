using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Testing.Machines;
using RaftKv.Testing.Store;

namespace RaftKv.Testing;

/// <summary>A node of a <see cref="TestCluster"/>, with a disk in memory that survives the node.</summary>
public sealed class TestNode
{
    /// <summary>Time for entries of the test cluster itself, if the test has chosen a shorter timeout for requests.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    private readonly RaftKvOptions _options;
    private readonly NodeClock _clock;
    private readonly TestClock _time;
    private readonly MemoryNetwork _network;
    private readonly MemoryDisk _disk = new();
    private readonly ulong _number;
    private readonly Lock _gate = new();
    private readonly ConcurrentQueue<LockRenewer> _formerRenewers = new();
    private INodeDriver? _driver;

    // Ends the pause; null if the node is not paused.
    private Action? _resume;
    private volatile Task _closed = Task.CompletedTask;
    private volatile bool _isStarted;
    private RaftKvNode _node;

    internal TestNode(ulong number, RaftKvOptions options, TestClock clock, MemoryNetwork network)
    {
        (_number, _options, _time, _clock, _network) = (number, options, clock, new NodeClock(clock), network);
        _node = Create();
    }

    /// <summary>Name of the node: n1, n2 and so on.</summary>
    public string Name => _options.NodeName;

    /// <summary>The node itself. <see cref="RestartAsync"/> replaces it.</summary>
    public RaftKvNode Node => Volatile.Read(ref _node);

    /// <summary>The default tenant, as a service on this node uses it.</summary>
    public Tenant Tenant => Node.DefaultTenant;

    /// <summary>False after <see cref="KillAsync"/>, <see cref="RaftKvNode.StopAsync"/> or a failure, until the node was restarted.</summary>
    public bool IsRunning => _isStarted && !_closed.IsCompleted && !Node.Failure.IsCompleted;

    /// <summary>Number of the node in the cluster.</summary>
    internal ulong Number => _number;

    internal TestCluster Cluster { get; init; } = null!;

    /// <summary>True while the node is paused.</summary>
    internal bool IsPaused => Volatile.Read(ref _resume) is not null;

    /// <summary>True if the node runs and can reach the others.</summary>
    internal bool IsReachable => IsRunning && !IsPaused && !_network.IsIsolated(_number);

    /// <summary>
    /// Ends the node like a killed process: it transfers no leadership and takes no checkpoint. The other nodes notice the end at once.
    /// Requests through this node then end with an <see cref="UnavailableException"/>. Does nothing if the node does not run.
    /// </summary>
    public Task KillAsync()
    {
        lock (_gate)
        {
            if (IsRunning)
            {
                Node.Running.CloseClients();
                _network.Remove(_number);
                Node.Runtime.Fail("the test has killed this node");
            }

            _isStarted = false;
            Resume();
            return Node.StopAsync();
        }
    }

    /// <summary>Starts a killed or stopped node again, with the data that it had.</summary>
    /// <remarks>
    /// <see cref="Node"/> and <see cref="Tenant"/> are new objects, as in a new process. A host that was built with the killed node keeps
    /// that one.
    /// </remarks>
    /// <exception cref="InvalidOperationException">The node runs.</exception>
    public async Task RestartAsync()
    {
        if (IsRunning)
            throw new InvalidOperationException($"Node {Name} runs. Kill or stop it first.");
        await KillAsync().ConfigureAwait(false);
        _formerRenewers.Enqueue(Node.Renewer);
        Volatile.Write(ref _node, Create());
        await StartAsync().ConfigureAwait(false);
    }

    /// <summary>
    /// Suspends the node, like a process that gets no processor time. Requests through it wait until
    /// it continues. After an election timeout the other nodes elect another leader.
    /// </summary>
    /// <exception cref="InvalidOperationException">The node does not run.</exception>
    public void Pause()
    {
        lock (_gate)
        {
            if (!IsRunning)
                throw new InvalidOperationException($"Node {Name} does not run.");
            if (!IsPaused)
                Volatile.Write(ref _resume, INodeSimulator.Current?.Suspend(_driver!) ?? BlockShards());
        }
    }

    /// <summary>Lets a paused node continue. Does nothing if it is not paused.</summary>
    public void Resume()
    {
        lock (_gate)
            Interlocked.Exchange(ref _resume, null)?.Invoke();
    }

    /// <summary>
    /// Cuts all connections between this node and the others, which notice it at once. The node goes on running, and its service can still
    /// call it: without a majority, requests fail after <see cref="RaftKvOptions.RequestTimeout"/>.
    /// </summary>
    public void CutOff() => _network.Isolate(_number);

    /// <summary>Restores the connections of a node that was cut off.</summary>
    public void Reconnect() => _network.Rejoin(_number);

    internal async Task StartAsync()
    {
        await Node.Lifecycle.OpenAsync(NullLoggerFactory.Instance, default).ConfigureAwait(false);
        _isStarted = true;
    }

    /// <summary>Kills the node and waits for its end.</summary>
    internal async Task EndAsync()
    {
        await KillAsync().ConfigureAwait(false);
        await Node.DisposeAsync().ConfigureAwait(false);
    }

    /// <summary>Commits an entry without effect in a group, which stamps the group's state with the present log time.</summary>
    internal Task CommitAsync(uint group) => PendingOperation<bool>.SendAsync(
        Node.Executor,
        new PartitionRoute(group, 0),
        OperationKind.Write,
        _options.RequestTimeout > Patience ? _options.RequestTimeout : Patience,
        RenewLocksCommand.EncodeEmpty,
        static operation =>
        {
            TenantChecks.ThrowUnlessCompleted(operation);
            return true;
        },
        default).AsTask();

    /// <summary>Lets a time pass for the locks that were taken through this node, also before a restart.</summary>
    internal Task SkipTimeOfLocksAsync(TimeSpan time) =>
        Task.WhenAll(_formerRenewers.Prepend(Node.Renewer).Distinct().Select(renewer => renewer.SkipTimeAsync(time)));

    /// <summary>Advances the log time of each group to a given time, and the wall clocks to that of the test.</summary>
    /// <param name="times">Milliseconds since the Unix epoch, by group.</param>
    internal Task AdvanceAsync(IReadOnlyDictionary<uint, long> times) => RunOnShardsAsync(shard => Advance(shard, times));

    /// <summary>Returns the state of each replica that can apply entries, by group.</summary>
    internal async Task<IReadOnlyDictionary<uint, StateMark>> ReadStatesAsync()
    {
        var states = new ConcurrentDictionary<uint, StateMark>();
        await RunOnShardsAsync(shard =>
        {
            foreach (var replica in shard.Context.Replicas.Where(r => r.Halt is null))
                states[replica.Group] = replica.Machine.PresentState;
        }).ConfigureAwait(false);
        return states;
    }

    /// <summary>Blocks the threads of the shards, and returns the action that releases them.</summary>
    private Action BlockShards()
    {
        var pause = new ManualResetEventSlim();
        var begun = Node.Runtime.Shards.Select(shard =>
        {
            var waits = new TaskCompletionSource();
            shard.Inbox.Post(() =>
            {
                waits.SetResult();
                pause.Wait();
            });
            return waits.Task;
        });
        if (Task.WaitAny(_closed, Node.Failure, Task.WhenAll(begun)) < 2)
        {
            pause.Set();
            throw new InvalidOperationException($"Node {Name} does not run.");
        }

        return pause.Set;
    }

    private async Task RunOnShardsAsync(Action<Shard> work) => await Task.WhenAll(Node.Runtime.Shards.Select(shard =>
    {
        var done = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        shard.Inbox.Post(() =>
        {
            work(shard);
            done.SetResult();
        });
        return Task.WhenAny(done.Task, Node.Failure, _closed);
    })).ConfigureAwait(false);

    private static void Advance(Shard shard, IReadOnlyDictionary<uint, long> times)
    {
        var context = shard.Context;
        if (shard.Number == 0)
        {
            // All nodes have the same wall clock. The next reports of the others would come too late for dates in the next commands.
            context.WallClocks.UpdateOwn(context.Now);
            foreach (var node in context.WallClocks.Members)
                context.WallClocks.OnReport(node, context.WallClocks.Own, context.Now);
        }

        foreach (var replica in context.Replicas)
        {
            replica.Time.AdvanceTo(times.GetValueOrDefault(replica.Group));
            replica.Schedule();
        }
    }

    private RaftKvNode Create() => new(_options, _time, starter: loggers => Task.Run(() => Open(loggers)));

    private OpenNode Open(ILoggerFactory loggers)
    {
        MemoryTransport? transport = null;
        var node = NodeStarter.Open(
            _options,
            new NodeEnvironment
            {
                Files = _disk,
                Locks = _disk,
                Clock = _clock,
                Memory = Node.Parts.Memory,
                RandomNumber = static () => (ulong)Ambient.Random.NextInt64(1, long.MaxValue),
                OpenStore = (path, _) => Task.FromResult<IStateStore>(MemoryStateStore.Open(_disk, path)),
                Bind = (own, registry, versions, starts, handler) =>
                    transport = new MemoryTransport(_network, new HandshakeRules(own, registry, versions, starts), handler),
                MakeDriver = shards => _driver = INodeSimulator.Current?.CreateDriver(shards) ?? new ThreadedDriver(_clock, shards),
                // The transport in memory does not disconnect a paused node.
                Adjust = static configuration => configuration with { Raft = configuration.Raft with { BusyTimeout = 0 } },
                AdjustLog = static options => options with { FirstSegmentSize = 64 << 10 },
            },
            loggers);
        _closed = transport!.Closed;
        node.Runtime.Start();
        _network.Add(transport);
        return node;
    }
}
