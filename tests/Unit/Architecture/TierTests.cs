using System.Text.RegularExpressions;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>A test is in the quick tier unless it has a trait, so a forgotten trait would make the README's command depend on the machine.</summary>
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

    private static bool LacksTier(string code) => !code.Contains($"\n{Trait}", StringComparison.Ordinal)
        && NextMember().Split(code).Any(member => !member.Contains(Trait, StringComparison.Ordinal) && RealTime().IsMatch(member));

    [GeneratedRegex(@"\n\n    (?=\S)")]
    private static partial Regex NextMember();

    [GeneratedRegex(@"\b(?:TestCluster|TestNode|RaftKvNode\.StartAsync|RealCluster|RealTime|ServerProcess|ChildProcess|BuiltProgram|Process\.Start"
        + @"|Stopwatch|BrowserFact|JobHosts)\b")]
    private static partial Regex RealTime();
}
