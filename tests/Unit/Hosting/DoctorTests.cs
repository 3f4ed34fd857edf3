using RaftKv.Engine.Io;
using RaftKv.Hosting.Node;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>The report on a data directory, and the directory afterwards.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class DoctorTests
{
    [Fact]
    public async Task A_sound_directory_is_described_and_stays_the_same()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("a", "12345");
        await cluster.StopAsync(0);
        var before = Files(cluster.DirectoryOf(0));
        var report = Inspect(cluster.DirectoryOf(0));
        Assert.True(report.IsSound, string.Join("; ", report.Findings));
        Assert.Equal("n1", report.Node);
        Assert.Equal((1L, 6L), report.Tenants.Where(t => t.Name == "default").Select(t => (t.Keys, t.Bytes)).Single());
        Assert.Equal([0U, 1U, 2U], report.Groups.Select(g => g.Group));
        Assert.Equal(before, Files(cluster.DirectoryOf(0)));
        // As for the directory of raftkv dev.
        Assert.Equal([cluster.DirectoryOf(0)], DirectoryInspection.Find(new PhysicalFileSystem(), Path.GetDirectoryName(cluster.DirectoryOf(0))!));
    }

    [Theory]
    [InlineData("identity", "identity")]
    [InlineData("members", "members")]
    [InlineData("wal", "write-ahead log")]
    [InlineData("store-0", "store-0")]
    public async Task A_missing_part_is_named_with_a_remedy(string part, string name)
    {
        await using var cluster = new TestCluster(1, o => o.Shards = 1);
        await cluster.StartAllAsync();
        await cluster[0].DefaultTenant.PutAsync("a", "1");
        await cluster.StopAsync(0);
        var path = Path.Combine(cluster.DirectoryOf(0), part);
        if (Directory.Exists(path))
            Directory.Delete(path, recursive: true);
        else
            File.Delete(path);
        var report = Inspect(cluster.DirectoryOf(0));
        Assert.Contains(report.Findings, f => f.Problem.Contains(name, StringComparison.OrdinalIgnoreCase) && f.Remedy.Length > 0);
    }

    private static DirectoryReport Inspect(string directory) => DirectoryInspection.Run(new PhysicalFileSystem(), directory, null, static _ => { });

    private static string[] Files(string directory) =>
        [.. new DirectoryInfo(directory).EnumerateFiles("*", SearchOption.AllDirectories).OrderBy(f => f.FullName, StringComparer.Ordinal)
            .Select(f => $"{f.FullName} {f.Length} {f.LastWriteTimeUtc:O}")];
}
