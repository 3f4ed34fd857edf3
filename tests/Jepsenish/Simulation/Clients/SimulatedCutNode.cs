using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Makes and reads cuts on a simulated node. Some of its Cut commands leave late. The leaders of other groups then let clients go on before all
/// groups stand still, and only the groups' answers can show that.
/// </summary>
internal sealed class SimulatedCutNode(Cluster cluster, Process process, SeededRandom random) : RelayExecutor(process.Node.Runtime)
{
    private readonly SchedulerClock _clock = new(cluster);

    public override TimeProvider CallerClock => _clock;

    /// <summary>Makes a cut. If the process ends, its groups no longer answer, and the cut fails.</summary>
    public async Task<IClusterCut> OpenAsync()
    {
        var runtime = process.Node.Runtime;
        // A real node waits at its level gate, which would continue on the thread pool.
        for (var i = 0; i < 100 && FeatureLevel < RaftKv.Engine.State.FeatureLevel.Of(CommandKind.Cut); i++)
            await _clock.DelayAsync(TimeSpan.FromMilliseconds(50), CancellationToken.None);
        return await new ClusterCuts(this, process.Machine.Number, () => runtime.Groups).OpenAsync(CancellationToken.None);
    }

    protected override async Task<Operation> RelayAsync(Operation operation, long timeout)
    {
        if (CommandEnvelope.Kind(operation.Command.Span) == CommandKind.Cut && random.Chance(150))
        {
            timeout += 500 * SimulatedTime.Millisecond;
            await _clock.DelayAsync(TimeSpan.FromMilliseconds(random.Between(1, 400)), CancellationToken.None);
        }

        return await SimulatedOperation.RunAsync(
            cluster, process, copy => copy.Route = operation.Route, operation.Kind, into => into.Write(operation.Command.Span), timeout)
            ?? Failed("the process has ended");
    }

    /// <summary>Goes on after the process has ended, because a client of the simulation awaits the cut.</summary>
    private sealed class SchedulerClock(Cluster cluster) : ClientClock
    {
        public override DateTimeOffset GetUtcNow() => DateTimeOffset.UnixEpoch.AddTicks(cluster.Scheduler.Now / 100);

        public override void Continue(IThreadPoolWorkItem caller) => caller.Execute();

        public override Task DelayAsync(TimeSpan time, CancellationToken cancellationToken)
        {
            var done = new TaskCompletionSource();
            cluster.Scheduler.After((long)time.TotalNanoseconds, done.SetResult);
            return done.Task;
        }
    }
}
