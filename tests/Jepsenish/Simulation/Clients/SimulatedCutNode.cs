using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Backup;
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
    // The cut goes on after the process has ended, because a client of the simulation awaits it.
    private readonly ProcessSimulator _clock = cluster.Outside;

    public override TimeProvider CallerClock => _clock;

    /// <summary>Makes a cut. If the process ends, its groups no longer answer, and the cut fails.</summary>
    public async Task<IClusterCut> OpenAsync()
    {
        var runtime = process.Node.Runtime;
        // A real node waits at its level gate, but that wait would end with the process.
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
}
