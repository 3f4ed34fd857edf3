using System.Text.RegularExpressions;
using System.Xml.Linq;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>A filter with which tests run: that of the quick tier, of the soak, or of a row in <c>.ci/stages</c>.</summary>
/// <param name="Name">The script and its stage.</param>
/// <param name="Project">A folder in <c>tests</c>; null for all.</param>
/// <param name="Filter">Conditions of <c>dotnet test --filter</c> that must all hold.</param>
internal sealed partial record TestPlace(string Name, string? Project, string Filter)
{
    public static IReadOnlyList<TestPlace> All { get; } =
    [
        new("quick", null, XDocument.Parse(SourceTree.Read("Directory.Build.props")).Descendants("VSTestTestCaseFilter").Single().Value),
        new("soak", null, SoakFilter().Match(SourceTree.Read(".ci/soak")).Value),
        .. SourceTree.Read(".ci/stages").Split('\n').Where(line => line is [not '#', ..])
            .Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))
            .Select(row => new TestPlace($"{row[0]} {row[1]}", row[2], row[3])),
    ];

    public bool Selects(DeclaredTest test, string[] times) =>
        (Project ?? test.Project) == test.Project && Filter.Split('&').All(condition => Holds(condition, test, times));

    private static bool Holds(string condition, DeclaredTest test, string[] times)
    {
        var parts = Condition().Match(condition).Groups;
        var values = parts["property"].Value switch
        {
            "Tier" => test.Tiers,
            "Time" => times,
            "FullyQualifiedName" => [test.Name],
            _ => throw new FormatException($"'{condition}' is no simple condition on Tier, Time or FullyQualifiedName"),
        };
        var wanted = parts["value"].Value;
        return parts["not"].Success != values.Any(value => parts["contains"].Success
            ? value.Contains(wanted, StringComparison.OrdinalIgnoreCase) : value.Equals(wanted, StringComparison.OrdinalIgnoreCase));
    }

    [GeneratedRegex(@"^(?<property>\w+)(?<not>!)?(?:=|(?<contains>~))(?<value>[\w.]+)$")]
    private static partial Regex Condition();

    [GeneratedRegex(@"(?<=run_tests RaftKv\.sln )[^;]+")]
    private static partial Regex SoakFilter();
}
