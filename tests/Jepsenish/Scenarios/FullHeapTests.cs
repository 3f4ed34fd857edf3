using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Mutants;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>An embedded node runs out of memory. It fails with a reason, its process goes on, and its data opens again.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Gate)]
public sealed class FullHeapTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-heap-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [SkippableTheory]
    [InlineData("timer")]
    [InlineData("pool")]
    [InlineData("loop")]
    public Task A_failed_allocation_without_a_caller_ends_only_the_node(string place) => CheckAsync(place);

    [SkippableFact]
    [Trait(Tier.Name, Tier.Wide.Machines)]
    public Task A_shard_that_fails_in_a_full_heap_reports_that_when_the_heap_has_room() => CheckAsync("shard");

    [SkippableFact]
    public Task Calls_that_no_shard_answers_end_with_honest_outcomes_and_the_stop_returns() => CheckAsync(
        "calls", "[write: OutcomeUnknownException]", "[read: UnavailableException]", "[message: OutcomeUnknownException]",
        "[waiting message: OutcomeUnknownException]", "[receiver: UnavailableException]", "[later write: UnavailableException]");

    private async Task CheckAsync(string place, params string[] outcomes)
    {
        Skip.If(OperatingSystem.IsWindows(), "needs the program env");
        var (program, port) = (typeof(Commands).Assembly.Location, FreePorts.Take());
        string[] command = ["DOTNET_GCHeapHardLimit=C000000", "dotnet", program, FullHeapApplication.Name, place, $"{port}"];

        var result = await ChildProcess.RunAsync("env", _directory, command, TimeSpan.FromMinutes(3), CancellationToken.None);

        Assert.True(result.ExitCode == 0, $"exit code {result.ExitCode}: {result.Tail}");
        Assert.Contains("its heap was full", result.Tail, StringComparison.Ordinal);
        Assert.All(outcomes, outcome => Assert.True(result.Tail.Contains(outcome, StringComparison.Ordinal), $"no {outcome} in {result.Tail}"));
        await using var node = await RaftKvNode.StartAsync(FullHeapApplication.OptionsFor(_directory, port));
        await node.FirstReady;
        Assert.Equal(place, (await node.DefaultTenant.GetAsync("place"))?.Text);
    }
}
