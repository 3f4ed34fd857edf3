using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Runs the parts of a node that wait for answers, such as <c>TenantDirectory</c> and <c>ClusterRestore</c>, in simulated time instead of on
/// the thread pool. They pause and end with their process.
/// </summary>
internal sealed class SimulatedExecutor(Process process) : IOperationExecutor
{
    private readonly int _thread = Environment.CurrentManagedThreadId;

    private IOperationExecutor Node => process.Node.Runtime;

    public long Now => Node.Now;

    public int FeatureLevel => Node.FeatureLevel;

    public bool SupportsChains => ServesRedis && Node.SupportsChains;

    public bool ServesRedis { get; init; }

    public TimeProvider CallerClock => process.Simulator;

    /// <summary>Returns the nanoseconds by which an operation leaves late.</summary>
    public Func<Operation, long>? DelayOf { get; init; }

    /// <summary>Runs an action of the process until it ends. Returns false if the process has ended before.</summary>
    public async Task<bool> RunAsync(Func<Task> action)
    {
        Task? running = null;
        process.Run(() => running = action());
        while (running is not { IsCompleted: true })
        {
            if (!process.IsAlive)
                return false;
            await process.Scheduler.SleepAsync(Millisecond);
        }

        await running;
        return true;
    }

    public void Submit(Operation operation)
    {
        CheckThread();
        if (DelayOf?.Invoke(operation) is > 0 and var delay)
            process.After(delay, () => Node.Submit(operation));
        else
            Node.Submit(operation);
    }

    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
        Node.TryReadLocal(route, key, value, out found, out header);

    public bool TryGuessLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header) =>
        Node.TryGuessLocal(route, key, value, out found, out header);

    public bool HaveSameNodes(uint group, uint other) => Node.HaveSameNodes(group, other);

    public GroupTime TimeOf(uint group) => Node.TimeOf(group);

    public bool IsLeaderReachable(uint group) => Node.IsLeaderReachable(group);

    /// <summary>The stack of the exception names the code that has left the simulation's thread.</summary>
    private void CheckThread()
    {
        if (Environment.CurrentManagedThreadId != _thread && !OwnThread.IsInCommand)
            process.Cluster.Problem ??= new SimulationViolationException($"a request comes from the thread pool: {Environment.StackTrace}");
    }
}
