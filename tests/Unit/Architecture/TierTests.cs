using System.Text.RegularExpressions;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>
/// A test is in the quick tier unless it has a trait, so a forgotten trait would make the README's command depend on the machine. A test that no
/// filter selects would never run.
/// </summary>
public partial class TierTests
{
    private const string Trait = "[Trait(Tier.Name";

    // These classes only name the types, or use them without depending on time.
    private static readonly string[] Exceptions =
        ["TierTests", "PurityTests", "PlatformCallTests", "SmokeTests", "SimulatedNetworkTests", "SimulationTests"];

    [Fact]
    public void Tests_with_real_nodes_processes_or_a_stopwatch_name_their_tier()
    {
        var classes = SourceTree.Files("tests").GroupBy(f => f.Path.Split('.')[0]).Where(c => c.Key.EndsWith("Tests", StringComparison.Ordinal));
        Assert.Empty(classes.Where(c => LacksTier(string.Concat(c.Select(f => f.Code)))).Select(c => Path.GetFileName(c.Key)).Except(Exceptions));
    }

    [Theory]
    [InlineData("\nclass A {\n    void M() => new TestCluster(3); }", true)]
    [InlineData("\nclass A {\n    void M() => new ShardFixture(); }", false)]
    [InlineData("\n[Trait(Tier.Name, Tier.Gate)] class A {\n\n    void M() => new TestCluster(3); }", false)]
    [InlineData("\nclass A {\n    [Trait(Tier.Name, Tier.Gate)] void M() => new TestCluster(3); }", false)]
    [InlineData("\nclass A {\n    [Trait(Tier.Name, Tier.Gate)] void N() { }\n\n    void M() => new TestCluster(3); }", true)]
    public void A_missing_trait_is_found(string code, bool isMissing) => Assert.Equal(isMissing, LacksTier(code));

    [Fact]
    public void Each_test_runs_in_exactly_one_place_and_each_place_has_tests()
    {
        var unused = TestPlace.All.Select(place => place.Name).ToHashSet();
        foreach (var test in DeclaredTest.All)
        {
            // A test must have a place whichever clock it chooses.
            foreach (var times in (string[][])[[], [Timing.Simulated], [Timing.Simulated, Timing.Real]])
            {
                var places = TestPlace.All.Where(place => place.Selects(test, times)).Select(place => place.Name).ToList();
                Assert.True(places.Count == 1, $"{test.Name} runs in [{string.Join(", ", places)}]: correct its traits, or .ci/stages");
                unused.Remove(places[0]);
            }
        }

        Assert.Empty(unused);
    }

    [Fact]
    public void No_method_names_an_earlier_tier_than_its_class() =>
        Assert.Empty(DeclaredTest.All.Where(test => test.Tiers is [not Tier.Gate, not Tier.Soak]).Select(test => test.Name));

    [Fact]
    public void Tests_with_a_browser_are_in_a_part_that_installs_it() => Assert.Empty(DeclaredTest.All
        .Where(test => test.Attribute == "BrowserFact" && test.Tiers is not [.., Tier.Wide.Browser or Tier.Wide.Proxy]).Select(test => test.Name));

    [Fact]
    public void The_nightly_workflow_runs_each_part()
    {
        var parts = TestPlace.All.Select(place => place.Name.Split(' ')).Where(name => name[0] == "wide").Select(name => name[1]).Distinct();
        Assert.Contains($"part: [{string.Join(", ", parts)}]", SourceTree.Read(".github/workflows/ci.yml"), StringComparison.Ordinal);
    }

    private static bool LacksTier(string code) => !code.Contains($"\n{Trait}", StringComparison.Ordinal)
        && NextMember().Split(code).Any(member => !member.Contains(Trait, StringComparison.Ordinal) && RealTime().IsMatch(member));

    [GeneratedRegex(@"\n\n    (?=\S)")]
    private static partial Regex NextMember();

    [GeneratedRegex(@"\b(?:TestCluster|TestNode|RaftKvNode\.StartAsync|RealCluster|RealTime|ServerProcess|ChildProcess|BuiltProgram|Process\.Start"
        + @"|Stopwatch|BrowserFact|JobHosts|PatientCluster)\b")]
    private static partial Regex RealTime();
}
