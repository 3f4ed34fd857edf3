using System.Text.RegularExpressions;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>A test is in the quick tier unless it has a trait, so a forgotten trait would make the README's command depend on the machine.</summary>
public partial class TierTests
{
    // These files only name the types, or use them without depending on time.
    private static readonly string[] Exceptions = ["TierTests", "PurityTests", "SmokeTests", "SimulatedNetworkTests"];

    [Fact]
    public void Tests_with_real_nodes_processes_or_a_stopwatch_name_their_tier() =>
        Assert.Empty(SourceTree.Files("tests").Where(LacksTier).Select(f => Path.GetFileNameWithoutExtension(f.Path)).Except(Exceptions));

    [Theory]
    [InlineData("class ATests { void M() => new TestCluster(3); }", true)]
    [InlineData("[Trait(Tier.Name, Tier.Gate)] class ATests { void M() => new TestCluster(3); }", false)]
    [InlineData("class ATests { void M() => new ShardFixture(); }", false)]
    public void A_missing_trait_is_found(string text, bool isMissing) =>
        Assert.Equal(isMissing, LacksTier(new SourceTree.SourceFile("tests/Unit/ATests.cs", text)));

    private static bool LacksTier(SourceTree.SourceFile file) => file.Path.EndsWith("Tests.cs", StringComparison.Ordinal)
        && !file.Text.Contains("Trait(Tier.Name", StringComparison.Ordinal) && RealTime().IsMatch(file.Code);

    [GeneratedRegex(@"\b(?:TestCluster|TestNode|RaftKvNode\.StartAsync|RealCluster|RealTime|ServerProcess|ChildProcess|BuiltProgram|Process\.Start"
        + @"|Stopwatch|BrowserFact)\b")]
    private static partial Regex RealTime();
}
