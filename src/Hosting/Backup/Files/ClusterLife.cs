using RaftKv.Engine;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// A cluster from its founding or a recovery on. The lives of a cluster share the id in their backups, and form a tree: a recovery continues
/// the history that its survivor had, and the former members or another survivor can continue it too.
/// </summary>
/// <remarks>
/// Invariant: no wall clock decides whether a life continues a backup, unless version 0.6 has begun it (<c>RestorePointChoiceTests</c>).
/// </remarks>
/// <param name="recoveredAt">See <see cref="BackupHeader.RecoveredAt"/>.</param>
/// <param name="cluster">See <see cref="BackupSource.Id"/>.</param>
/// <param name="earlier">See <see cref="BackupHeader.EarlierLives"/>.</param>
internal sealed class ClusterLife(DateTimeOffset? recoveredAt, string? cluster, IReadOnlyList<EndedLife>? earlier)
{
    public static ClusterLife First { get; } = new(null, null, null);

    /// <summary>The id that the recovery has drawn; null for the first life.</summary>
    public string? Id { get; } = recoveredAt is { } time ? cluster ?? $"{time:O}" : null;

    public DateTimeOffset? RecoveredAt => recoveredAt;

    public IReadOnlyList<EndedLife>? Earlier => earlier;

    /// <summary>A phrase for operators.</summary>
    public string Origin => recoveredAt is { } time ? $"recovered at {TimeText.Of(time)}" : "not recovered";

    public static ClusterLife Of(BackupHeader header) => new(header.RecoveredAt, header.Source?.Id, header.EarlierLives);

    /// <summary>Returns the lives that have made some of these backups.</summary>
    public static List<ClusterLife> FindAll(IEnumerable<BackupMoment> moments) =>
        // A node of version 0.6 leaves the earlier lives out.
        [.. moments.Select(m => m.Life).OrderBy(life => life.Earlier is null).DistinctBy(life => life.Id)];

    /// <summary>Returns the moments that no other life continues, in one list for each life. More than one list is a fork.</summary>
    public static List<List<BackupMoment>> FindBranches(IReadOnlyList<BackupMoment> moments)
    {
        var lives = FindAll(moments);
        return [.. moments.Where(m => !lives.Exists(life => life.Continues(m))).GroupBy(m => m.Life.Id, (_, branch) => branch.ToList())];
    }

    /// <summary>True if a moment belongs to the history of this life.</summary>
    /// <remarks>Version 0.6 has recorded only a date. It separates the first life from this one, but says nothing about other recoveries.</remarks>
    public bool Has(BackupMoment moment) => moment.Life.Id == Id || (earlier is null
        ? moment.Life.Id is null && moment.Header.Time < recoveredAt && recoveredAt <= Ambient.Time.GetUtcNow()
        : earlier.Any(life => life.Id == moment.Life.Id && moment.ClusterTime <= life.Until && moment.Header.CutIndex <= life.Index));

    /// <summary>True if this life descends from the one with an <see cref="Id"/>, which may have gone on beside it.</summary>
    public bool DescendsFrom(string? id) => Id is not null && (id is null || earlier?.Any(life => life.Id == id) == true);

    /// <summary>Like <see cref="DescendsFrom"/>, and also true if version 0.6 has left that open. A recovery is dated after its parent.</summary>
    public bool MayDescendFrom(ClusterLife other) => earlier is null ? recoveredAt > other.RecoveredAt : DescendsFrom(other.Id);

    /// <summary>True if a moment is of an earlier life, and no recovery since then has lost its data.</summary>
    public bool Continues(BackupMoment moment) => moment.Life.Id != Id && Has(moment)
        && earlier?.SkipWhile(life => life.Id != moment.Life.Id).Any(life => life.LacksData) != true;
}
