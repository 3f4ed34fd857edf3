using System.Diagnostics;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Whole;

[Trait(Tier.Name, Tier.Gate)]
public sealed class WholeClusterTests
{
    [Fact]
    public async Task A_seed_gives_the_same_trace_twice_and_no_other_seed_gives_it()
    {
        HashSet<ulong> hashes = [];
        for (var seed = 1ul; seed <= 4; seed++)
        {
            var (first, second) = (new WholeRun(seed), new WholeRun(seed));
            await Task.WhenAll(first.RunAsync(), second.RunAsync());
            Assert.Equal(first.Trace.Lines, second.Trace.Lines);
            Assert.Equal(first.Hash, second.Hash);
            Assert.True(hashes.Add(first.Hash));
        }
    }

    /// <summary>Hash codes of strings differ between processes, and so does the order of some collections.</summary>
    [Fact]
    public async Task A_seed_gives_the_same_trace_in_a_process_with_other_processors()
    {
        using var other = Process.Start(new ProcessStartInfo("dotnet", [typeof(WholeRun).Assembly.Location, "whole", "--from", "5", "--log"])
        {
            RedirectStandardOutput = true,
            Environment = { ["DOTNET_PROCESSOR_COUNT"] = "7" },
        })!;
        var run = new WholeRun(5);
        await run.RunAsync();
        var printed = (await other.StandardOutput.ReadToEndAsync()).ReplaceLineEndings("\n");
        Assert.StartsWith($"{string.Join('\n', run.Trace.Lines)}\nseed 5: {run.Hash:x16}\n", printed, StringComparison.Ordinal);
    }
}
