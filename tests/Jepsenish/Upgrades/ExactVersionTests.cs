using System.IO.Compression;
using System.Xml.Linq;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.DataDriven;
using RaftKv.Tests.Jepsenish.Mutants;
using RaftKv.Tests.Jepsenish.Scenarios;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// The packages use internals of RaftKv and of FASTER, so NuGet must not combine them with other versions. Needs a build of the solution.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Releases)]
public sealed class ExactVersionTests : IDisposable
{
    private const string Faster = "Microsoft.FASTER.Core";

    private readonly string _feed = Directory.CreateTempSubdirectory("raftkv-feed-").FullName;

    public void Dispose() => Directory.Delete(_feed, recursive: true);

    [Theory]
    [InlineData("src/Package", Faster)]
    [InlineData("src/AspNetCore", "RaftKv.Redis")]
    [InlineData("src/Backup/Azure", "RaftKv")]
    [InlineData("src/Backup/S3", "RaftKv")]
    [InlineData("src/Caching", "RaftKv")]
    [InlineData("src/Identity", "RaftKv")]
    [InlineData("src/Redis", "RaftKv")]
    [InlineData("src/Testing", "RaftKv")]
    public async Task A_package_needs_exact_versions_of_RaftKv_and_FASTER(string project, string needed)
    {
        var configuration = new DirectoryInfo(AppContext.BaseDirectory).Name;
        var packed = await ChildProcess.RunDotnetAsync(DataDrivenFile.FindInRepository(""),
            ["pack", project, "-c", configuration, "--no-build", "-o", _feed, $"-p:NuspecOutputPath={_feed}", "-p:PrecompileFor=none"],
            TimeSpan.FromMinutes(4), CancellationToken.None);
        Assert.True(packed.ExitCode == 0, packed.Tail);

        await using var package = await ZipFile.OpenReadAsync(Assert.Single(Directory.GetFiles(_feed, "*.nupkg")));
        await using var file = await package.Entries.Single(e => e.Name.EndsWith(".nuspec", StringComparison.Ordinal)).OpenAsync();
        var nuspec = XDocument.Load(file).Descendants().ToLookup(e => e.Name.LocalName);
        var versions = nuspec["dependency"].ToDictionary(d => d.Attribute("id")!.Value, d => d.Attribute("version")!.Value);
        Assert.Contains(needed, versions.Keys);
        Assert.All(versions.Where(v => v.Key.StartsWith("RaftKv", StringComparison.Ordinal)),
            v => Assert.Equal($"[{nuspec["version"].Single().Value}]", v.Value));
        Assert.All(versions.Where(v => v.Key == Faster), v => Assert.Matches(@"^\[[0-9.]+\]$", v.Value));
    }
}
