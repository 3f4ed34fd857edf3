using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

[Trait(Tier.Name, Tier.Gate)]
public sealed class DisasterTests
{
    private static readonly ulong[] Seeds = [1, 4, 7, 12, 13, 23, 29, 32];

    [Fact]
    public async Task No_sequence_of_disasters_ends_badly()
    {
        HashSet<Step> taken = [];
        foreach (var seed in Seeds)
        {
            var run = new DisasterRun(seed);
            var failure = await Record.ExceptionAsync(run.RunAsync);
            Assert.True(failure is null, $"repeat with: disasters --from {seed} --log\n{failure?.Message}");
            taken.UnionWith(run.Steps);
        }

        Assert.Empty(Enum.GetValues<Step>().Except(taken));
    }

    [Fact]
    public async Task A_seed_gives_the_same_trace_twice()
    {
        var (first, second) = (new DisasterRun(2), new DisasterRun(2));
        await first.RunAsync();
        await second.RunAsync();
        Assert.Equal(first.Trace.Lines, second.Trace.Lines);
        Assert.Equal(first.Hash, second.Hash);
    }
}
