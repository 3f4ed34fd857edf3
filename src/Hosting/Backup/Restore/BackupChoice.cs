using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Chooses the moment of a directory that a restore takes, for the command line and for .NET.
/// Invariant: if an unreadable or missing file may have the wanted moment, an earlier moment is taken only by its exact time
/// (<c>BackupChoiceTests</c>).
/// Invariant: at a fork in the lives of a cluster, the caller chooses the branch (<c>RestorePointChoiceTests</c>).
/// </summary>
/// <param name="directory">The backups.</param>
/// <param name="wanted">Time, cluster and tenants.</param>
/// <param name="atOption">The caller's name for <see cref="RestoreOptions.At"/>, for messages.</param>
/// <param name="clusterOption">The caller's name for <see cref="RestoreOptions.FromCluster"/>, for messages.</param>
internal sealed class BackupChoice(BackupDirectory directory, RestoreOptions wanted, string atOption, string clusterOption)
{
    private static readonly TimeSpan MaxClockError = TimeSpan.FromMinutes(10);

    // Times are printed in whole seconds, and a moment is a little later.
    private readonly DateTimeOffset _until = wanted.At is not { } at ? DateTimeOffset.MaxValue
        : at.Ticks % TimeSpan.TicksPerSecond == 0 && directory.Moments.All(m => m.Header.Time != at) ? at.AddTicks(TimeSpan.TicksPerSecond - 1)
        : at;

    /// <summary>Opens the last moment up to the wanted time.</summary>
    /// <exception cref="BackupChoiceException">No moment fits, or the fitting one cannot be restored.</exception>
    /// <exception cref="InvalidDataException">A file is damaged or cannot be read, or its key is missing or wrong.</exception>
    public async Task<ChosenBackup> OpenAsync(MasterKey? master, CancellationToken cancellationToken)
    {
        var all = FindMomentsOfCluster();
        // A backup of some tenants does not take the place of one of all tenants.
        if (wanted.Tenants.Count == 0 && all.Exists(m => !m.Header.IsPartial))
            all.RemoveAll(m => m.Header.IsPartial);
        all = await FindHistoryAsync(all, master, cancellationToken).ConfigureAwait(false);
        for (var earlier = FindMomentsUpToTime(all); ;)
        {
            var moment = TakeLast(earlier, all);
            var chosen = await ChosenBackup.OpenAsync(directory, moment, master, failure => AddAdvice(failure, earlier), cancellationToken)
                .ConfigureAwait(false);
            if (!wanted.AcceptsLossOf(moment.Header) && chosen.FindIncomplete(wanted.Tenants) is { } incomplete)
            {
                chosen.Dispose();
                throw new BackupChoiceException($"{moment.Backup.Name} lacks keys of tenant {incomplete}, whose group was given up; "
                    + (await FindLastWithAsync(incomplete, earlier, master, cancellationToken).ConfigureAwait(false) is { } whole
                        ? $"the last backup with all its keys is {OptionFor(whole)}; " : "")
                    + $"to restore only the remaining keys, use {OptionFor(moment)}");
            }

            if (wanted.Tenants.Except(chosen.Tenants).FirstOrDefault() is not { } missing)
                return chosen;
            chosen.Dispose();
            // A backup of other tenants does not take the place of an earlier one.
            if (!moment.Header.IsPartial || earlier.Count == 0)
            {
                throw new BackupChoiceException($"{moment.Backup.Name} has no tenant {missing}; "
                    + (await FindLastWithAsync(missing, earlier, master, cancellationToken).ConfigureAwait(false) is { } last
                        ? $"the last backup with it is {OptionFor(last)}" : $"it has {string.Join(", ", chosen.Tenants)}"));
            }
        }
    }

