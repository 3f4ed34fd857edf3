using System.Runtime.CompilerServices;
using RaftKv.Engine;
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

    private static readonly SemaphoreSlim Gate = new(1);
    private static bool _hasRun;

    /// <summary>Warms this process up on a thread of its own, unless that is done. Null under Native AOT, and if it is disabled.</summary>
    public static Func<CancellationToken, Task>? OfProcess { get; } =
        RuntimeFeature.IsDynamicCodeCompiled && !(AppContext.TryGetSwitch(DisablingSwitch, out var isDisabled) && isDisabled) ? RunOnceAsync : null;

    /// <summary>Runs a warm-up on the caller's thread.</summary>
    /// <exception cref="TimeoutException">A step has not ended.</exception>
    public static void Run(CancellationToken cancellationToken)
    {
        using var cluster = new WarmUpCluster { Cancellation = cancellationToken };
        cluster.Start();
        cluster.FailOver();
        if (!Reactor.HasSockets)
            return;
        using var connections = new WarmUpConnections(cluster.Rules, cancellationToken);
        connections.LosePeers();
    }

    /// <summary>If the node that runs the warm-up stops, another node of the process begins it again.</summary>
    private static async Task RunOnceAsync(CancellationToken cancellationToken)
    {
        await Gate.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            if (_hasRun)
                return;
            await FullHeap.RunOnThread(() => Run(cancellationToken)).ConfigureAwait(false);
        }
        finally
        {
            _hasRun |= !cancellationToken.IsCancellationRequested;
            Gate.Release();
        }
    }
}
