using System.Runtime.CompilerServices;
using RaftKv.Engine.Sockets;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Runs the code of a failover in advance, so that the runtime has compiled it and loaded its types when a real leader dies. It uses no part of
/// a real node.
/// </summary>
/// <remarks>Invariant: the first failover of a warm process compiles few methods: <c>FirstFailoverTests</c>.</remarks>
internal static class WarmUp
{
    /// <summary>Upper bound of the allocations. Most are tables of a fixed size in FASTER, which stay untouched.</summary>
    public const long MaxHeapBytes = 40 << 20;

    private const string DisablingSwitch = "RaftKv.DisableWarmUp";

    /// <summary>The one warm-up of this process, which runs on a thread of its own. Null under Native AOT, and if it is disabled.</summary>
    public static Lazy<Task>? OfProcess { get; } =
        RuntimeFeature.IsDynamicCodeCompiled && !(AppContext.TryGetSwitch(DisablingSwitch, out var isDisabled) && isDisabled)
            ? new(() => Task.Factory.StartNew(Run, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default))
            : null;

    /// <summary>Runs a warm-up on the caller's thread.</summary>
    /// <exception cref="TimeoutException">A step has not ended.</exception>
    public static void Run()
    {
        using var cluster = new WarmUpCluster();
        cluster.Start();
        cluster.FailOver();
        if (!Reactor.HasSockets)
            return;
        using var connections = new WarmUpConnections(cluster.Rules);
        connections.LosePeers();
    }
}
