using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Remote;
using RaftKv.Testing;
using RaftKv.Testing.Machines;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Whole;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>The machines of a run. All its clusters have the same settings, names and addresses. Clients reach only the present one.</summary>
internal sealed class Site(Simulator simulator, RunTrace trace, int founders, int groups) : INodeDialler
{
    private static readonly string[] Names = ["n1", "n2", "n3", "n4"];

    private readonly MemoryObjects _bucket = new();
    private readonly List<SimulatedNode> _returned = [];

    /// <summary>The running nodes of the present cluster.</summary>
    public List<SimulatedNode> Nodes { get; private set; } = [];

    /// <summary>True while callers can reach the nodes.</summary>
    public bool IsOpen { get; set; }

    public int Groups => groups;

    /// <summary>An earlier feature level that the next cluster keeps until its nodes start again; null for the current one.</summary>
    public int? FoundingLevel { get; set; }

    public RaftKvNode AnyNode => Ambient.Random.Pick(Nodes).Node;

    /// <summary>True if all members run.</summary>
    public bool IsComplete => Nodes[0].Node.Runtime.Members.Members.Count == Nodes.Count;

    /// <summary>True if an old machine could claim the only node, which then waits for an operator. A recovered survivor is never claimed.</summary>
    public bool HasLoneFounder => Nodes is [{ Node.Runtime.Members.Version: 1 }];

    public async Task FoundAsync(string? restoreFrom = null)
    {
        List<SimulatedNode> nodes = [.. Names[..founders].Select(name => Create(name, Names[..founders]))];
        nodes.ForEach(node => (node.Options.Groups, node.Options.RestoreFrom) = (groups, restoreFrom));
        nodes.ForEach(node => (node.Options.FoundingLevel, node.Options.ManualUpgrade) = (FoundingLevel, FoundingLevel is not null));
        await SwitchOffAsync(_ => founders == 1);
        await StartAsync(nodes);
        nodes.ForEach(node => (node.Options.RestoreFrom, node.Options.ManualUpgrade) = (null, false));
        FoundingLevel = null;
        await Task.WhenAll(nodes.Select(node => node.Node.FirstReady)).WithPatience();
    }

    /// <summary>Starts these machines as the present cluster.</summary>
    public async Task StartAsync(List<SimulatedNode> nodes)
    {
        await SwitchOffAsync(old => nodes.Exists(node => node.Name == old.Name));
        await Task.WhenAll(nodes.Select(async node =>
        {
            await Pacing.SleepAsync(0, 100);
            await node.StartAsync();
        })).WithPatience();
        Nodes = nodes;
    }

    /// <summary>Starts a stopped cluster. Callers can reach it before its last node runs.</summary>
    public async Task RestartAsync(List<SimulatedNode> nodes)
    {
        var last = Ambient.Random.Pick(nodes);
        await SwitchOffAsync(old => old.Name == last.Name || (founders == 1 && nodes.Count == 1));
        await StartAsync(nodes.FindAll(node => node != last));
        IsOpen = Nodes.Count > 0;
        await Pacing.SleepAsync(0, Ambient.Random.Pick([1, 2_000]));
        await last.StartAsync().WithPatience();
        Nodes = nodes;
    }

    /// <summary>Ends all nodes, and returns their machines when their last answers have arrived.</summary>
    public async Task<List<SimulatedNode>> EndAsync(bool kills)
    {
        var nodes = Nodes;
        (Nodes, IsOpen) = ([], false);
        await Task.WhenAll(nodes.Select(node => kills ? node.KillAsync() : node.Node.StopAsync()));
        simulator.Network.MendLinks();
        await Pacing.SleepAsync(100, 2_000);
        return nodes;
    }

    /// <summary>Replaces a lost node, adds nodes up to a number, and waits until each group has three voters.</summary>
    public async Task GrowAsync(int count)
    {
        while (Nodes.Count < count || !IsComplete)
        {
            var name = Names.Where(IsFree).MinBy(name => !IsMember(name))!;
            await SwitchOffAsync(old => old.Name == name);
            var node = Create(name, [name]);
            node.Options.Join = Nodes[0].Address;
            await node.StartAsync().WithPatience();
            await node.Node.FirstReady.WithPatience();
            Nodes.Add(node);
        }

        await Wait.UntilAsync(
            async () =>
            {
                await Pacing.SleepAsync(200, 300);
                return AnyNode.Describe().Meta?.Voters.Count >= 3
                    && (await AnyNode.Groups.ListAsync()).All(group => group is { IsMoving: false, Voters.Count: 3 });
            },
            "each group has three voters");
    }

    /// <summary>Returns a stopped machine with the settings of another one, and with a copy of its disk unless a disk is given.</summary>
    public SimulatedNode Copy(SimulatedNode node, MemoryDisk? disk = null) =>
        new(simulator, node.Options, trace.LoggersOf(node.Name)) { Disk = disk ?? node.Disk.Copy(node.Options.DataDirectory) };

    /// <summary>True if an old machine's address is free, and its directory is not a single copy of a member's, which the guide forbids.</summary>
    public bool CanReturn(SimulatedNode old) => IsFree(old.Name) && !(IsMember(old.Name) && ClusterOf(old) == ClusterOf(Nodes[0]));

    /// <summary>Switches old machines on. Each runs until it fails, its address is needed, or other machines return.</summary>
    public async Task ReturnAsync(IEnumerable<SimulatedNode> machines)
    {
        await SwitchOffAsync(_ => true);
        foreach (var old in machines)
        {
            var loggers = trace.LoggersOf($"old {old.Name}", mayFail: true);
            _returned.Add(new SimulatedNode(simulator, old.Options, loggers) { Disk = Copy(old).Disk, MayFail = true });
            await _returned[^1].StartAsync();
        }
    }

    /// <summary>Kills machines that have returned.</summary>
    public async Task SwitchOffAsync(Predicate<SimulatedNode> isChosen)
    {
        await Task.WhenAll(_returned.FindAll(isChosen).Select(old => old.KillAsync()));
        _returned.RemoveAll(isChosen);
    }

    public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellationToken) => Task.FromResult<IReadOnlyList<string>>(Names);

    public Task<IFrameChannel> ConnectAsync(string address, CancellationToken cancellationToken)
    {
        if (!IsOpen || Nodes.Find(node => node.Name == address) is not { Node.Running.Clients: var port })
            return Task.FromException<IFrameChannel>(new IOException("the node does not run"));
        var (client, served) = MemoryChannel.Connect(static () => false);
        port.Tokens.Configure(TestDialler.AdministratorToken);
        port.Accept(served, "memory");
        return Task.FromResult<IFrameChannel>(client);
    }

    private static RaftKvMember MemberOf(string name) => new(name, $"{name}.invalid:7001");

    private static ulong ClusterOf(SimulatedNode node) => node.Node.Running.Open.Directory.Identity.Cluster;

    private bool IsFree(string name) => !Nodes.Exists(node => node.Name == name);

    private bool IsMember(string name) => Nodes[0].Node.Runtime.Members.Find(name) is not null;

    private SimulatedNode Create(string name, string[] members)
    {
        var options = new RaftKvOptions
        {
            NodeName = name, DataDirectory = $"/{name}", Members = [.. members.Select(MemberOf)],
            Shards = Ambient.Random.Next(1, 3), LogSegmentBytes = 1 << 20, MemoryBytes = 256 << 20, BackupStores = { _bucket.Store },
        };
        return new SimulatedNode(simulator, options, trace.LoggersOf(name));
    }
}
