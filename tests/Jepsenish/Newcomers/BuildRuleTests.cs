using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Logging;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Mutants;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Newcomers;

/// <summary>What a later SDK or advisory does to a small project with the repository's build settings.</summary>
[Trait(Tier.Name, Tier.Wide.Packages)]
public sealed partial class BuildRuleTests : IDisposable
{
    private const string Lint = "-p:RaftKvLint=true";

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv rules ").FullName;

    public BuildRuleTests()
    {
        foreach (var file in Directory.GetFiles(Packages.Repository, "Directory.*").Append(Path.Combine(Packages.Repository, "global.json")))
            Write(Path.GetFileName(file), File.ReadAllText(file));
        Write("probe.csproj", """
            <Project Sdk="Microsoft.NET.Sdk"><ItemGroup><PackageReference Include="System.IO.Hashing" /></ItemGroup></Project>
            """);
    }

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task A_new_warning_stops_only_the_gate()
    {
        Write("Probe.cs", "#warning of a later SDK");
        await Packages.RunDotnetAsync(_directory, "build");
        await AssertFailsAsync("CS1030", "build", Lint);
    }

    [Fact]
    public async Task Another_hash_of_a_package_stops_only_the_gate()
    {
        await Packages.RunDotnetAsync(_directory, "restore", Lint);
        Write("packages.lock.json", HashStart().Replace(await File.ReadAllTextAsync(Path.Combine(_directory, "packages.lock.json")), "AAAA"));
        await Packages.RunDotnetAsync(_directory, "restore");
        await AssertFailsAsync("NU1403", "restore", Lint);
    }

    [Fact]
    public async Task An_advisory_stops_only_the_nightly_audit()
    {
        var builder = WebApplication.CreateSlimBuilder(["--urls=http://127.0.0.1:0", "--hostBuilder:reloadConfigOnChange=false"]);
        builder.Logging.ClearProviders();
        await using var source = builder.Build();
        string Url(string page) => $"{source.Urls.Single()}/{page}.json";
        source.MapGet("/index.json", () => $$"""{"version":"3.0.0","resources":[{"@id":"{{Url("pages")}}","@type":"VulnerabilityInfo/6.7.0"}]}""");
        source.MapGet("/pages.json", () => $$"""[{"@name":"base","@id":"{{Url("base")}}","@updated":"2020-01-01T00:00:00Z"}]""");
        source.MapGet("/base.json", () => $$"""{"system.io.hashing":[{"severity":3,"versions":"[1.0.0, )","url":"{{Url("base")}}"}]}""");
        await source.StartAsync();
        Write("nuget.config", $"""
            <configuration>
              <auditSources><clear /><add key="test" value="{Url("index")}" allowInsecureConnections="true" /></auditSources>
            </configuration>
            """);

        await Packages.RunDotnetAsync(_directory, "restore", "-warnaserror");
        await Packages.RunDotnetAsync(_directory, "restore", Lint);
        var workflow = await File.ReadAllTextAsync(Path.Combine(Packages.Repository, ".github", "workflows", "ci.yml"));
        await AssertFailsAsync("NU1904", ["restore", .. AuditArguments().Match(workflow).Value.Split(' ')]);
    }

    /// <summary>"dotnet watch" ignores the files that any of an application's projects excludes.</summary>
    [Theory]
    [InlineData("src/Hosting", "*/**/raftkv-data/**")]
    [InlineData("samples/Bookings", "*-data/**")]
    [InlineData("samples/Counter", "*-data/**")]
    [InlineData("samples/Shop", "*-data/**")]
    public async Task Dotnet_watch_is_told_to_ignore_the_data(string project, string pattern)
    {
        var excludes = await Packages.RunDotnetAsync(
            Packages.Repository, "msbuild", project, "-p:DotNetWatchBuild=true", "-getProperty:DefaultItemExcludes");
        Assert.Contains(pattern, excludes.Tail, StringComparison.Ordinal);
    }

    private void Write(string file, string text) => File.WriteAllText(Path.Combine(_directory, file), text);

    private async Task AssertFailsAsync(string code, params string[] arguments)
    {
        var result = await ChildProcess.RunDotnetAsync(_directory, arguments, TimeSpan.FromMinutes(5), CancellationToken.None);
        Assert.True(result.ExitCode == 1 && result.Lines.Any(line => line.Contains(code, StringComparison.Ordinal)), result.Tail);
    }

    [GeneratedRegex("(?<=\"contentHash\": \").{4}")]
    private static partial Regex HashStart();

    [GeneratedRegex(@"(?<=run: dotnet restore RaftKv\.sln ).+")]
    private static partial Regex AuditArguments();
}
