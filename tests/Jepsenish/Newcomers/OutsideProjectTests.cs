using System.IO.Compression;
using System.Xml.Linq;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Mutants;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Newcomers;

/// <summary>
/// Uses RaftKv outside the repository: by package, as a .NET tool, and by project reference. The program uses .NET's asynchronous LINQ, which
/// our dependencies must not make ambiguous, and an older Microsoft.Extensions package than the latest.
/// </summary>
[Collection(PackageUsers.Name)]
[Trait(Tier.Name, Tier.Wide.Packages)]
public sealed class OutsideProjectTests(Packages packages)
{
    /// <summary>A single node with default options. The type of the request's id is defined in RaftKv.Consensus.</summary>
    private const string Program = """
        using RaftKv.Hosting;

        await using var node = await RaftKvNode.StartAsync(new RaftKvOptions());
        try
        {
            await node.DefaultTenant.PutAsync("greeting", "hello");
        }
        catch (OutcomeUnknownException e)
        {
            Console.WriteLine($"{e.Request}: {(await node.DefaultTenant.GetOutcomeAsync(e.Request)).Kind}");
        }

        var entries = await node.DefaultTenant.ScanAsync("").ToListAsync();
        Console.WriteLine($"{entries.Count} key: {entries[0].Entry.Text}");
        """;

    /// <summary>Continues the program with an application that has the Redis port and the console.</summary>
    private const string Ports = """

        await node.StopAsync();
        var builder = WebApplication.CreateSlimBuilder(["--urls=http://127.0.0.1:0", "--hostBuilder:reloadConfigOnChange=false"]);
        builder.Logging.ClearProviders();
        builder.Services.AddRaftKv().AddRaftKvRedisPort("127.0.0.1:0");
        using var host = builder.Build();
        host.MapRaftKv("/raftkv").AllowAnonymous();
        await host.StartAsync();
        using var http = new HttpClient(new HttpClientHandler { UseProxy = false });
        Console.WriteLine($"console: {(await http.GetAsync($"{host.Urls.Single()}/raftkv")).Content.Headers.ContentType?.MediaType}");
        using (var client = new System.Net.Sockets.TcpClient())
        {
            await client.ConnectAsync(host.Services.GetRequiredService<RaftKvRedisPort>().EndPoint!);
            await client.GetStream().WriteAsync("PING\r\n"u8.ToArray());
            Console.WriteLine(await new StreamReader(client.GetStream()).ReadLineAsync());
        }

        await host.StopAsync();
        """;

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(4);

    private readonly string _directory = packages.CreateDirectory();

    [SkippableFact]
    public async Task The_packages_are_complete_and_work_in_a_program_and_as_a_tool()
    {
        Assert.Empty(packages.Files.Keys.Except(
        [
            "RaftKv", "RaftKv.AspNetCore", "RaftKv.Backup.Azure", "RaftKv.Backup.S3", "RaftKv.Caching", "RaftKv.Identity", "RaftKv.Redis",
            "RaftKv.Testing", "RaftKv.Tool",
        ]));
        foreach (var (name, file) in packages.Files)
            CheckContent(name, file);

        var output = await BuildAndRunAsync($"""
            <PackageReference Include="RaftKv" Version="[{packages.Version}]" />
            <PackageReference Include="RaftKv.Redis" Version="[{packages.Version}]" />
            <PackageReference Include="RaftKv.AspNetCore" Version="[{packages.Version}]" />
            <Using Include="Microsoft.AspNetCore.Builder;Microsoft.Extensions.Logging;RaftKv.AspNetCore" />
            <Using Include="Microsoft.Extensions.DependencyInjection;Microsoft.Extensions.Hosting;RaftKv.Redis" />
            """, Program + Ports);
        Assert.Contains("+PONG", output.Lines);
        Assert.Contains("console: text/html", output.Lines);
        // "dotnet watch" reacts to files that would be items.
        var items = await Packages.RunDotnetAsync(_directory, "msbuild", "-getItem:None");
        Assert.DoesNotContain(items.Lines, line => line.Contains("raftkv-data", StringComparison.Ordinal));
        Skip.If(OperatingSystem.IsWindows(), "the tool is stopped by a signal");
        await RunToolAsync();
    }