    /// <summary>
    /// Finds for each wanted tenant the last moment up to the wanted time that has all its keys. A tenant is in no result if there is none,
    /// or if a later backup of all tenants lacks it. Reads no records.
    /// </summary>
    /// <exception cref="BackupChoiceException">No backup has all keys of any tenant, or the fitting one cannot be restored.</exception>
    /// <exception cref="InvalidDataException">A file is damaged or cannot be read, or its key is missing or wrong.</exception>
    public async Task<List<(BackupHeader Header, List<BackupTenant> Tenants)>> FindLastWholeAsync(
        MasterKey? master, CancellationToken cancellationToken)
    {
        var all = await FindHistoryAsync(FindMomentsOfCluster(), master, cancellationToken).ConfigureAwait(false);
        var (found, left) = (new List<(BackupHeader, List<BackupTenant>)>(), wanted.Tenants.ToHashSet());
        for (var earlier = FindMomentsUpToTime(all); left.Count > 0 && earlier.Count > 0;)
        {
            var moment = TakeLast(earlier, all);
            var tenants = await directory.ReadTenantsAsync(moment, master, cancellationToken).ConfigureAwait(false);
            var incomplete = ChosenBackup.IncompleteOf(tenants).ToHashSet();
            var whole = ChosenBackup.NamesOf(tenants).Where(left.Contains).Except(incomplete).ToHashSet();
            if (whole.Count > 0)
                found.Add((moment.Header, [.. tenants.Where(t => whole.Contains(TenantDatabase.TenantOf(t.Name)))]));
            left.RemoveWhere(name => moment.Header.IsPartial ? whole.Contains(name) : !incomplete.Contains(name));
        }

        return found.Count > 0 || left.Count == 0 ? found
            : throw new BackupChoiceException($"{directory.Path} has no backup with all keys of tenant {left.Min(StringComparer.Ordinal)}; "
                + $"try {clusterOption} or another place, or else save the remaining keys with 'raftkv backup', "
                + "and use 'raftkv tenant drop' and 'raftkv group remove'");
    }

    /// <summary>Removes the last of the earlier moments and returns it, unless it is damaged or a better one may be.</summary>
    private BackupMoment TakeLast(List<BackupMoment> earlier, List<BackupMoment> all)
    {
        var moment = earlier[^1];
        earlier.RemoveAt(earlier.Count - 1);
        if (moment.Problem is { } problem)
        {
            throw new BackupChoiceException($"the backup from {TimeText.Of(moment.Header.Time)} cannot be restored: {problem}"
                + string.Concat(directory.Backups.Where(b => b.Header is null).TakeLast(3).Select(b => $"; {b.Problem}"))
                + (earlier.FindLast(m => m.Problem is null) is { } sound
                    ? $"; the last sound one before it is {OptionFor(sound)}" : "; no earlier one can be restored either"));
        }

        return wanted.At != moment.Header.Time && (FindUnreadable(moment) ?? FindGap(all)) is { } doubt
            ? throw new BackupChoiceException($"{doubt}; it may be the backup that you want; to do without it, use {OptionFor(moment)}")
            : moment;
    }

    /// <summary>
    /// Returns the moments of one cluster. A new cluster with an archive in the same directory has the newest backup, before the old data is
    /// restored: so none is chosen silently.
    /// </summary>
    private List<BackupMoment> FindMomentsOfCluster()
    {
        var (cluster, clusters) = (wanted.FromCluster, directory.Moments.GroupBy(m => m.Header.Cluster).ToList());
        if (cluster is null && clusters.Count <= 1)
            return [.. directory.Moments];
        // Clusters that were founded before version 0.5 can show the same id.
        var named = clusters.FindAll(c => c.Select(m => m.Header.Source?.Id ?? c.Key).Contains(cluster, StringComparer.OrdinalIgnoreCase));
        if ((clusters.Find(c => c.Key.Equals(cluster, StringComparison.OrdinalIgnoreCase)) ?? (named is [var only] ? only : null)) is { } found)
            return [.. found];
        var known = clusters.Count == 0 ? "none" : string.Join(", ", clusters.Select(c => Describe(c, clusters)));
        if (directory.Backups.LastOrDefault(b => b.Header is null) is { } unreadable)
            known += $"; {unreadable.Problem}";
        var message = cluster is null
            ? $"{directory.Path} has backups of several clusters; choose one with {clusterOption}: {known}. "
                + "The newest need not be the right one: a cluster shows its id in its status, and in its log at each start"
            : $"{clusterOption} is '{PrintableText.Of(cluster)}'; clusters with backups in {directory.Path}: {known}";
        throw new BackupChoiceException(message) { NeedsCluster = true };
    }

