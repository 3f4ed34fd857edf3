using System.Text.Json;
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
            var lives = survivor.WasInterrupted ? survivor.Lives! : survivor.Lives!.EndAt(survivor.Held[0].Time);
            var next = new ClusterLife(DateTimeOffset.MaxValue, cluster: "", lives.Lives);
            var (own, later) = (moments.FindAll(next.Has), moments.FindAll(m => !next.Has(m) && IsSuccessor(m, survivor)));
            var cuts = await FindLackingCutsAsync(directory, own, survivor, master, cancellation);
            List<LackingCut> missed = [];
            List<string?> unusable = [.. directory.Backups.Where(b => b.Header is null).TakeLast(3).Select(b => b.Problem), gap];
            try
            {
                // A rollback needs the newest restore point, also if the meta group has missed it.
                missed = await FindLackingCutsAsync(
                    directory, later.FindAll(m => m.Life.Id == lives.Lives[^1].Id), survivor, master, cancellation);
            }
            catch (Exception e) when (StoredBackup.IsProblemOfFile(e))
            {
                unusable.Add(e.Message.TrimEnd('.'));
            }

            var others = ClusterLife.FindBranches(moments).Select(branch => branch[^1]).Except([.. own, .. later]);
            var restored = directory.Moments.Where(m => m.Header.Source?.Ancestors?.Contains(survivor.BackupCluster) == true);
            List<string> lines =
            [
                .. later.GroupBy(m => (m.Life.Id, m.Header.IsPartial), (_, same) => DescribeMissed(same.Last(), node, survivor)),
                .. missed.Concat(cuts.Where(cut => cut.AddsTo(missed)))
                    .Select(cut => $"{node} is behind the backups in group {string.Join(", ", cut.Groups)}: {Describe(cut.Moment)} has more."),
                .. own.TakeLast(later.Count + cuts.Count == 0 ? 1 : 0).Select(m => DescribeLast(m, node, survivor)),
                .. others.Select(m => $"Another branch of the cluster's history ends with {Describe(m)}."),
                .. restored.GroupBy(m => m.Header.Cluster).Select(cluster => "Another branch of the cluster's history is cluster "
                    + $"{PrintableText.Of(cluster.Key)}, which was restored from it; it ends at {TimeText.Of(cluster.Last().Header.Time)}."),
                .. unusable.OfType<string>().Select(problem => $"A file could not be compared: {problem}."),
            ];
            var highest = own.Concat(later).Select(m => m.Header.HighestRevision).DefaultIfEmpty().Max();
            // The life must not continue restore points that were not compared.
            lives = gap is null ? lives : survivor.Lives!;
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

    /// <summary>The logs do not show whether an entry after a missed restore point is a write, so the operator has to decide then.</summary>
    private static string DescribeMissed(BackupMoment missed, string node, SurvivorReport survivor) =>
        $"{node} is behind the backups: {Describe(missed)} " + (survivor.Held.All(end => end.Time < missed.ClusterTime.ToUnixTimeMilliseconds())
            ? "is later than its data."
            : $"has changes that it lacks. {node} also has later entries. If it is an old copy that was started, these are of its start, and the "
                + "restore point is better. If it was in service until then, a restore would lose its last writes.");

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
    private static async Task<List<LackingCut>> FindLackingCutsAsync(
        BackupDirectory directory, List<BackupMoment> all, SurvivorReport survivor, MasterKey? master, CancellationToken cancellation)
    {
        List<LackingCut> found = [];
        var sinceWhole = all.Skip(all.FindLastIndex(m => m.Header is { IsPartial: false, LostGroups: null }));
        foreach (var last in sinceWhole.Reverse().DistinctBy(m => m.Header.IsPartial ? m.Backup.Name : string.Join(' ', m.Header.LostGroups ?? [])))
        {
            var cut = new LackingCut(last, FindLackingGroups(survivor, await directory.ReadTenantsAsync(last, master, cancellation)));
            if (cut.AddsTo(found))
                found.Add(cut);
        }

        return found;
    }

    /// <summary>The cut of a backup is an entry in the log of each group.</summary>
    private static List<uint> FindLackingGroups(SurvivorReport survivor, IReadOnlyList<BackupTenant> tenants)
    {
        // The default tenant lies in the data group with the lowest number.
        var first = survivor.Held.Skip(1).Select(end => end.Group).Concat(survivor.Lost).Min();
        var cuts = tenants.SelectMany(tenant => tenant.Partitions.Zip(
            tenant.ReadRecord()?.Partitions ?? [default], (saved, placed) => (Group: saved.Number == 0 ? first : placed.Group, Saved: saved)));
        var lacking = cuts.Where(cut => !cut.Saved.IsLost).Where(cut => survivor.Lost.Contains(cut.Group)
            ? cut.Saved.Keys > 0
            : survivor.Held.Any(end => end.Group == cut.Group && end.Time < cut.Saved.LogTime));
        return [.. lacking.Select(cut => cut.Group).Distinct().Order()];
    }

    /// <summary>A restore point, and the groups in which the survivor lacks its cut.</summary>
    private sealed record LackingCut(BackupMoment Moment, List<uint> Groups)
    {
        /// <summary>True if some group is not named with a newer backup of all tenants.</summary>
        public bool AddsTo(List<LackingCut> newer) =>
            Groups.Except(newer.Where(cut => !cut.Moment.Header.IsPartial).SelectMany(cut => cut.Groups)).Any();
    }
}
