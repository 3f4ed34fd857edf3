using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;

namespace RaftKv.Server.Cli;

/// <summary>Compares the data groups of a survivor with one restore point. The cut of a backup is an entry in the log of each group.</summary>
/// <param name="Moment">The restore point.</param>
/// <param name="Lacking">Groups in which the survivor lacks the cut.</param>
/// <param name="Ahead">Groups in which the survivor has entries after the cut. None is known to be if a recovery lies between the two.</param>
internal sealed record CutComparison(BackupMoment Moment, List<uint> Lacking, List<uint> Ahead)
{
    public static CutComparison Of(SurvivorReport survivor, BackupMoment moment, IReadOnlyList<BackupTenant> tenants)
    {
        var held = survivor.Held.Skip(1).ToList();
        // The default tenant lies in the data group with the lowest number.
        var first = held.Select(end => end.Group).Concat(survivor.Lost).Min();
        var cuts = tenants.SelectMany(tenant => tenant.Partitions.Zip(
                tenant.ReadRecord()?.Partitions ?? [default], (saved, placed) => (Group: saved.Number == 0 ? first : placed.Group, Saved: saved)))
            .Where(cut => !cut.Saved.IsLost).ToLookup(cut => cut.Group, cut => cut.Saved);
        var lacking = survivor.Lost.Where(group => cuts[group].Any(saved => saved.Keys > 0))
            .Concat(held.Where(end => cuts[end.Group].Any(saved => end.Time < saved.LogTime)).Select(end => end.Group));
        var ahead = held.Where(end => !survivor.WasInterrupted && moment.Life.Id == survivor.Lives!.Lives[^1].Id
            && end.Time > cuts[end.Group].Select(saved => saved.LogTime).DefaultIfEmpty(moment.ClusterTime.ToUnixTimeMilliseconds()).Max());
        return new(moment, [.. lacking.Distinct().Order()], [.. ahead.Select(end => end.Group).Order()]);
    }
}