    /// <summary>Describes a cluster, so that an operator can tell the lost one from its ancestor, a copy for tests, or an empty successor.</summary>
    private static string Describe(IGrouping<string, BackupMoment> cluster, List<IGrouping<string, BackupMoment>> all)
    {
        var (since, last) = (cluster.First().Header.Time, cluster.Last());
        // Expired backups are gone, so the first file does not tell which of two clusters is the older one.
        var concurrent = all.Where(other => other != cluster && other.First().Header.Time < last.Header.Time && other.Last().Header.Time > since);
        string[] facts =
        [
            $"until {TimeText.Of(last.Header.Time)}", $"since {TimeText.Of(since)}", $"{last.Chain.Sum(file => file.Length)} bytes",
            .. BackupSource.Describe(last.Header),
            .. concurrent.Select(other => last.Header.Source?.Ancestors?.Contains(other.Key) is true
                ? $"probably a copy, because {other.Key} went on" : $"ran beside {other.Key}"),
        ];
        return $"{cluster.Key} ({string.Join("; ", facts)})";
    }

    /// <summary>
    /// The id of a recovered cluster chooses its history, and the lives that may have continued it. The id can be an outdated setting, so a
    /// branch with a later date stays too. That date only causes a question.
    /// </summary>
    private static List<BackupMoment> WithoutOtherBranches(List<BackupMoment> all, List<ClusterLife> lives, ClusterLife named)
    {
        var later = lives.Where(life => life.MayDescendFrom(named)).Select(life => life.Id).ToHashSet();
        var last = all.Where(m => m.Life.Id == named.Id || later.Contains(m.Life.Id)).Max(m => m.Header.Time);
        return last > Ambient.Time.GetUtcNow() + MaxClockError ? all
            : all.FindAll(m => named.Has(m) || later.Contains(m.Life.Id) || m.Header.Time > last);
    }

    /// <summary>
    /// Returns the moments of one branch, in their order. At a fork each branch can be the right one: an old majority has returned, a recovery
    /// was abandoned, or a copy was recovered for tests.
    /// </summary>
    private async Task<List<BackupMoment>> FindHistoryAsync(List<BackupMoment> all, MasterKey? master, CancellationToken cancellationToken)
    {
        var lives = ClusterLife.FindAll(all);
        if (all.FindLast(m => m.Header.Time == wanted.At) is { } exact)
            return [.. all.Where(lives.Single(life => life.Id == exact.Life.Id).Has).OrderBy(m => m.Header.Time)];
        var named = lives.Find(life => life.Id?.Equals(wanted.FromCluster, StringComparison.OrdinalIgnoreCase) == true);
        all = named is null ? all : WithoutOtherBranches(all, lives, named);
        var branches = ClusterLife.FindBranches(all.FindAll(m => m.Header.Time <= _until));
        // The caller who names a life accepts the losses of its recovery.
        branches.RemoveAll(branch => branch[0].Life.Id != named?.Id && named is not null && branch.TrueForAll(named.Has));
        if (branches.Count > 1)
        {
            List<string> choices = [];
            foreach (var branch in branches)
                choices.Add(await DescribeAsync(branch, master, cancellationToken).ConfigureAwait(false));
            throw new BackupChoiceException($"{directory.Path} has several branches of the cluster's history; "
                + $"choose one by its exact time: {string.Join(", ", choices)}");
        }

        var newest = branches.FirstOrDefault()?[0].Life.Id;
        // The user compares with the times that are shown, also if a clock was wrong.
        return wanted.At is null ? [.. all.OrderBy(m => m.Life.Id == newest)] : [.. all.OrderBy(m => m.Header.Time)];
    }

    /// <summary>Describes the moments that only one life has.</summary>
    private async Task<string> DescribeAsync(List<BackupMoment> branch, MasterKey? master, CancellationToken cancellationToken)
    {
        var last = branch[^1];
        List<string> facts = [last.Life.Origin, $"restore points of its own: {branch.Count}, since {TimeText.Of(branch[0].Header.Time)}"];
        try
        {
            var tenants = await directory.ReadTenantsAsync(last, master, cancellationToken).ConfigureAwait(false);
            facts.Add($"tenants: {ChosenBackup.NamesOf(tenants).Count}; keys: {tenants.SelectMany(t => t.Partitions).Sum(p => p.Keys)}");
        }
        catch (Exception e) when (StoredBackup.IsProblemOfFile(e))
        {
            facts.Add(e.Message.TrimEnd('.'));
        }

        return $"{OptionFor(last)} ({string.Join("; ", facts.Concat(BackupSource.Describe(last.Header)))})";
    }

