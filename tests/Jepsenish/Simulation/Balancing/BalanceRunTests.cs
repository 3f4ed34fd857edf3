using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Balancing;

[Trait(Tier.Name, Tier.Gate)]
public sealed class BalanceRunTests
{
    private static readonly ulong[] Seeds = [1, 2, 3];

    [Fact]
    public async Task No_event_that_meets_an_automatic_move_harms_a_tenant()
    {
        HashSet<BalanceRun.Strike> met = [];
        foreach (var seed in Seeds)
        {
            var run = new BalanceRun(seed);
            var failure = await Record.ExceptionAsync(run.RunAsync);
            Assert.True(failure is null, $"repeat with: balance --from {seed} --log\n{failure?.Message}");
            met.UnionWith(run.Strikes);
        }

        Assert.InRange(met.Count, 4, int.MaxValue);
    }
}
