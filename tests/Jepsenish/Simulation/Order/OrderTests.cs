using System.Globalization;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Histories;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Order;

public sealed class OrderTests
{
    [Fact]
    public void The_writes_of_a_caller_take_effect_in_their_order() => AssertHeld(Run(from: 1, count: 8));

    /// <summary>A new write arrives in the turn in which a leader with uncommitted writes hears of its successor.</summary>
    [Fact]
    public void A_deposed_leader_forwards_its_lost_writes_before_a_new_one() => AssertHeld(Run(from: 17984575702484, count: 1));

    [Fact]
    public void A_separated_batch_waits_until_its_node_knows_all_its_groups() => AssertHeld(Run(from: 17984603001009, count: 1));

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void The_writes_of_a_caller_keep_their_order_through_every_transition()
    {
        var tally = Run(from: 9, count: 100);
        Assert.Empty(OrderScenario.FindUnreached(tally));
        AssertHeld(tally);
    }

    /// <summary>A number is an answer, "?" an unknown outcome, and "-" a refusal.</summary>
    [Theory]
    [InlineData("1 2 - 3", 0, true)]
    [InlineData("1 ? 2 4", 0, true)]
    [InlineData("1 2 1000001 1000002", 0, true)]
    [InlineData("? 2 1", 0, false)]
    [InlineData("1 1", 0, false)]
    [InlineData("1 - 3", 0, false)]
    [InlineData("1 3 ?", 0, false)]
    [InlineData("? 2 4", 0, false)]
    [InlineData("1 1000002", 0, false)]
    [InlineData("1 1000001 2", 0, false)]
    [InlineData("1", 1, false)]
    public void The_model_accepts_only_possible_answers(string writes, int restore, bool isPossible)
    {
        var model = new CounterModel();
        Assert.Equal(isPossible, writes.Split(' ').All(write => write switch
        {
            "?" => model.TryAdd(EventType.Info, 0, restore),
            "-" => model.TryAdd(EventType.Fail, 0, restore),
            _ => model.TryAdd(EventType.Ok, long.Parse(write, CultureInfo.InvariantCulture), restore),
        }));
    }

    private static SimulationTally Run(ulong from, int count)
    {
        var tally = new SimulationTally();
        foreach (var seed in SeedRun.Range(from, count))
            tally.Add(Simulation.Run(OrderScenario.Draw(seed)));
        return tally;
    }

    private static void AssertHeld(SimulationTally tally) => Assert.True(tally.Failures.Count == 0, string.Join('\n', tally.Failures.Select(
        f => $"{f.Failure}\nreplay: dotnet run -c Release --project tests/Jepsenish -- sim {SimCommand.ArgumentsOf(f.Options)} --log")));
}
