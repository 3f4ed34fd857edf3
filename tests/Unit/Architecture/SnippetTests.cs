using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>Compiles the C# examples of the manual, and runs the examples that start a node.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class SnippetTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    private static readonly List<Snippet> All =
        [.. ManualPage.All.Values.SelectMany(p => p.Blocks.Where(b => b.Language == "csharp").Select(b => new Snippet(p, b)))];

    /// <summary>Examples that start a node and need no argument.</summary>
    public static TheoryData<string> Places => [.. All.Where(s => s.CanRun).Select(s => s.Place)];

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public void Every_example_compiles()
    {
        Assert.Contains(All, s => s.Place.StartsWith("README.md", StringComparison.Ordinal));
        var errors = string.Join('\n', All.SelectMany(s => s.Errors()));
        Assert.True(errors.Length == 0, errors);
    }

    [Theory]
    [MemberData(nameof(Places))]
    public async Task An_example_runs_as_it_stands(string place)
    {
        var example = All.Find(s => s.Place == place)!;
        if (example.IsService)
            Assert.Equal("visit 1\n", await example.AskServiceAsync(_directory));
        else
            await example.RunAsync(Path.Combine(_directory, "data"), example.ReadsBackup ? await CreateBackupAsync() : null);
    }

    /// <summary>The compiler does not check options.</summary>
    [Fact]
    public void Every_example_that_starts_a_node_is_run() => Assert.Empty(All.Where(s => s.StartsNode && !s.CanRun).Select(s => s.Place));

    [Fact]
    public void The_page_on_NET_has_every_namespace()
    {
        var page = SourceTree.Read("docs/guide/dotnet.md");
        var namespaces = typeof(RaftKvNode).Assembly.GetExportedTypes().Select(type => type.Namespace).Distinct();
        Assert.DoesNotContain(namespaces, name => !page.Contains($"| `{name}` |", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Tests_in_examples_pass()
    {
        var tests = 0;
        foreach (var example in All.Where(s => s.IsTest))
            tests += await example.RunTestsAsync();
        Assert.NotEqual(0, tests);
    }

    [Fact]
    public void An_example_that_does_not_compile_is_found()
    {
        var page = new ManualPage("docs/guide/bad.md", "```csharp\nbuilder.Services.Clear();\n```");
        Assert.StartsWith("docs/guide/bad.md:2: ", Assert.Single(new Snippet(page, page.Blocks[0]).Errors()), StringComparison.Ordinal);
    }

    private async Task<string?> CreateBackupAsync()
    {
        await using var node = await RaftKvNode.StartAsync(SmallNode.Options(_directory));
        await node.FirstReady;
        await node.Tenants.CreateAsync("orders");
        return (await node.BackupAsync(Path.Combine(_directory, "backups"))).File;
    }
}
