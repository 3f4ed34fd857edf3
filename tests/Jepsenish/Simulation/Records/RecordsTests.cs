using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

[Trait(Tier.Name, Tier.Gate)]
public sealed class RecordsTests
{
    private static readonly ulong[] Seeds = [9, 20, 32];

    [Fact]
    public async Task Each_answer_in_the_life_of_a_service_equals_the_model()
    {
        HashSet<LifeEvent> met = [];
        HashSet<Situation> reached = [];
        foreach (var seed in Seeds)
        {
            var run = new RecordsRun(seed);
            var failure = await Record.ExceptionAsync(run.RunAsync);
            Assert.True(failure is null, $"repeat with: records --from {seed} --log\n{failure?.Message}");
            Assert.InRange(run.Calls.Failed, 0, run.Calls.Succeeded / 2);
            met.UnionWith(run.Events);
            reached.UnionWith(run.Situations);
        }

        Assert.Empty(Enum.GetValues<LifeEvent>().Except(met));
        Assert.Empty(Enum.GetValues<Situation>().Except(reached));
    }

    [Fact]
    public async Task A_seed_gives_the_same_trace_twice()
    {
        var (first, second) = (new RecordsRun(9), new RecordsRun(9));
        await first.RunAsync();
        await second.RunAsync();
        Assert.Equal(first.Trace.Lines, second.Trace.Lines);
        Assert.Equal(first.Hash, second.Hash);
    }
}
