using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>A request to a node without a client. It is awaited in simulated time and abandoned when the node's process ends.</summary>
internal sealed class SimulatedOperation(Scheduler scheduler) : Operation
{
    private readonly TaskCompletionSource<bool> _ended = new();

    /// <summary>Runs a command and returns its result; null if the outcome is unknown.</summary>
    public static async Task<byte[]?> AskAsync(Cluster cluster, Process process, PartitionRoute route, OperationKind kind,
        Action<PooledBuffer> encode) =>
        await RunAsync(cluster, process, operation => operation.Route = route, kind, encode) is { Status: OperationStatus.Completed } operation
        ? operation.Result.Span.ToArray() : null;

    /// <summary>Runs a request and returns it after its end; null if the process has ended.</summary>
    public static async Task<Operation?> RunAsync(Cluster cluster, Process process, Action<Operation> address, OperationKind kind,
        Action<PooledBuffer> encode, long timeout = 2 * Second)
    {
        var operation = new SimulatedOperation(cluster.Scheduler) { Kind = kind, Deadline = process.Machine.Clock.Now + timeout };
        address(operation);
        encode(operation.Command);
        process.Run(() => process.Node.Runtime.Submit(operation));
        Watch();
        return await operation._ended.Task ? operation : null;

        void Watch() => cluster.Scheduler.After(20 * Millisecond, () =>
        {
            if (operation._ended.Task.IsCompleted)
                return;
            if (process.IsAlive)
                Watch();
            else
                operation._ended.TrySetResult(false);
        });
    }

    protected internal override void OnCompleted()
    {
        // The client must continue on the simulation's thread, whose counters are the same in every run.
        if (OwnThread.IsInCommand)
            scheduler.After(0, () => _ended.TrySetResult(true));
        else
            _ended.TrySetResult(true);
    }
}
