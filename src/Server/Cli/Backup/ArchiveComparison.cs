using System.Text.Json;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Settings;

namespace RaftKv.Server.Cli;

/// <summary>Tells whether a survivor has all that the backups of its cluster have. It compares positions in the logs, and no dates.</summary>
/// <param name="IsSurvivorBehind">True if a restore point of the survivor's history has data that the survivor lacks.</param>
/// <param name="Lives">The lives that the recovered cluster continues, as far as the backups show that.</param>
/// <param name="HighestRevision">Highest revision in the backups of that history.</param>
/// <param name="Lines">The result for the operator. It gives no advice, because the survivor can also have data that a backup lacks.</param>
internal sealed record ArchiveComparison(bool IsSurvivorBehind, LivesRecord Lives, ulong HighestRevision, IReadOnlyList<string> Lines)
{
    /// <exception cref="CommandLineException">The backups cannot be read, or none is of the survivor's cluster.</exception>
    public static async Task<ArchiveComparison> RunAsync(
        string path, string node, SurvivorReport survivor, MasterKey? master, CancellationToken cancellation)
    {
        try
        {
            var directory = await BackupDirectory.OpenAsync(BackupLocation.Places.ForReading(path), cancellation);
            var moments = FindMoments(directory, survivor.BackupCluster);
            var gap = directory.Moments.Last(m => m.Header.Cluster == survivor.BackupCluster).Problem;
            // The backups tell exactly whether a data group lags. Its log time can be behind for other reasons.
            var lives = survivor.WasInterrupted || gap is not null ? survivor.Lives! : survivor.Lives!.EndAt(survivor.Held[0].Time);
            var next = new ClusterLife(DateTimeOffset.MaxValue, cluster: "", lives.Lives);
            var (own, later) = (moments.FindAll(next.Has), moments.FindAll(m => !next.Has(m) && IsSuccessor(m, survivor)));
            var cuts = await FindLackingCutsAsync(directory, own, survivor, master, cancellation);
            List<CutComparison> missed = [];
            foreach (var last in later.GroupBy(m => (m.Life.Id, m.Header.IsPartial), (_, same) => same.Last()))
                missed.Add(CutComparison.Of(survivor, last, await directory.ReadTenantsAsync(last, master, cancellation)));
            var others = ClusterLife.FindBranches(moments).Select(branch => branch[^1]).Except([.. own, .. later]);
            var restored = directory.Moments.Where(m => m.Header.Source?.Ancestors?.Contains(survivor.BackupCluster) == true);
            var unusable = directory.Backups.Where(b => b.Header is null).TakeLast(3).Select(b => b.Problem).Append(gap).OfType<string>();
            List<string> lines =
            [
                .. missed.Select(cut => cut.Ahead.Count == 0
                    ? $"{node} is behind the backups: {Describe(cut.Moment)} is later than its data."
                    : DescribeLag(cut with { Lacking = [NodeConfiguration.MetaGroup, .. cut.Lacking] }, node)),
                .. cuts.Select(cut => DescribeLag(cut, node)),
                .. own.TakeLast(later.Count + cuts.Count == 0 ? 1 : 0).Select(m => DescribeLast(m, node, survivor)),
                .. others.Select(m => $"Another branch of the cluster's history ends with {Describe(m)}."),
                .. restored.GroupBy(m => m.Header.Cluster).Select(cluster => "Another branch of the cluster's history is cluster "
                    + $"{PrintableText.Of(cluster.Key)}, which was restored from it; it ends at {TimeText.Of(cluster.Last().Header.Time)}."),
                .. unusable.Select(problem => $"A file could not be compared: {problem}."),
            ];
            var highest = own.Concat(later).Select(m => m.Header.HighestRevision).DefaultIfEmpty().Max();
            return new(later.Count + cuts.Count > 0, cuts.Count > 0 ? lives.WithLoss() : lives, highest, lines);
        }
        catch (Exception e) when (ChosenBackup.IsUnreadable(e) || e is JsonException)
        {
            throw new CommandLineException(ExitCode.Failed, $"{e.Message.TrimEnd('.')}; nothing was changed", e);
        }
    }

    private static string Describe(BackupMoment moment) =>
        $"the restore point '{TimeText.Exact(moment.Header.Time)}' (its cluster was {moment.Life.Origin}"
        + $"{(moment.Header.IsPartial ? "; only some tenants" : "")}"
        + $"{(moment.Header.LostGroups is { } lost ? $"; without the keys of group {string.Join(", ", lost)}" : "")})";

    private static string DescribeLag(CutComparison cut, string node) =>
        $"{node} is behind the backups in group {string.Join(", ", cut.Lacking)}: {Describe(cut.Moment)} has more."
        + (cut.Ahead.Count == 0 ? "" : $" {node} has later entries in group {string.Join(", ", cut.Ahead)}.");

    /// <summary>Describes the last restore point, if no position shows that the survivor is behind it.</summary>
    private static string DescribeLast(BackupMoment last, string node, SurvivorReport survivor) =>
        survivor.WasInterrupted || last.Life.Id != survivor.Lives!.Lives[^1].Id
            ? $"{node} cannot be compared with {Describe(last)}, because a recovery has changed its logs since."
        : survivor.HasLoss ? $"{node} lacks partitions that {Describe(last)} may have."
        : $"{node} has all of {Describe(last)}.";

    /// <summary>True if a moment is of the survivor's life, or of one that began with at least the survivor's data.</summary>
    private static bool IsSuccessor(BackupMoment moment, SurvivorReport survivor) =>
        survivor.Lives!.Lives[^1] is var end && (moment.Life.Id == end.Id
            || moment.Life.Earlier?.Any(life => life.Id == end.Id && life.Index >= end.Index && !life.LacksData) == true);

    private static List<BackupMoment> FindMoments(BackupDirectory directory, string cluster)
    {
        if (directory.Moments.Where(m => m.Header.Cluster == cluster && m.Problem is null).ToList() is [_, ..] moments)
            return moments;
        var others = string.Join(", ", directory.Moments.Select(m => m.Header.Cluster).Distinct());
        throw new CommandLineException(ExitCode.Failed, $"{directory.Path} has no sound backup of cluster {cluster}"
            + $"{(others == "" ? "" : $"; it has backups of {PrintableText.Of(others)}")}; nothing was changed");
    }

    /// <summary>
    /// The meta group can be ahead of the others. Only a backup of all tenants and all groups takes the place of the earlier ones.
    /// </summary>
    private static async Task<List<CutComparison>> FindLackingCutsAsync(
        BackupDirectory directory, List<BackupMoment> own, SurvivorReport survivor, MasterKey? master, CancellationToken cancellation)
    {
        List<CutComparison> found = [];
        var sinceWhole = own.Skip(own.FindLastIndex(m => m.Header is { IsPartial: false, LostGroups: null }));
        foreach (var last in sinceWhole.Reverse().DistinctBy(m => m.Header.IsPartial ? m.Backup.Name : string.Join(' ', m.Header.LostGroups ?? [])))
        {
            var cut = CutComparison.Of(survivor, last, await directory.ReadTenantsAsync(last, master, cancellation));
            if (cut.Lacking.Except(found.SelectMany(newer => newer.Lacking)).Any())
                found.Add(cut);
        }

        return found;
    }
}
