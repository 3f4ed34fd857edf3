using System.Text.RegularExpressions;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>The tests on whole machines find their commands in the guide by a text. They would notice a changed page only after an hour.</summary>
public sealed partial class GuestLinesTests
{
    [Fact]
    public void The_guide_has_each_command_that_a_guest_looks_for()
    {
        var searches = SourceTree.Files("tests/Guests", ".cs")
            .SelectMany(static file => Search().Matches(file.Text).Select(search => (Source: file.Text, search.Groups))).ToList();
        Assert.NotEmpty(searches);
        Assert.All(searches, static search =>
        {
            var (source, groups) = search;
            var name = groups["page"].Success ? groups["page"].Value
                : groups["kind"].Success ? PageConstant().Match(source).Groups["page"].Value : "worst-day.md";
            var (page, text) = (SourceTree.Read($"docs/guide/{name}").ReplaceLineEndings("\n"), Regex.Unescape(groups["text"].Value));
            var isSpan = groups["kind"].Value == "Span";
            var places = isSpan ? page.Split('`').Where(static (_, index) => index % 2 == 1)
                : page.Split("\n\n").Where(static block => block.StartsWith("    ", StringComparison.Ordinal));
            var found = places.Count(place => place.Contains(text, StringComparison.Ordinal));
            Assert.True(found == 1 || (found > 1 && isSpan), $"{name} has '{text}' in {found} places");
        });
    }

    [GeneratedRegex("""(?:Manual\.(?<kind>Block|Span)\((?:"(?<page>[^"]+)"|Page), |WorstDay\()"(?<text>(?:[^"\\]|\\.)+)"\)""")]
    private static partial Regex Search();

    [GeneratedRegex("""\bPage = "(?<page>[^"]+)""")]
    private static partial Regex PageConstant();
}