    [Fact]
    public Task A_program_builds_and_runs_with_the_project() => BuildAndRunAsync(
        $"""<ProjectReference Include="{Path.Combine(Packages.Repository, "src", "Hosting", "RaftKv.Hosting.csproj")}" />""", Program);

    /// <summary>Other packages of ours depend on the package RaftKv, which has the assemblies of three projects.</summary>
    private static void CheckContent(string name, string file)
    {
        using var package = ZipFile.OpenRead(file);
        var files = package.Entries.Select(e => e.FullName).ToList();
        Assert.Contains("README.md", files);
        Assert.Contains("icon.png", files);
        if (name == "RaftKv")
        {
            Assert.Equal(
                [
                    "lib/net11.0/RaftKv.Consensus.dll", "lib/net11.0/RaftKv.Engine.dll", "lib/net11.0/RaftKv.Hosting.dll",
                    "ref/net11.0/RaftKv.Consensus.dll", "ref/net11.0/RaftKv.Consensus.xml",
                    "ref/net11.0/RaftKv.Hosting.dll", "ref/net11.0/RaftKv.Hosting.xml",
                ],
                files.Where(f => f.StartsWith("lib/", StringComparison.Ordinal) || f.StartsWith("ref/", StringComparison.Ordinal))
                    .Order(StringComparer.Ordinal));
        }

        using var specification = package.GetEntry($"{name}.nuspec")!.Open();
        Assert.DoesNotContain(
            XDocument.Load(specification).Descendants().Where(e => e.Name.LocalName == "dependency").Select(e => e.Attribute("id")!.Value),
            id => id.StartsWith("RaftKv.", StringComparison.Ordinal) && (name, id) != ("RaftKv.AspNetCore", "RaftKv.Redis"));
    }

    private async Task RunToolAsync()
    {
        var tools = Path.Combine(_directory, "tools");
        await Packages.RunDotnetAsync(_directory, "tool", "install", "RaftKv.Tool", "--tool-path", tools, "--source", packages.Feed);
        var node = new RealNode("n1", Path.Combine(_directory, "dev"), Path.Combine(_directory, "log"), 0, FreePorts.Take(), FreePorts.Take());
        using var process = ServerProcess.Start(
            Path.Combine(tools, "raftkv"),
            ["dev", "--data", node.DataDirectory, "--resp", $"127.0.0.1:{node.RespPort}", "--http", $"127.0.0.1:{node.HttpPort}"],
            node.LogFile);
        Assert.StartsWith("RaftKv is running", await process.Ready.WaitAsync(Patience), StringComparison.Ordinal);
        // The summary comes first.
        Assert.Empty(process.Errors);
        await Bench.FillAsync(node, "k", 10);
        Assert.Empty(await Bench.MissingAsync(node, "k", 10));
        Assert.Equal(0, await process.TerminateAsync(Patience));
    }

    private async Task<ChildProcess.Result> BuildAndRunAsync(string reference, string program)
    {
        await File.WriteAllTextAsync(Path.Combine(_directory, "outside.csproj"), $"""
            <Project Sdk="Microsoft.NET.Sdk">
              <PropertyGroup>
                <OutputType>Exe</OutputType>
                <TargetFramework>net11.0</TargetFramework>
                <ImplicitUsings>enable</ImplicitUsings>
                <TreatWarningsAsErrors>true</TreatWarningsAsErrors>
                <OutputPath>out</OutputPath>
                <AppendTargetFrameworkToOutputPath>false</AppendTargetFrameworkToOutputPath>
              </PropertyGroup>
              <ItemGroup>
                {reference}
              </ItemGroup>
            </Project>
            """);
        await File.WriteAllTextAsync(Path.Combine(_directory, "Program.cs"), program);
        await packages.BuildAsync(_directory, "-p:BuildProjectReferences=false");
        var output = await Packages.RunDotnetAsync(_directory, Path.Combine("out", "outside.dll"));
        Assert.Contains("1 key: hello", output.Lines);
        Assert.True(File.Exists(Path.Combine(_directory, "raftkv-data", "identity")));
        return output;
    }
}
