using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>Checks Engine and Consensus against the lists in <see cref="CoreFeatureRules"/>.</summary>
public sealed class CoreFeatureTests
{
    private const string NewFile = "src/Engine/State/Execution/New.cs";

    [Fact]
    public void Exactly_the_listed_files_know_queues_and_scripts()
    {
        // Assert.Empty would shorten the list.
        var text = string.Join('\n', CoreFeatureRules.Violations([.. SourceTree.Files("src/Engine"), .. SourceTree.Files("src/Consensus")]));
        Assert.True(text.Length == 0, text);
    }

    [Theory]
    [InlineData("using RaftKv.Engine.State.Commands.Queues;")]
    [InlineData("class New(UsedQueue used);")]
    [InlineData("class New { bool M() => kind == CommandKind.QueuePost; }")]
    [InlineData("class New { bool M() => context.IsInScript; }")]
    [InlineData("class New { bool M() => context.ScriptTime != 0; }")]
    public void A_further_file_is_found(string text) =>
        Assert.Contains("may not name", Assert.Single(ViolationsOf(NewFile, text)), StringComparison.Ordinal);

    [Theory]
    [InlineData("src/Engine/State/Machine/CommandTable.cs")]
    [InlineData("src/Engine/State/Execution/CommandContext.cs")]
    public void A_stale_entry_is_found(string path) =>
        Assert.Contains("no longer names", Assert.Single(ViolationsOf(path, "class Clean;")), StringComparison.Ordinal);

    [Theory]
    [InlineData("class New(Queue<int> waiting, ConcurrentQueue<int> inbox, FairQueue fair);")]
    [InlineData("// UsedQueue, IsInScript")]
    public void Other_queues_and_comments_do_not_count(string text) => Assert.Empty(ViolationsOf(NewFile, text));

    private static IEnumerable<string> ViolationsOf(string path, string text) =>
        CoreFeatureRules.Violations([new SourceTree.SourceFile(path, text)]).Where(line => line.StartsWith(path, StringComparison.Ordinal));
}
