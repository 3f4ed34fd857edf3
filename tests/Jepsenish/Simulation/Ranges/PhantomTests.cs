using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Ranges;

public sealed class PhantomTests
{
    [Fact]
    public void Transactions_that_scan_are_strictly_serializable() => Assert.True(Run(from: 1, count: 2).HasOutcome("met conflict ok"));

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Scans_stay_serializable_through_faults_splits_moves_and_rollbacks()
    {
        var tally = Run(from: 3, count: 14);
        string[] outcomes = ["met duel ok", "met split ok", "met move ok", "met rollback ok", "range transaction info", "client break info"];
        Assert.All(outcomes, outcome => Assert.True(tally.HasOutcome(outcome), outcome));
    }

    private static SimulationTally Run(ulong from, int count)
    {
        var tally = new SimulationTally();
        foreach (var result in SeedRun.Range(from, count).Select(seed => Simulation.Run(SimulationOptions.DrawRanges(seed))))
        {
            Assert.True(result.Failure is null,
                $"{result.Failure}\nreplay: dotnet run -c Release --project tests/Jepsenish -- sim {SimCommand.ArgumentsOf(result.Options)} --log");
            tally.Add(result);
        }

        return tally;
    }
}
