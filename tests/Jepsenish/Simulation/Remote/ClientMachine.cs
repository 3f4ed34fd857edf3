using RaftKv.Engine;
using RaftKv.Hosting.Remote;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Remote;

/// <summary>
/// The machine of a client without data: its process, its connections, and the faults of both. The faults follow requests and answers, so they
/// meet writes under way. A run without other faults has none.
/// </summary>
internal sealed class ClientMachine : INodeDialler
{
    private readonly SeededRandom _random;
    private readonly int _faultsPerMille;
    private readonly Dictionary<string, SimulatedChannel> _channels = [];
    private readonly Dictionary<string, long> _unreachableUntil = [];
    private ClientProcess? _process;

    public ClientMachine(Cluster cluster, ulong number)
    {
        Cluster = cluster;
        Number = number;
        _random = Randomness.Fork(cluster.Options.Seed, "client machine", number);
        _faultsPerMille = cluster.Options.Faults.Count == 0 ? 0 : _random.Pick([0, 5, 20, 60]);
        KnowsOnlyHome = _random.Chance(250);
        Home = _random.Pick(cluster.Machines);
        Clock = new MachineClock(cluster.Scheduler, _random.Between(-1, 1) * cluster.Options.DriftPerMillion, _random.Time(-3_600_000, 3_600_000));
    }

    public Cluster Cluster { get; }

    public ulong Number { get; }

    public MachineClock Clock { get; }

    /// <summary>A node whose address the client has.</summary>
    public Machine Home { get; }

    /// <summary>True if the client has no other address, so that its home forwards the requests.</summary>
    public bool KnowsOnlyHome { get; init; }

    /// <summary>Returns the running process, or starts one.</summary>
    public ClientProcess Process => _process ??= new ClientProcess(this);

    public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<string>>(KnowsOnlyHome ? [Home.Name] : [.. Cluster.Machines.Select(machine => machine.Name)]);

    public async Task<IFrameChannel> ConnectAsync(string address, CancellationToken cancellationToken)
    {
        IProcess client = Process;
        var arrived = new TaskCompletionSource();
        client.After(Trip(), arrived.SetResult);
        await arrived.Task;
        // A simulated node has its feature level before its cluster is founded, and would not refuse the client.
        if (Cluster.Machines.First(machine => machine.Name == address).Process is not { IsAlive: true } node || !node.Node.Own.Current.IsFinal
            || _unreachableUntil.GetValueOrDefault(address) > Cluster.Scheduler.Now)
            throw new IOException("connection refused");
        var channel = _channels[address] = new SimulatedChannel(this, client, node);
        node.WhenClosed(channel.Other.Reset);
        node.After(0, () => Cluster.Remote.PortOf(node).Accept(channel.Other, client.Name));
        return channel;
    }

    /// <summary>Returns the time that a frame takes.</summary>
    public long Trip() => _random.Time(Cluster.Options.MinDelay, Cluster.Options.MaxDelay);

    /// <summary>Sometimes causes a fault shortly after a frame has left one end of a connection.</summary>
    public void OnSent(SimulatedChannel sender, ClientFrame type)
    {
        // Transactions are few among all requests.
        var weight = type switch { ClientFrame.Request or ClientFrame.Answer => 1, ClientFrame.Votes or ClientFrame.Proceed => 4, _ => 0 };
        if (!Cluster.Remote.IsMended && _random.Chance(weight * _faultsPerMille))
            Cluster.Scheduler.After(_random.Pick([0, 1, 3]) * Trip(), () => Disturb(sender));
    }

    /// <summary>Breaks the connection to a node for good.</summary>
    public void CutOff(Machine node)
    {
        _unreachableUntil[node.Name] = long.MaxValue;
        _channels[node.Name].Reset();
    }

    public void EndProcess()
    {
        _process?.End();
        _process = null;
    }

    private void Disturb(SimulatedChannel sender)
    {
        var until = Cluster.Scheduler.Now + _random.Time(0, _random.Pick([10, 10, 100, 100, 500, 3_000]) * Millisecond);
        var fault = _random.Pick(["break", "break", "break", "late frames", "late frames", "late frames", "stall", "stall", "pause", "end"]);
        Cluster.History.Count($"client {fault}", EventType.Info);
        Cluster.Story.Tell($"fault: {fault} at {sender}, until {Show(until)}");
        switch (fault)
        {
            case "break":
                sender.LoseFrames(_random);
                sender.Other.LoseFrames(_random);
                sender.Reset();
                break;
            // One end goes on without the connection, and the other end gets its frames much later.
            case "late frames":
                sender.Other.StalledUntil = until;
                sender.Reset();
                break;
            case "stall":
                sender.StalledUntil = sender.Other.StalledUntil = until;
                break;
            case "pause":
                Process.PausedUntil = until;
                return;
            default:
                EndProcess();
                return;
        }

        if (_random.Chance(500))
            _unreachableUntil[sender.Node] = until;
    }
}
