using System.CommandLine;
using BenchmarkDotNet.Configs;
using BenchmarkDotNet.Running;

namespace RaftKv.Bench.Micro;

/// <summary>
/// Command <c>micro</c>: runs BenchmarkDotNet on single parts. Further arguments go to its switcher, such as <c>micro --filter
/// '*Frame*'</c>.
/// </summary>
public static class MicroCommand
{
    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var command = new Command("micro", "measure single parts with BenchmarkDotNet") { TreatUnmatchedTokensAsErrors = false };
        command.SetAction(parsed =>
        {
            // BenchmarkDotNet builds the product again, which can exceed its two minutes.
            var config = ManualConfig.Create(DefaultConfig.Instance).WithBuildTimeout(TimeSpan.FromMinutes(15));
            var summaries = BenchmarkSwitcher.FromAssembly(typeof(MicroCommand).Assembly).Run([.. parsed.UnmatchedTokens], config);
            return summaries.Any(summary => summary.HasCriticalValidationErrors || summary.Reports.Any(report => !report.Success)) ? 1 : 0;
        });
        return command;
    }
}
