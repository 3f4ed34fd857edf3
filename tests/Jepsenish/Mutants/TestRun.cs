using System.Xml.Linq;

namespace RaftKv.Tests.Jepsenish.Mutants;

/// <summary>Results of some tests of a built test project.</summary>
/// <param name="Total">Number of tests that ran.</param>
/// <param name="Failed">Names of failed tests.</param>
internal sealed record TestRun(int Total, IReadOnlyList<string> Failed)
{
    /// <summary>Runs the tests of an assembly that match a filter. Returns null and the reason if there is no report.</summary>
    public static async Task<(TestRun? Run, string Why)> OfAsync(string assembly, string filter, TimeSpan limit, CancellationToken cancellation)
    {
        var report = Path.Combine(Path.GetDirectoryName(assembly)!, $"{Guid.NewGuid():n}.trx");
        // By default, xUnit computes the rows of all theories before it applies the filter.
        string[] arguments = ["test", assembly, "--filter", filter, "--logger", $"trx;LogFileName={report}", "--results-directory",
            Path.GetDirectoryName(assembly)!, "--", "xUnit.PreEnumerateTheories=false"];
        var ended = await ChildProcess.RunDotnetAsync(Repository.Root, arguments, limit, cancellation);
        if (ended.ExitCode is null)
            return (null, $"the tests ran for more than {limit.TotalSeconds:F0} s");
        if (!File.Exists(report))
            return (null, $"no report of the tests; exit code {ended.ExitCode}: {ended.Tail}");
        var run = Parse(XDocument.Load(report));
        // A test that ends its process is missing from the report.
        return (run.Failed.Count == 0 && ended.ExitCode != 0 ? run with { Failed = ["the process that ran the tests, which ended"] } : run, "");
    }

    /// <summary>Parses a report in trx format.</summary>
    public static TestRun Parse(XDocument report)
    {
        List<XElement> results = [.. report.Descendants()
            .Where(e => e.Name.LocalName == "UnitTestResult" && (string?)e.Attribute("outcome") != "NotExecuted")];
        return new TestRun(results.Count,
            [.. results.Where(r => (string?)r.Attribute("outcome") != "Passed")
                .Select(r => (string?)r.Attribute("testName") ?? "a test without a name")]);
    }
}
