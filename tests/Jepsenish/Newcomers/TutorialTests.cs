using System.Text.RegularExpressions;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Newcomers;

/// <summary>Writes the service of the guide's six pages with the packages, and pastes each example where its comment says.</summary>
[Collection(PackageUsers.Name)]
[Trait(Tier.Name, Tier.Wide.Packages)]
public sealed partial class TutorialTests(Packages packages)
{
    private readonly string _directory = packages.CreateDirectory();

    private string Service => Path.Combine(_directory, "bookings");

    private string Tests => Path.Combine(_directory, "bookings-tests");

    [Fact]
    public async Task The_service_builds_after_each_page_and_its_test_keeps_passing()
    {
        var pages = Directory.GetFiles(Path.Combine(Packages.Repository, "docs", "guide"), "?-*.md").Order(StringComparer.Ordinal).ToList();
        Assert.Equal(6, pages.Count);
        await Packages.RunDotnetAsync(_directory, "new", "web", "-o", Service);
        foreach (var page in pages)
        {
            await FollowAsync(await File.ReadAllTextAsync(page));
            await packages.BuildAsync(Service, "-warnaserror");
            if (!Directory.Exists(Tests))
                continue;
            var result = await Packages.RunDotnetAsync(Tests, "test", "-c", Packages.Configuration, "-m:1");
            Assert.Contains(result.Lines, line => line.StartsWith("Passed!", StringComparison.Ordinal));
        }

        Assert.True(Directory.Exists(Tests));
    }

    private async Task FollowAsync(string page)
    {
        foreach (Match package in AddedPackage().Matches(page))
            await Packages.RunDotnetAsync(Service, "add", "package", package.Groups["id"].Value);
        foreach (Match line in ReplacedLine().Matches(page))
            Edit("Program.cs", line.Groups["code"].Value, "");
        foreach (Match line in TestProjectLine().Matches(page))
            await Packages.RunDotnetAsync(Service, line.Groups["arguments"].Value.Split(' '));
        foreach (Match section in Settings().Matches(page))
            Edit("appsettings.json", "\"AllowedHosts\"", $"{section.Groups["json"].Value},\"AllowedHosts\"");
        foreach (Match example in Example().Matches(page))
        {
            var parts = Place().Split(example.Groups["code"].Value);
            Assert.True(parts[0].Length == 0, $"no comment says where this belongs: {parts[0]}");
            foreach (var part in parts.Skip(1).Chunk(2))
                Paste(place: part[0], code: part[1]);
        }
    }

    private void Paste(string place, string code)
    {
        var line = place switch
        {
            "At the top:" => "var builder = ",
            "Above builder.Build():" => "var app = builder.Build();",
            "Above app.Run():" => "app.Run();",
            _ => null,
        };
        if (line is null)
            File.WriteAllText(Path.Combine(place.EndsWith("Tests.cs", StringComparison.Ordinal) ? Tests : Service, place), code);
        else
            Edit("Program.cs", line, code + line);
    }

    private void Edit(string file, string old, string replacement)
    {
        var text = File.ReadAllText(Path.Combine(Service, file));
        Assert.Contains(old, text, StringComparison.Ordinal);
        File.WriteAllText(Path.Combine(Service, file), text.Replace(old, replacement, StringComparison.Ordinal));
    }

    [GeneratedRegex(@"(?:Add the package `|dotnet add package )(?<id>[\w.]+)`")]
    private static partial Regex AddedPackage();

    [GeneratedRegex("[Rr]eplace the line `(?<code>[^`]+)`")]
    private static partial Regex ReplacedLine();

    [GeneratedRegex(@"^dotnet (?<arguments>.*\.\./bookings-tests.*)$", RegexOptions.Multiline)]
    private static partial Regex TestProjectLine();

    [GeneratedRegex("```json\n(?<json>.*?)```", RegexOptions.Singleline)]
    private static partial Regex Settings();

    [GeneratedRegex("```cs\n(?<code>.*?)```", RegexOptions.Singleline)]
    private static partial Regex Example();

    [GeneratedRegex(@"^// (?<place>\w+\.cs|At the top:|Above .*:)\n", RegexOptions.Multiline)]
    private static partial Regex Place();
}
