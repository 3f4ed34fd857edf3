using System.Collections.Concurrent;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Requests;
using RaftKv.Testing.Machines;

namespace RaftKv.Testing;

/// <summary>
/// A RaftKv cluster in memory, for the tests of a service. It opens no file and no port, so tests can run in parallel. Its nodes run the same
/// code as real ones.
/// </summary>
/// <example>
/// <code>
/// await using var cluster = await TestCluster.StartAsync(nodes: 3);
/// await cluster.Tenant.PutAsync("color", "blue");
/// await cluster.Leader.KillAsync();
/// </code>
/// </example>
public sealed class TestCluster : IAsyncDisposable
{
    private const int MaxNodes = 7;

    /// <summary>Maximum time for which replicas may lag behind at the end of a test.</summary>
    private static readonly TimeSpan MaxLag = TimeSpan.FromSeconds(2);

    /// <summary>Maximum time for which <see cref="Leader"/> waits for an election.</summary>
    private static readonly TimeSpan MaxElection = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan MaxSettling = TimeSpan.FromSeconds(5);

    private readonly SemaphoreSlim _advancing = new(1);
    private readonly ConcurrentQueue<RaftKvClient> _clients = new();
    private bool _hasCommands;

    private TestCluster(int nodes, Action<RaftKvOptions>? configure)
    {
        Clock = new TestClock(AdvanceAsync);
        var network = new MemoryNetwork();
        var members = Enumerable.Range(1, nodes).Select(i => new RaftKvMember($"n{i}", $"n{i}:7001")).ToList();
        Nodes = [.. members.Select((member, i) => new TestNode((ulong)i + 1, OptionsOf(member.Name), Clock, network) { Cluster = this })];

        RaftKvOptions OptionsOf(string name)
        {
            var options = new RaftKvOptions
            {
                Groups = 2, Shards = 1, LogSegmentBytes = 1 << 20, CheckpointBytes = 16 << 20, RetainedLogBytes = 4 << 20,
            };
            configure?.Invoke(options);
            _hasCommands |= options.Commands.Names.Any();
            (options.NodeName, options.DataDirectory, options.Members) = (name, $"/{name}", members);
            return options;
        }
    }

    /// <summary>All nodes, including stopped ones.</summary>
    public IReadOnlyList<TestNode> Nodes { get; }

    /// <summary>The default tenant, through the first node.</summary>
    public Tenant Tenant => Nodes[0].Tenant;

    /// <summary>The clock by which keys and locks of the cluster expire.</summary>
    public TestClock Clock { get; }

    /// <summary>The node that leads the group of the default tenant. Waits for an election if a majority of the group can hold one.</summary>
    /// <exception cref="InvalidOperationException">No node that runs and reaches the others knows a leader, and the group has no majority or
    /// elects none within 30 s.</exception>
    public TestNode Leader
    {
        get
        {
            TestNode? leader = null;
            Ambient.WaitUntil(() => (leader = FindLeader()) is not null || !CanElectLeader(), MaxElection);
            return leader ?? throw new InvalidOperationException("The cluster has no leader at the moment. A write to it waits until there is one.");
        }
    }

    /// <summary>Starts a cluster and waits until every node serves requests. It also gives the replicas up to 5 s to reach their places.</summary>
    /// <param name="nodes">Number of nodes, from 1 to 7. One is enough for most tests, and three to test failures.</param>
    /// <param name="configure">Changes options of each node, such as <see cref="RaftKvOptions.RequestTimeout"/>. Names, members and
    /// directories are those of the test cluster.</param>
    /// <exception cref="ArgumentException">The number of nodes or an option is not allowed.</exception>
    /// <exception cref="InvalidOperationException">The packages RaftKv and RaftKv.Testing have different versions.</exception>
    public static async Task<TestCluster> StartAsync(int nodes = 1, Action<RaftKvOptions>? configure = null)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(nodes, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(nodes, MaxNodes);
        RequireSameVersion(typeof(TestCluster).Assembly.GetName().Version, typeof(RaftKvNode).Assembly.GetName().Version);
        return await StartNodesAsync(nodes, configure).ConfigureAwait(false);
    }

    /// <summary>
    /// Refuses another version of RaftKv. Test clusters use its internals, so the runtime could not load their code.
    /// </summary>
    internal static void RequireSameVersion(Version? own, Version? other)
    {
        if (own != other)
            throw new InvalidOperationException(
                $"RaftKv.Testing {own?.ToString(3)} needs the same version of the package RaftKv, which is {other?.ToString(3)} here.");
    }