    /// <summary>Returns at least one moment.</summary>
    private List<BackupMoment> FindMomentsUpToTime(List<BackupMoment> all)
    {
        var unreadable = directory.Backups.FirstOrDefault(b => b.Header is null)?.Problem;
        if (all.Count == 0)
            throw new BackupChoiceException(unreadable ?? $"{directory.Path} has no backups");
        var moments = all.FindAll(m => m.Header.Time <= _until);
        if (moments.Count == 0)
        {
            throw new BackupChoiceException($"{directory.Path} has no backup from {TimeText.Of(_until)} or before; the first one is from "
                + $"{TimeText.Of(all[0].Header.Time)}{(unreadable is null ? "" : $"; {unreadable}")}");
        }

        // Backups of earlier programs have no other order than that of the clocks.
        var now = Ambient.Time.GetUtcNow();
        return wanted.At is null && moments[^1].Header is { ClusterTime: null, Time: var newest } && newest > now + MaxClockError
            && moments.FindLast(m => m.Header.Time <= now) is { } present
            ? throw new BackupChoiceException(
                $"the newest backup is from {TimeText.Of(newest)}, so a clock was wrong; the last one up to now is {OptionFor(present)}")
            : moments;
    }

    /// <summary>Describes a file without a readable header that may fit better than a moment. Only the file's name can rule that out.</summary>
    private string? FindUnreadable(BackupMoment moment)
    {
        // Without a wanted time, the cluster's time decides, because the clock of a node may have been ahead.
        var time = wanted.At is null && moment.ClusterTime < moment.Header.Time - MaxClockError ? moment.ClusterTime : moment.Header.Time;
        return directory.Backups.LastOrDefault(b => b.Header is null && (BackupName.TryRead(b.Name) is not { } name || MayFit(name)))?.Problem;

        bool MayFit(BackupName name) => name.Time <= _until && !directory.Moments.Any(m => name.HasId(m.Header.Id))
            && (time - name.Time < TimeSpan.FromSeconds(1) || MayBeOfLostCluster(name));

        // The readable files can be the archive of the new, empty cluster.
        bool MayBeOfLostCluster(BackupName name) => wanted.FromCluster is null && moment.Header.Archive is not null
            && directory.Moments.All(m => m.Header.Time > name.Time && !name.HasId(m.Header.Previous));
    }

    /// <summary>Describes a missing file whose successor is an archive's first moment after the wanted time. Its own time is not known.</summary>
    private string? FindGap(List<BackupMoment> all) =>
        all.Where(m => m.Header.Time > _until).DistinctBy(m => m.Header.Archive).FirstOrDefault(m => m is { Before: null, Header.Previous: not null }
            && !directory.Backups.Any(b => BackupName.TryRead(b.Name)?.HasId(m.Header.Previous) == true))?.Problem;

    /// <summary>Adds the last moment that does not need the file which a failure names.</summary>
    private string AddAdvice(string failure, List<BackupMoment> earlier) =>
        earlier.FindLast(m => m.Problem is null && !m.Chain.Any(b => failure.Contains(b.Name, StringComparison.Ordinal))) is { } other
            ? $"{failure}; the last backup before it is {OptionFor(other)}" : failure;

    /// <summary>Returns the last moment that has all of a tenant and can be restored; null if there is none.</summary>
    private Task<BackupMoment?> FindLastWithAsync(
        string tenant, List<BackupMoment> moments, MasterKey? master, CancellationToken cancellationToken) => directory.FindByTenantsAsync(
        [.. moments.Where(m => m.Problem is null).Reverse()],
        tenants => ChosenBackup.NamesOf(tenants).Except(ChosenBackup.IncompleteOf(tenants)).Contains(tenant), master, cancellationToken);

    private string OptionFor(BackupMoment moment) => $"{atOption} '{TimeText.Exact(moment.Header.Time)}'";
}

/// <summary>A directory has no backup that a restore can take. The message is for operators.</summary>
internal sealed class BackupChoiceException(string message) : IOException(message)
{
    /// <summary>True if the caller has to name a cluster, or another one.</summary>
    public bool NeedsCluster { get; init; }
}
