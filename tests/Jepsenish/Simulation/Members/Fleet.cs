using System.Net;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;

namespace RaftKv.Tests.Jepsenish.Simulation.Members;

/// <summary>The machines of a run, and their settings.</summary>
internal sealed class Fleet
{
    /// <summary>Absence of a member after which an empty node without Join takes its place.</summary>
    public static readonly TimeSpan ReplacementWait = TimeSpan.FromSeconds(15);

    public static readonly string DataPath = Path.GetFullPath("/mounted");

    private const string Service = "nodes";
    private const int TwinHost = 99;

    private static readonly BalanceLimits Limits = new() { Interval = TimeSpan.FromSeconds(1), QuietWork = 40 * 4096 };

    private readonly Simulator _simulator;
    private readonly RunTrace _trace;
    private readonly Findings _findings;
    private readonly int _size, _founders, _groups;
    private ulong? _cluster;

    public Fleet(Simulator simulator, RunTrace trace, Findings findings, Random plan)
    {
        (_simulator, _trace, _findings) = (simulator, trace, findings);
        (_size, _groups) = (plan.Pick([1, 2, 2, 3, 3, 3, 4, 4, 4, 5]), plan.Next(2, 4));
        Founding = plan.Pick<Founding>(_size == 1 ? [Founding.Lone, Founding.SharedName] : [.. Enum.GetValues<Founding>(), Founding.Lone]);
        _founders = Founding == Founding.Lone ? 1 : plan.OneIn(3) ? plan.Next(Math.Min(2, _size), _size + 1) : _size;
        Computers = [.. Enumerable.Range(1, _size).Select(number => Create($"n{number}", number, host: number))];
        Publish();
    }

    /// <summary>Raised when the start of a node with a final identity has returned.</summary>
    public event Action<Computer>? Started;

    /// <inheritdoc cref="Computer.Ending"/>
    public event Action<Computer>? Ending;

    public Founding Founding { get; }

    public IReadOnlyList<Computer> Computers { get; }

    /// <summary>A second machine with the name of a member; null if there is none.</summary>
    public Computer? Twin { get; private set; }

    public IEnumerable<Computer> All => Twin is null ? Computers : Computers.Append(Twin);

    /// <summary>The machines that can create a cluster only together, because each of them asks all others.</summary>
    public IEnumerable<Computer> Founders => Computers.Take(IsShared ? _size : _founders);

    /// <summary>Id of the first cluster that was created; null before.</summary>
    public ulong? Cluster => _cluster ??= Computers.Select(computer => computer.Identity?.Cluster).FirstOrDefault(id => id is not null);

    /// <summary>The running nodes of that cluster.</summary>
    public List<RaftKvNode> Nodes => [.. All.Where(IsInCluster).Select(computer => computer.Node!)];

    public RaftKvNode AnyNode => Nodes is [_, ..] nodes ? Ambient.Random.Pick(nodes) : throw new UnavailableException("no node runs");

    private bool IsShared => Founding is Founding.SharedList or Founding.SharedName;

    public static string ExplainUnready(RaftKvNode node) => $"{node.Name} is not ready: {node.DescribeReadiness().Explain(node.Describe())}";

    /// <summary>True if a machine's node votes in a group, as the node itself knows.</summary>
    public static bool Votes(Computer computer) =>
        computer.Node!.Describe() is var cluster && cluster.Groups.Append(cluster.Meta!).Any(group => group.Voters.Contains(computer.Name));

    public bool IsInCluster(Computer computer) => computer.Identity is { } identity && identity.Cluster == Cluster;

    /// <summary>False if a running node knows that the member was replaced or removed.</summary>
    public bool IsMember(NodeIdentity? identity) => identity is not null && identity.Cluster == Cluster
        && !Nodes.Exists(node => node.Runtime.Members.FormerMembers.Any(former => former.Number == identity.Number));

    /// <summary>Adds a machine with the settings of another one, apart from its address.</summary>
    public Computer AddTwin(Computer original)
    {
        Twin = Create($"twin of {original.Name}", Computers.ToList().IndexOf(original) + 1, TwinHost);
        // No member would ever dial a lone founder at this address.
        if (Twin.IsLoneFounder)
            Twin.Options.Join = Computers[^1].Address;
        Publish();
        return Twin;
    }

    public async Task RemoveTwinAsync()
    {
        await Twin!.SwitchOffAsync(kills: true);
        Twin = null;
        Publish();
    }

    public override string ToString() => $"{_size} nodes, {Founding}, {_founders} founders, {_groups} groups";

    private static string AddressOf(int host) => $"192.0.2.{host}:7001";

    private void Publish() => _simulator.Network.Names[Service] = [.. All.Select(computer => IPEndPoint.Parse(computer.Address).Address)];

    private Computer Create(string label, int number, int host)
    {
        var isListed = !IsShared && number <= _founders;
        var listed = isListed ? Enumerable.Range(1, _founders) : [number];
        var options = new RaftKvOptions
        {
            NodeName = $"n{number}", DataDirectory = DataPath, Groups = _groups, Balancing = Limits,
            Members = [.. listed.Select(n => new RaftKvMember($"n{n}", AddressOf(n == number ? host : n)))],
            Join = Founding switch
            {
                Founding.SharedList => string.Join(',', Enumerable.Range(1, _size).Select(AddressOf)),
                Founding.SharedName => $"dns:{Service}:7001",
                _ => isListed ? null : AddressOf(1),
            },
            Shards = 1, MemoryBytes = 256 << 20, LogSegmentBytes = 1 << 20, CheckpointBytes = 1 << 20, RetainedLogBytes = 1 << 20,
            HeartbeatInterval = TimeSpan.FromMilliseconds(100), ReplaceEmptyNodesAfter = ReplacementWait,
        };
        if (IsShared)
            options.ExpectedNodes = _founders;
        return new Computer(_simulator, _trace, _findings, label, options)
        {
            Started = computer => Started?.Invoke(computer), Ending = computer => Ending?.Invoke(computer),
        };
    }
}
