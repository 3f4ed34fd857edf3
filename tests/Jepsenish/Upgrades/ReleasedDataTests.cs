using System.Formats.Tar;
using System.IO.Compression;
using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.State;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// The current program opens data directories of released programs and answers every recorded question in the same way. So does the
/// released program when it opens them again.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Gate)]
[SupportedOSPlatform("linux")]
public class ReleasedDataTests
{
    /// <summary>No question is repeated, so a busy machine must not end one.</summary>
    private const string Config = """{ "requestTimeoutMs": 60000 }""";

    /// <summary>Simulated age of the directories, if the machine has a C compiler.</summary>
    private static readonly TimeSpan Age = TimeSpan.FromDays(400);

    public static IEnumerable<object[]> LatestClusters => ClustersOf(release => release == ReleasedHost.Latest);

    public static IEnumerable<object[]> EarlierClusters => ClustersOf(release => release != ReleasedHost.Latest);

    public static IEnumerable<object[]> LatestServices => ServicesOf(release => release == ReleasedHost.Latest);

    public static IEnumerable<object[]> EarlierServices => ServicesOf(r => r != ReleasedHost.Latest && ReleasedHost.HasCollections(r));

    public static TheoryData<string> EarlierArchives => [.. ReleasesWithArchive().Where(release => release != ReleasedHost.Latest)];

    public static TheoryData<string> Exports => [.. ReleasesWithArchive().Where(ReleasedHost.HasLevel5)];

    [SkippableTheory]
    [MemberData(nameof(LatestClusters))]
    public Task A_directory_of_the_latest_release_opens_whole(string release, string name) => OpenAsync(release, name, null);

    [SkippableTheory]
    [Trait(Tier.Name, Tier.Wide.Releases)]
    [MemberData(nameof(EarlierClusters))]
    public Task A_directory_of_an_earlier_release_opens_whole(string release, string name) => OpenAsync(release, name, null);

    [SkippableTheory]
    [Trait(Tier.Name, Tier.Wide.Releases)]
    [MemberData(nameof(LatestClusters))]
    public Task The_latest_release_opens_its_directory_again(string release, string name) => GoBackAsync(release, name);

    [SkippableTheory]
    [Trait(Tier.Name, Tier.Soak)]
    [MemberData(nameof(EarlierClusters))]
    public Task An_earlier_release_opens_its_directory_again(string release, string name) => GoBackAsync(release, name);

    [SkippableTheory]
    [MemberData(nameof(LatestServices))]
    public Task A_service_continues_with_the_data_of_the_latest_release(string release, string name) => ContinueAsync(release, name);

    [SkippableTheory]
    [Trait(Tier.Name, Tier.Wide.Releases)]
    [MemberData(nameof(EarlierServices))]
    public Task A_service_continues_with_the_data_of_an_earlier_release(string release, string name) => ContinueAsync(release, name);

