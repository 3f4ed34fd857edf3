using System.Globalization;
using RaftKv.Tests.Harness;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Properties.Consensus.Transactions;

/// <summary>
/// Explores the commit protocol in every order of its steps, and checks atomicity, answers, locks and strict
/// serializability.
/// RAFTKV_STATES is the number of states that are visited in large scenarios, nearest first. 50000000 needs 5
/// GiB and some minutes.
/// </summary>
public sealed class CommitProtocolTests(ITestOutputHelper output)
{
    private static readonly int LargeLimit =
        int.TryParse(Environment.GetEnvironmentVariable("RAFTKV_STATES"), NumberStyles.None, CultureInfo.InvariantCulture, out var states)
            ? states : 300_000;

    public static TheoryData<string> Small => new(CommitScenarios.Small.Select(s => s.Name));

    public static TheoryData<string> Large => new(CommitScenarios.Large.Select(s => s.Name));

    public static TheoryData<string> Flaws => new(Enum.GetNames<CommitFlaw>().Where(f => f != nameof(CommitFlaw.None)));

    [Theory]
    [MemberData(nameof(Small))]
    [Trait(Tier.Name, Tier.Gate)]
    public void Every_reachable_state_is_correct(string scenario)
    {
        var exploration = Explore(CommitScenarios.Small.Single(s => s.Name == scenario), CommitFlaw.None, int.MaxValue);
        output.WriteLine(exploration.ToString());
        Assert.True(exploration.IsComplete, exploration.ToString());
    }

    [Theory]
    [MemberData(nameof(Large))]
    [Trait(Tier.Name, Tier.Gate)]
    public void Large_scenarios_have_no_violation_near_the_start(string scenario)
    {
        var exploration = Explore(CommitScenarios.Large.Single(s => s.Name == scenario), CommitFlaw.None, LargeLimit);
        output.WriteLine(exploration.ToString());
        Assert.True(exploration.Violation is null, exploration.ToString());
    }

    [Theory]
    [MemberData(nameof(Flaws))]
    [Trait(Tier.Name, Tier.Gate)]
    public void The_model_finds_each_flaw(string flaw)
    {
        var found = CommitScenarios.Small.Select(s => Explore(s, Enum.Parse<CommitFlaw>(flaw), int.MaxValue))
            .FirstOrDefault(e => e.Violation is not null);
        Assert.True(found is not null, $"{flaw} changes nothing that the model looks at");
        output.WriteLine(found.ToString());
    }

    /// <summary>The reason why a home without a trace of a transaction must not answer "aborted".</summary>
    [Fact]
    public void A_violation_is_reported_with_the_shortest_trace()
    {
        var exploration = Explore(CommitScenarios.Small[0], CommitFlaw.NoTraceMeansAborted, int.MaxValue);
        Assert.Equal("T1 was answered with aborted, and is committed", exploration.Violation);
        Assert.Equal(
            [
                "g1: Prepare(T1): Yes",
                "the coordinator of T1 waits no longer for an answer, and sends an abort to the home",
                "g2: Prepare(T1): Yes",
                "g2: Settle(T1), for the home: prepared",
                "g1: Finish(T1, commit) at the home",
                "g2: Finish(T1, commit)",
                "g1: Forget(T1)",
                "g1: Finish(T1, abort), as its coordinator asks: tells the caller Aborted",
            ],
            exploration.Trace);
    }

    private static Exploration Explore(CommitScenario scenario, CommitFlaw flaw, int limit) =>
        new ModelExplorer<CommitState, CommitStep>(new CommitModel(scenario, flaw), limit).Run();
}
