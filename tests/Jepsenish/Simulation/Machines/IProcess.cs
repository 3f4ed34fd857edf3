using RaftKv.Consensus.Groups;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Machines;

/// <summary>A process in which callers run: that of a node, or of a client without data.</summary>
internal interface IProcess
{
    Cluster Cluster { get; }

    string Name { get; }

    /// <summary>Number of its machine.</summary>
    ulong Number { get; }

    MachineClock Clock { get; }

    bool IsAlive { get; }

    bool IsPaused { get; }

    IOperationExecutor Executor { get; }

    IKeyRouter RouterOf(string tenant);

    /// <summary>Runs an action now or after the process's pause, but not after its end.</summary>
    void Run(Action action);

    void After(long delay, Action action) => Cluster.Scheduler.After(delay, () => Run(action));
}