    /// <summary>
    /// Returns a new client without data that connects to all nodes, in memory. Disposing it is like the end of its process. The cluster disposes
    /// the remaining ones.
    /// </summary>
    /// <param name="configure">Changes the options. The token defaults to that of an administrator. Addresses and TLS have no meaning here.</param>
    /// <exception cref="ArgumentException">An option is not allowed.</exception>
    public RaftKvClient CreateClient(Action<RaftKvClientOptions>? configure = null) => CreateClient(new TestDialler(Nodes), configure);

    internal RaftKvClient CreateClient(INodeDialler dialler, Action<RaftKvClientOptions>? configure)
    {
        var options = new RaftKvClientOptions { Name = $"c{_clients.Count + 1}", RequestTimeout = Nodes[0].Node.Options.RequestTimeout };
        configure?.Invoke(options);
        options.Addresses = "memory";
        options.Token ??= options.TokenFile is null ? TestDialler.AdministratorToken : null;
        var client = new RaftKvClient(options.CheckAndCopy(), null, dialler, new NodeClock(Clock), new ClientClock(Clock));
        _clients.Enqueue(client);
        return client;
    }

    private static async Task<TestCluster> StartNodesAsync(int nodes, Action<RaftKvOptions>? configure)
    {
        var cluster = new TestCluster(nodes, configure);
        try
        {
            await Task.WhenAll(cluster.Nodes.Select(n => n.StartAsync())).ConfigureAwait(false);
            await Task.WhenAll(cluster.Nodes.SelectMany(n => n.Node.Runtime.Views.Select(v => n.CommitAsync(v.Group)))).ConfigureAwait(false);
            await cluster.SettleAsync().ConfigureAwait(false);
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    /// <summary>Ends all nodes at once, without a transfer of leaderships.</summary>
    /// <exception cref="InvalidOperationException">The application has registered commands, and one of them had different effects on the
    /// nodes.</exception>
    public async ValueTask DisposeAsync()
    {
        foreach (var client in _clients)
            client.Dispose();
        var differing = _hasCommands ? await FindDifferingGroupAsync().ConfigureAwait(false) : null;
        await Task.WhenAll(Nodes.Select(n => n.EndAsync())).ConfigureAwait(false);
        if (differing is { } group)
            throw new InvalidOperationException(
                $"The replicas of group {group} have different states. The code of a command has to write the same on every node: no clock, random "
                + "number or setting, and no order of a HashSet or Dictionary.");
    }

    /// <summary>Some options keep a node from becoming ready. Such a cluster is returned as it is.</summary>
    private async Task SettleAsync()
    {
        List<RaftKvNode> nodes = [.. Nodes.Select(n => n.Node)];
        for (var began = Ambient.Time.GetTimestamp(); !Settling.IsSettled(nodes) && Ambient.Time.GetElapsedTime(began) < MaxSettling;)
            await Task.Delay(TimeSpan.FromMilliseconds(1), Ambient.Time).ConfigureAwait(false);
    }

    private TestNode? FindLeader() =>
        Nodes.Where(n => n.IsReachable).Select(n => n.Node.Describe().Groups.First(g => g.Id == n.Node.DefaultGroup).Leader).OfType<string>()
            .Select(name => Nodes.First(n => n.Name == name)).FirstOrDefault(n => n.IsReachable);

    private bool CanElectLeader()
    {
        var reachable = Nodes.Where(n => n.IsReachable).ToList();
        var replicas = reachable.SelectMany(n => n.Node.Runtime.Views.Where(v => v.HasReplica && v.Group == n.Node.DefaultGroup));
        return replicas.MaxBy(v => v.AppliedIndex) is { } newest && NodesWithMajority(newest, reachable).Count > 0;
    }

    /// <summary>Returns a group whose replicas have applied the same entries with different effects; null if there is none.</summary>
    private async Task<uint?> FindDifferingGroupAsync()
    {
        for (var began = Ambient.Time.GetTimestamp(); ;)
        {
            var states = await Task.WhenAll(Nodes.Where(n => n.IsReachable).Select(n => n.ReadStatesAsync())).ConfigureAwait(false);
            var groups = states.SelectMany(s => s).ToLookup(s => s.Key, s => s.Value);
            if (groups.FirstOrDefault(g => g.GroupBy(s => s.Index).Any(same => same.Distinct().Count() > 1)) is { } differing)
                return differing.Key;
            if (groups.All(g => g.Distinct().Count() == 1) || Ambient.Time.GetElapsedTime(began) > MaxLag)
                return null;
            await Task.Delay(TimeSpan.FromMilliseconds(1), Ambient.Time).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Advances the log time of all groups. Then an entry in each group makes the new time part of its state, so that no later leader can
    /// return to an earlier one.
    /// </summary>
    private async Task AdvanceAsync(TimeSpan time)
    {
        await _advancing.WaitAsync().ConfigureAwait(false);
        try
        {
            await AwaitLeadersAsync().ConfigureAwait(false);
            // Holders learn of the loss before a group gives their locks to others.
            await Task.WhenAll(Nodes.Select(n => n.SkipTimeOfLocksAsync(time))).ConfigureAwait(false);
            await Task.WhenAll(_clients.Select(c => c.Renewer.SkipTimeAsync(time))).ConfigureAwait(false);
            var running = Nodes.Where(n => n.IsRunning && !n.IsPaused).ToList();
            var replicas = running.SelectMany(n => n.Node.Runtime.Views.Where(v => v.HasReplica).Select(v => (Node: n, View: v)))
                .ToLookup(r => r.View.Group);
            // A key expires after the last millisecond of its time to live.
            var times = replicas.ToDictionary(
                g => g.Key, g => g.Max(r => r.Node.Node.Runtime.TimeOf(g.Key).Now) + (long)time.TotalMilliseconds + 1);
            await Task.WhenAll(running.Select(n => n.AdvanceAsync(times))).ConfigureAwait(false);
            await Task.WhenAll(replicas.Select(g => CommitTimeAsync(g.Select(r => r.View).MaxBy(v => v.AppliedIndex)!, running)))
                .ConfigureAwait(false);
        }
        finally
        {
            _advancing.Release();
        }
    }

    /// <summary>Waits for a leader in each group that has a majority. Locks do not age by time that passes without a leader.</summary>
    private async Task AwaitLeadersAsync()
    {
        var running = Nodes.Where(n => n.IsRunning && !n.IsPaused).ToList();
        var groups = running.SelectMany(n => n.Node.Runtime.Views.Where(v => v.HasReplica)).GroupBy(v => v.Group);
        await Task.WhenAll(groups.Select(g => NodesWithMajority(g.MaxBy(v => v.AppliedIndex)!, running) is [var node, ..]
            ? node.CommitAsync(g.Key)
            : Task.CompletedTask)).ConfigureAwait(false);
    }

    /// <summary>Commits the time of a group and renews its locks and messages. Without a majority nothing expires until there is a leader.</summary>
    private async Task CommitTimeAsync(GroupView group, List<TestNode> running)
    {
        var served = NodesWithMajority(group, running);
        if (served.Count == 0)
            return;
        await served[0].CommitAsync(group.Group).ConfigureAwait(false);
        var clients = _clients.Where(c => c.IsConnected).ToList();
        clients.ForEach(c => c.Executor.Times.Set(group.Group, served[0].Node.Runtime.TimeOf(group.Group)));
        var callers = served.Select(n => n.Tenant.Client).Concat(clients.Select(c => c.Tenant.Client)).ToList();
        await Task.WhenAll(callers.Select(c => LockRenewer.Of(c).RenewAllAsync(group.Group))).ConfigureAwait(false);
        await Task.WhenAll(callers.Select(c => NodeQueues.Of(c.Context).RefreshAsync(group.Group))).ConfigureAwait(false);
    }

    /// <summary>Returns the running nodes that reach a majority of a group's voters.</summary>
    private static List<TestNode> NodesWithMajority(GroupView group, List<TestNode> running)
    {
        var configuration = group.Configuration;
        return running
            .Where(n => ReachesMajority(n, configuration.Voters) && (!configuration.IsJoint || ReachesMajority(n, configuration.Outgoing))).ToList();

        bool ReachesMajority(TestNode node, IReadOnlyList<ulong> voters) =>
            running.Count(n => (n == node || (n.IsReachable && node.IsReachable)) && voters.Any(v => ReplicaId.NodeOf(v) == n.Number))
            > voters.Count / 2;
    }
}
