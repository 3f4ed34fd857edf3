using System.Text.RegularExpressions;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Settings;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>What <c>raftkv recover</c> finds when it compares a survivor with the backups.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class RecoverCommandTests
{
    [Fact]
    public async Task A_survivor_that_has_missed_a_backup_is_recovered_only_on_request()
    {
        await using var cluster = new TestCluster(3);
        await cluster.StartAllAsync();
        var backups = Directory.CreateDirectory(cluster.DirectoryOf(0) + ".backups").FullName;
        await cluster[0].DefaultTenant.PutAsync("k", "v");
        await cluster[0].BackupAsync(backups);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(1), default);
        await cluster.StopAsync(2);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(1), default);
        var missed = await cluster[0].BackupAsync(backups);
        await Task.WhenAll(cluster.StopAsync(0), cluster.StopAsync(1));

        var current = await SurvivorRecovery.Open(cluster.DirectoryOf(0)).InspectAsync(default);
        Assert.False((await CompareAsync(current)).IsSurvivorBehind);
        var lagging = current with { Held = [current.Held[0], .. current.Held.Skip(1).Select(end => end with { Time = end.Time - 1000 })] };
        var partial = current with { Held = [current.Held[0]], Lost = [1, 2] };
        foreach (var report in new[] { lagging, partial, await SurvivorRecovery.Open(cluster.DirectoryOf(2)).InspectAsync(default) })
        {
            var lines = (await CompareAsync(report)).Lines;
            Assert.All(lines, line => Assert.Matches($"is behind .*'{Regex.Escape(TimeText.Exact(missed.Time))}'", line));
            Assert.Contains("in group 1:", lines[^1], StringComparison.Ordinal);
        }

        // Only the meta group lags, so a restore would lose writes.
        var metaEnd = current.Held[0] with { Time = current.Held[0].Time - 1000 };
        var mixed = current with { Held = [metaEnd, .. current.Held.Skip(1).Select(end => end with { Time = end.Time + 1000 })] };
        Assert.Matches("^n is behind the backups: .* n also has later entries", Assert.Single((await CompareAsync(mixed)).Lines));
        var both = await CompareAsync(mixed with { Held = [metaEnd, lagging.Held[1], mixed.Held[2]] });
        Assert.Matches($"also has later entries.*in group 1: .*'{Regex.Escape(TimeText.Exact(missed.Time))}'", string.Concat(both.Lines));
        Assert.EndsWith("is later than its data.", (await CompareAsync(lagging with { Held = [metaEnd, .. lagging.Held.Skip(1)] })).Lines[0],
            StringComparison.Ordinal);

        // A corrected clock can leave the log time of a data group far behind that of the meta group.
        var skewed = await CompareAsync(current with { Lives = current.Lives!.EndAt(1) });
        Assert.Equal((false, current.Held[0].Time), (skewed.IsSurvivorBehind, skewed.Lives.Lives[^1].Until.ToUnixTimeMilliseconds()));
        Assert.Matches("^n cannot be compared", (await CompareAsync(current with { WasInterrupted = true })).Lines[0]);
        Assert.Matches("^n lacks partitions", (await CompareAsync(current with { Missing = [new("shop", "")] })).Lines[0]);

        var foreign = await Assert.ThrowsAsync<CommandLineException>(() => CompareAsync(current with { BackupCluster = "a1" }));
        Assert.Contains($"no sound backup of cluster a1; it has backups of {current.BackupCluster}", foreign.Message, StringComparison.Ordinal);

        var (before, error) = (new DirectoryCopy(cluster.DirectoryOf(2)), new StringWriter());
        string[] command = ["recover", "--data", cluster.DirectoryOf(2), "--archive", backups, "--only-survivor", "n3"];
        Assert.Equal(ExitCode.CannotStart, await CommandLineRoot.RunAsync(command, error));
        Assert.Contains("n3 is behind the backups", error.ToString(), StringComparison.Ordinal);
        Assert.True(before.IsUnchanged);
        Assert.Equal(ExitCode.Ok, await CommandLineRoot.RunAsync([.. command, "--accept-loss"], error));
        var recovered = await CompareAsync(await SurvivorRecovery.Open(cluster.DirectoryOf(2)).InspectAsync(default));
        Assert.DoesNotContain("has all", string.Concat(recovered.Lines), StringComparison.Ordinal);

        // That recovery is abandoned. Its backup puts neither the better survivor behind, nor the life that begins there.
        foreach (var node in new[] { 2, 0 })
        {
            await (await cluster.StartAsync(node)).FirstReady;
            await cluster[node].BackupAsync(backups);
            await cluster.StopAsync(node);
            var second = await CompareAsync(await SurvivorRecovery.Open(cluster.DirectoryOf(0)).InspectAsync(default));
            Assert.False(second.IsSurvivorBehind);
            Assert.Matches("^n has all of .*Another branch", string.Concat(second.Lines));
            await SurvivorRecovery.Open(cluster.DirectoryOf(0)).RunAsync(acceptsLoss: false);
        }

        Task<ArchiveComparison> CompareAsync(SurvivorReport report) => ArchiveComparison.RunAsync(backups, "n", report, null, default);
    }

    [Fact]
    public async Task A_missed_backup_that_is_partial_or_damaged_hides_no_earlier_one()
    {
        await using var cluster = new TestCluster(1);
        await cluster.StartAllAsync();
        var backups = cluster.DirectoryOf(0) + ".backups";
        var whole = await cluster[0].BackupAsync(backups);
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(10), default);
        var partial = await cluster[0].BackupAsync(backups, new() { Tenants = ["default"] });
        await cluster.StopAsync(0);
        var survivor = await SurvivorRecovery.Open(cluster.DirectoryOf(0)).InspectAsync(default);
        survivor = survivor with { Held = [.. survivor.Held.Select(end => end with { Time = end.Time - (end.Group == 0 ? 5_000 : 20_000) })] };
        var earlier = $"in group 1: the restore point '{Regex.Escape(TimeText.Exact(whole.Time))}'";
        Assert.Matches($"in group 1: .*only some tenants.*{earlier}", await DescribeAsync());

        // Only the header stays: 16 bytes, its JSON, and a checksum.
        var bytes = await File.ReadAllBytesAsync(partial.File!);
        await File.WriteAllBytesAsync(partial.File!, bytes[..(20 + BitConverter.ToInt32(bytes, 12))]);
        Assert.Matches($"{earlier}.*could not be compared", await DescribeAsync());

        async Task<string> DescribeAsync() => string.Concat((await ArchiveComparison.RunAsync(backups, "n", survivor, null, default)).Lines);
    }

    [Fact]
    public async Task Restore_points_behind_a_missing_file_and_clusters_that_were_restored_from_this_one_are_named()
    {
        await using var cluster = new TestCluster(1, o => (o.ArchiveDirectory, o.ArchiveInterval) =
            (Directory.CreateDirectory(o.DataDirectory + ".backups").FullName, TimeSpan.FromSeconds(1)));
        await cluster.StartAllAsync();
        var backups = cluster.DirectoryOf(0) + ".backups";
        await Wait.UntilAsync(() => Directory.GetFiles(backups, "*.raftkv").Length >= 3);
        await cluster.StopAsync(0);
        var (survivor, files) = (await SurvivorRecovery.Open(cluster.DirectoryOf(0)).InspectAsync(default), Directory.GetFiles(backups, "*.raftkv"));
        await using (var restored = new TestCluster(1))
        {
            await restored.StartAllAsync();
            await restored[0].RestoreAsync(backups);
            await restored[0].BackupAsync(backups);
        }

        File.Delete(files.Order(StringComparer.Ordinal).ElementAt(1));
        var lines = (await ArchiveComparison.RunAsync(backups, "n", survivor, null, default)).Lines;
        Assert.Matches("^n has all of .*Another branch .* was restored from it.*A file could not be compared", string.Concat(lines));
    }
}