    [SkippableTheory]
    [Trait(Tier.Name, Tier.Wide.Releases)]
    [InlineData(ReleasedHost.Third, 3)]
    [InlineData(ReleasedHost.Fourth, 4)]
    [InlineData(ReleasedHost.Fifth, 5)]
    [InlineData(ReleasedHost.Latest, FeatureLevel.Released)]
    public async Task A_released_service_continues_with_the_data_of_the_current_version(string release, int level)
    {
        var released = await ReleasedHost.FindOrSkipAsync(release);
        var directory = Directory.CreateTempSubdirectory("raftkv-released-").FullName;
        try
        {
            using var cluster = new RealCluster(directory, released, nodes: 1);
            await cluster.StartAsync();
            await Bench.AwaitWritesAsync(cluster.Nodes[0]);
            Assert.True(await ClusterLevel.AwaitAsync(cluster, level), "the new cluster does not get the level of its release");
            await ServiceContent.WriteAndCheckWithReleaseAsync(cluster, release);
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    [SkippableTheory]
    [InlineData(ReleasedHost.Sixth, "one-node-stopped")]
    [InlineData(ReleasedHost.Sixth, "encrypted-node-stopped")]
    public async Task A_watch_continues_with_the_history_that_a_release_has_saved(string release, string name)
    {
        await UseClusterAsync(release, name, null, ServiceContent.CheckChangesAsync);
        // The log alone does not have these changes.
        await UseClusterAsync(release, name, null, (cluster, keyFile) =>
        {
            File.Delete(Path.Combine(cluster.Nodes[0].DataDirectory, "history"));
            return Assert.ThrowsAsync<HistoryCompactedException>(() => ServiceContent.CheckChangesAsync(cluster, keyFile));
        });
    }

    /// <summary>A start deletes each key file that it refuses. The file that is cut short shows that the start has read the files.</summary>
    [SkippableTheory]
    [InlineData(ReleasedHost.Sixth)]
    public Task A_start_uses_released_key_files(string release) => UseClusterAsync(release, DataRecorder.LargeNode, null, async (cluster, _) =>
    {
        var paths = Directory.GetFiles(cluster.Nodes[0].DataDirectory, "keys.*", SearchOption.AllDirectories).Order(StringComparer.Ordinal).ToList();
        Assert.Equal(2, paths.Count);
        await File.WriteAllBytesAsync(paths[1], (await File.ReadAllBytesAsync(paths[1]))[..^1]);
        paths.ForEach(path => File.SetLastWriteTimeUtc(path, DateTime.UnixEpoch));
        await cluster.StartAsync();
        await Bench.AwaitWritesAsync(cluster.Nodes[0]);
        Assert.Equal([true, false], paths.Select(path => File.GetLastWriteTimeUtc(path) == DateTime.UnixEpoch));
        Assert.Equal([], await DifferencesAsync(cluster, Path.Combine(ReleaseCommand.Folder, release, $"{DataRecorder.LargeNode}.txt")));
    });

    [SkippableFact]
    public Task An_archive_of_the_latest_release_is_restored_whole() => RestoreAsync(ReleasedHost.Latest);

    [SkippableTheory]
    [Trait(Tier.Name, Tier.Wide.Releases)]
    [MemberData(nameof(EarlierArchives))]
    public Task An_archive_of_an_earlier_release_is_restored_whole(string release) => RestoreAsync(release);

    [SkippableTheory]
    [MemberData(nameof(Exports))]
    public async Task An_export_of_a_released_version_is_imported_whole(string release)
    {
        using var bench = await Bench.StartAsync(1, config: Config);
        var (node, path) = (bench.Cluster.Nodes[0], Path.Combine(bench.Cluster.Directory, "export.jsonl"));
        await File.WriteAllTextAsync(path, await ReadExportAsync(release));
        await ClusterLevel.SettleAsync(bench.Cluster);

        // The wait has written a key, so the tenant has data.
        await NodeCommand.RunAsync(RealCluster.BuiltServer(), node, "import", path, "--add-indexes");
        Assert.Equal([], await DifferencesAsync(bench.Cluster, Path.Combine(ReleaseCommand.Folder, release, DataRecorder.ExportAnswers)));
        await StopAsync(node);
        await ServiceContent.CheckImportAsync(bench.Cluster, release);
    }

    /// <summary>The format is frozen: a released import refuses unknown fields, except in the first line. Keys have any order.</summary>
    [SkippableTheory]
    [MemberData(nameof(Exports))]
    public async Task The_export_of_a_released_archive_has_the_lines_that_the_release_wrote(string release)
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-released-").FullName;
        try
        {
            var path = Path.Combine(directory, "export.jsonl");
            await UnpackAsync(Path.Combine(ReleaseCommand.Folder, release, DataRecorder.Archive), directory);
            await DataRecorder.ExportAsync(Path.Combine(directory, DataRecorder.Archive), path);
            var released = await ReadExportAsync(release);
            const string Probe = ",\"probe\":\"äЖ語\"";
            if (!released.Contains(Probe, StringComparison.Ordinal))
                released = released.Insert(released.IndexOf("}\n", StringComparison.Ordinal), Probe);
            Assert.Equal(SortByKey(released), SortByKey(await File.ReadAllTextAsync(path)));
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }

        static List<string> SortByKey(string lines) =>
            [.. lines.TrimEnd().Split('\n').OrderBy(line => KeyOf(JsonNode.Parse(line)!), StringComparer.Ordinal)];

        static string KeyOf(JsonNode line) => $"{line["database"]} {line["key"]}";
    }

    private static async Task<string> ReadExportAsync(string release)
    {
        var path = Path.Combine(ReleaseCommand.Folder, release, DataRecorder.Export);
        using var reader = new StreamReader(new GZipStream(File.OpenRead(path), CompressionMode.Decompress));
        return await reader.ReadToEndAsync();
    }

    private static Task ContinueAsync(string release, string name) => UseClusterAsync(release, name, null,
        (cluster, keyFile) => ServiceContent.CheckAsync(cluster, release, cluster.Nodes, keyFile, isRestored: false));

    /// <summary>A restore of today gives what the released program's own restore gave.</summary>
    private static async Task RestoreAsync(string release)
    {
        var path = Path.Combine(ReleaseCommand.Folder, release, DataRecorder.Archive);
        using var bench = await Bench.StartAsync(3, config: Config);
        var unpacked = Directory.CreateDirectory(Path.Combine(bench.Cluster.Directory, "unpacked")).FullName;
        await UnpackAsync(path, unpacked);
        await ClusterLevel.SettleAsync(bench.Cluster);
        await DataRecorder.RestoreAsync(RealCluster.BuiltServer(), Path.Combine(unpacked, DataRecorder.Archive), bench.Cluster.Nodes[0]);
        Assert.Equal([], await DifferencesAsync(bench.Cluster, $"{path}.txt"));
        if (!ReleasedHost.HasCollections(release))
            return;
        var node = bench.Cluster.Nodes[0];
        await StopAsync(node);
        await ServiceContent.CheckAsync(bench.Cluster, release, [node], keyFile: null, isRestored: true);
    }

    private static async Task GoBackAsync(string release, string name) => await OpenAsync(release, name, await ReleasedHost.FindOrSkipAsync(release));

    /// <summary>Asks the current program the recorded questions. Then asks the released one, or without it asks at the current level.</summary>
    private static Task OpenAsync(string release, string name, string? released) =>
        UseClusterAsync(release, name, new ClusterSeams { Machine = true }, async (cluster, keyFile) =>
        {
            var questions = Path.Combine(ReleaseCommand.Folder, release, $"{name}.txt");
            string[] key = keyFile is null ? [] : ["--key-file", keyFile];
            foreach (var node in cluster.Nodes)
            {
                node.Machine?.SetClock(Age);
                node.MoreArguments = ["--manual-upgrade", .. key];
            }

            await cluster.StartAsync();
            await Task.WhenAll(cluster.Nodes.Select(Bench.AwaitWritesAsync));
            Assert.Equal([], await DifferencesAsync(cluster, questions));
            if (released is null)
            {
                // After its recovery, a killed directory would show nothing new here.
                if (name.EndsWith("-stopped", StringComparison.Ordinal) && await ClusterLevel.ReadAsync(cluster.Nodes[0]) < FeatureLevel.Current)
                {
                    await RaiseLevelAsync(cluster, key);
                    Assert.Equal([], await DifferencesAsync(cluster, questions));
                }

                await StopAsync(cluster);
                return;
            }

            // The cluster still has the release's feature level, so the released program can open data written by the current one.
            foreach (var node in cluster.Nodes)
                await cluster.ReplaceProgramAsync(node, released, key);
            Assert.Equal([], await DifferencesAsync(cluster, questions, isReleased: true));
            Assert.Empty(cluster.Findings);
        });

    /// <summary>Restarts all nodes at once, without <c>--manual-upgrade</c>.</summary>
    private static async Task RaiseLevelAsync(RealCluster cluster, string[] arguments)
    {
        await StopAsync(cluster);
        foreach (var node in cluster.Nodes)
            node.MoreArguments = arguments;
        await cluster.StartAsync();
        await Bench.AwaitWritesAsync(cluster.Nodes[0]);
        Assert.True(await ClusterLevel.AwaitAsync(cluster, FeatureLevel.Current), "the cluster's feature level is not raised");
    }

    private static Task StopAsync(RealCluster cluster) => Task.WhenAll(cluster.Nodes.Select(StopAsync));

    private static async Task StopAsync(RealNode node)
    {
        var code = await node.Process!.TerminateAsync(RealCluster.StopTime);
        var end = code is null ? "does not stop" : $"has exited with code {code}";
        Assert.True(code == 0, $"{node.Name} {end}:\n{string.Join('\n', node.Process.Errors.TakeLast(30))}");
    }

    /// <summary>Unpacks a recorded cluster. <paramref name="use"/> gets it before its start, with its key file or null.</summary>
    private static async Task UseClusterAsync(string release, string name, ClusterSeams? seams, Func<RealCluster, string?, Task> use)
    {
        var path = Path.Combine(ReleaseCommand.Folder, release, name);
        var directory = Directory.CreateTempSubdirectory("raftkv-released-").FullName;
        try
        {
            await UnpackAsync(path, directory);
            using var cluster = new RealCluster(directory, RealCluster.BuiltServer(), Config, seams: seams,
                names: [.. Directory.GetDirectories(directory).Select(d => Path.GetFileName(d)!).Order(StringComparer.Ordinal)]);
            await use(cluster, File.Exists(path + DataRecorder.KeySuffix) ? path + DataRecorder.KeySuffix : null);
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    private static IEnumerable<string> ReleasesWithArchive() => Recorded().Where(r => r.Name == DataRecorder.Archive).Select(r => r.Release);

    private static IEnumerable<object[]> ClustersOf(Func<string, bool> isWanted) =>
        Recorded().Where(r => r.Name != DataRecorder.Archive && isWanted(r.Release)).Select(r => new object[] { r.Release, r.Name });

    private static IEnumerable<object[]> ServicesOf(Func<string, bool> isWanted) =>
        ClustersOf(isWanted).Where(row => row[1] is not DataRecorder.LargeNode);

    /// <summary>The machine that has recorded the data would measure the stop with its monotonic clock, which can miss a suspension.</summary>
    private static void PretendReboot(string clocks)
    {
        if (ClockFile.Decode(File.ReadAllBytes(clocks)) is { } record && record.BootId == MonotonicClock.Instance.BootId)
            File.WriteAllBytes(clocks, ClockFile.Encode(record with { BootId = ~record.BootId }));
    }

    private static IEnumerable<(string Release, string Name)> Recorded() =>
        Directory.GetFiles(ReleaseCommand.Folder, "*.tar.gz", SearchOption.AllDirectories).Order(StringComparer.Ordinal)
        .Select(p => (Path.GetFileName(Path.GetDirectoryName(p)!), Path.GetFileName(p)[..^".tar.gz".Length]));

    private static async Task UnpackAsync(string path, string directory)
    {
        await using var file = new GZipStream(File.OpenRead($"{path}.tar.gz"), CompressionMode.Decompress);
        await TarFile.ExtractToDirectoryAsync(file, directory, overwriteFiles: false);
        foreach (var clocks in Directory.GetFiles(directory, ClockFile.Name, SearchOption.AllDirectories))
            PretendReboot(clocks);
    }

    /// <summary>Asks the nodes in turn and returns the differences.</summary>
    private static async Task<List<string>> DifferencesAsync(RealCluster cluster, string path, bool isReleased = false)
    {
        var (tenants, questions) = Question.Read(path);
        Assert.NotEmpty(questions);
        var differences = new List<string>();
        for (var i = 0; i < questions.Count; i++)
        {
            var node = cluster.Nodes[i % cluster.Nodes.Count];
            var expected = isReleased ? questions[i] : CorrectedAnswers.Apply(questions[i]);
            if (await Question.AskAsync(node, tenants, questions[i].Text) is var answer && !expected.Accepts(answer))
                differences.Add($"{node.Name}: {questions[i].Text}: {answer}; the released program answered {questions[i].Answer}");
        }

        return differences;
    }
}
