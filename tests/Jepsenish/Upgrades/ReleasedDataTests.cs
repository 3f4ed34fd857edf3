using System.Formats.Tar;
using System.IO.Compression;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// The current program opens data directories of released programs and answers every recorded question in the same way. So does the
/// released program when it opens them again.
/// </summary>
[Collection(RealProcesses.Name)]
public class ReleasedDataTests
{
    /// <summary>Simulated age of the directories, if the machine has a C compiler.</summary>
    private static readonly TimeSpan Age = TimeSpan.FromDays(400);

    /// <summary>The data directories of all releases.</summary>
    public static IEnumerable<object[]> Clusters =>
        Recorded().Where(r => r.Name != DataRecorder.Archive).Select(r => new object[] { r.Release, r.Name });

    /// <summary>The releases with an archive.</summary>
    public static IEnumerable<object[]> Archives => Recorded().Where(r => r.Name == DataRecorder.Archive).Select(r => new object[] { r.Release });

    [SkippableTheory]
    [MemberData(nameof(Clusters))]
    public async Task A_directory_of_a_released_version_opens_whole(string release, string name)
    {
        var path = Path.Combine(ReleaseCommand.Folder, release, name);
        var directory = Directory.CreateTempSubdirectory("raftkv-released-").FullName;
        try
        {
            await UnpackAsync(path, directory);
            string[] key = File.Exists(path + DataRecorder.KeySuffix) ? ["--key-file", path + DataRecorder.KeySuffix] : [];
            using var cluster = new RealCluster(directory, RealCluster.BuiltServer(), seams: new ClusterSeams { Machine = true },
                names: [.. Directory.GetDirectories(directory).Select(d => Path.GetFileName(d)!).Order(StringComparer.Ordinal)]);
            foreach (var node in cluster.Nodes)
            {
                if (!IsOfThisBoot(node))
                    node.Machine?.SetClock(Age);
                node.MoreArguments = ["--manual-upgrade", .. key];
            }

            await cluster.StartAsync();
            await Bench.AwaitWritesAsync(cluster.Nodes[0]);
            Assert.Equal([], await DifferencesAsync(cluster, $"{path}.txt"));

            // The cluster still has the release's feature level, so the released program can open data written by the current one.
            var released = await ReleasedHost.FindAsync(release);
            foreach (var node in cluster.Nodes)
                await cluster.ReplaceProgramAsync(node, released ?? RealCluster.BuiltServer(), key);
            Assert.Equal([], await DifferencesAsync(cluster, $"{path}.txt"));
            Assert.Empty(cluster.Findings);
            Skip.If(released is null, $"the history does not have commit {release}: only the current program has opened the directories");
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    /// <summary>A restore of today gives what the released program's own restore gave.</summary>
    [Theory]
    [MemberData(nameof(Archives))]
    public async Task An_archive_of_a_released_version_is_restored_whole(string release)
    {
        var path = Path.Combine(ReleaseCommand.Folder, release, DataRecorder.Archive);
        using var bench = await Bench.StartAsync(3);
        var unpacked = Directory.CreateDirectory(Path.Combine(bench.Cluster.Directory, "unpacked")).FullName;
        await UnpackAsync(path, unpacked);
        await DataRecorder.RestoreAsync(RealCluster.BuiltServer(), Path.Combine(unpacked, DataRecorder.Archive), bench.Cluster.Nodes[0]);
        Assert.Equal([], await DifferencesAsync(bench.Cluster, $"{path}.txt"));
    }

    /// <summary>True on the machine that has just recorded the data: its monotonic clock shows that no days have passed.</summary>
    private static bool IsOfThisBoot(RealNode node) =>
        Path.Combine(node.DataDirectory, ClockFile.Name) is var clocks && File.Exists(clocks)
        && ClockFile.Decode(File.ReadAllBytes(clocks))?.BootId == MonotonicClock.Instance.BootId;

    private static IEnumerable<(string Release, string Name)> Recorded() =>
        Directory.GetFiles(ReleaseCommand.Folder, "*.tar.gz", SearchOption.AllDirectories).Order(StringComparer.Ordinal)
        .Select(p => (Path.GetFileName(Path.GetDirectoryName(p)!), Path.GetFileName(p)[..^".tar.gz".Length]));

    private static async Task UnpackAsync(string path, string directory)
    {
        await using var file = new GZipStream(File.OpenRead($"{path}.tar.gz"), CompressionMode.Decompress);
        await TarFile.ExtractToDirectoryAsync(file, directory, overwriteFiles: false);
    }

    /// <summary>Asks the nodes in turn and returns the differences.</summary>
    private static async Task<List<string>> DifferencesAsync(RealCluster cluster, string path)
    {
        var (tenants, questions) = Question.Read(path);
        Assert.NotEmpty(questions);
        var differences = new List<string>();
        for (var i = 0; i < questions.Count; i++)
        {
            var node = cluster.Nodes[i % cluster.Nodes.Count];
            if (await Question.AskAsync(node, tenants, questions[i].Text) is var answer && !questions[i].Accepts(answer))
                differences.Add($"{node.Name}: {questions[i].Text}: {answer}; the released program answered {questions[i].Answer}");
        }

        return differences;
    }
}
