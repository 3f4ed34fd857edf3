using Microsoft.Extensions.Logging;
using RaftKv.Engine.Io;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Node;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>The machine of a whole node in a <see cref="Simulator"/>. Its disk is in memory, and holds the real log and store.</summary>
internal sealed class SimulatedNode(Simulator simulator, RaftKvOptions options, ILoggerFactory loggers)
{
    public const string Killed = "the simulation has killed this node";

    public MemoryDisk Disk { get; init; } = new();

    /// <summary>Files that the node uses instead of <see cref="Disk"/>; null if there are none.</summary>
    public IFileSystem? Files { get; init; }

    /// <summary>True if the node may end by itself, as one that its peers refuse.</summary>
    public bool MayFail { get; init; }

    public RaftKvOptions Options => options;

    /// <summary>The node of the latest start.</summary>
    public RaftKvNode Node { get; private set; } = null!;

    public string Name => options.NodeName;

    public string Address => options.Members.Single(member => member.Name == Name).Address;

    /// <summary>Starts the node. The run fails if the node ends by itself, unless it <see cref="MayFail"/>.</summary>
    public Task StartAsync()
    {
        Node = new RaftKvNode(options, files: Files ?? Disk);
        _ = WatchAsync(Node.Failure);
        return Node.Lifecycle.OpenAsync(loggers, CancellationToken.None);
    }

    /// <summary>Ends the node without a transfer of leaderships or a checkpoint. The disk keeps all writes.</summary>
    public async Task KillAsync()
    {
        CutOff();
        // A node that still searches its cluster has no runtime.
        if (Node.Lifecycle.HasStarted)
            Node.Runtime.Fail(Killed);
        await Node.StopAsync();
        Reconnect();
    }

    public void CutOff() => simulator.Network.Isolate(Address);

    public void Reconnect() => simulator.Network.Rejoin(Address);

    /// <summary>Makes the stopped node the only member of its cluster, like <c>raftkv recover</c>.</summary>
    public Task<IReadOnlyList<string>> RecoverAsync() => SurvivorRecovery.Open(options.DataDirectory, options, Disk).RunAsync(default);

    private async Task WatchAsync(Task<string> failure)
    {
        if (await failure is not Killed and var reason && !MayFail)
            simulator.Post(() => throw new SimulationViolationException($"node {Name} has failed: {reason}"));
    }
}
