using System.Xml.Linq;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>Rules for project files. The package RaftKv contains three projects, so it needs their dependencies.</summary>
public class PackageTests
{
    [Fact]
    public void The_package_has_the_dependencies_of_its_projects()
    {
        var package = XDocument.Parse(SourceTree.Read("src/Package/RaftKv.csproj"));
        var projects = package.Descendants("ProjectReference").Select(r => r.Attribute("Include")!.Value).ToList();
        Assert.Equal(3, projects.Count);
        var needed = projects.Select(p => XDocument.Parse(SourceTree.Read(p.Replace("..", "src", StringComparison.Ordinal)))).SelectMany(References);
        Assert.Equal(needed.Distinct().Order(StringComparer.Ordinal), References(package).Order(StringComparer.Ordinal));
    }

    /// <summary>RaftKv.Caching and RaftKv.Testing inherit the dependencies of the projects, not those of the package.</summary>
    [Theory]
    [InlineData("src/Engine/RaftKv.Engine.csproj")]
    [InlineData("src/Consensus/RaftKv.Consensus.csproj")]
    [InlineData("src/Hosting/RaftKv.Hosting.csproj")]
    public void A_project_hides_the_same_dependencies_as_the_package(string project)
    {
        var package = HiddenAssets("src/Package/RaftKv.csproj");
        Assert.All(HiddenAssets(project).Where(r => r.Value != "all"), r => Assert.Equal(package[r.Key], r.Value));

        static Dictionary<string, string?> HiddenAssets(string path) => XDocument.Parse(SourceTree.Read(path)).Descendants("PackageReference")
            .ToDictionary(r => r.Attribute("Include")!.Value, r => r.Attribute("PrivateAssets")?.Value);
    }

    /// <summary>These settings let a later SDK, package or advisory stop a build. <c>BuildRuleTests</c> checks the shared ones.</summary>
    [Theory]
    [InlineData("src")]
    [InlineData("tests")]
    [InlineData("tools")]
    [InlineData("bench")]
    [InlineData("samples")]
    public void No_project_is_strict_by_itself(string folder) => Assert.All(
        new[] { ".csproj", ".props", ".targets" }.SelectMany(ending => SourceTree.Files(folder, ending)),
        file => Assert.DoesNotMatch("WarningsAsErrors|NuGetAudit|LockFile|LockedMode|LangVersion|AnalysisLevel", file.Text));

    [Fact]
    public void No_version_follows_the_latest_release()
    {
        Assert.DoesNotMatch("(?i)>(latest|preview)", SourceTree.Read("Directory.Build.props"));
        Assert.DoesNotMatch("Version=\"[^\"]*[*]", SourceTree.Read("Directory.Packages.props"));
    }

    /// <summary>Returns the packages that a project needs when it runs.</summary>
    private static IEnumerable<string> References(XDocument project) =>
        project.Descendants("PackageReference").Where(r => r.Attribute("PrivateAssets")?.Value != "all").Select(r => r.Attribute("Include")!.Value);
}
