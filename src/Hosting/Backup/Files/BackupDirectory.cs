using System.Collections.Immutable;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// The backups of a place, or a single backup file. Files are recognized by their content, so they can be renamed and copied. Thread-safe.
/// Invariant: a failure of an object store is thrown, and never becomes the problem of a file (<c>BucketPlaceTests</c>).
/// </summary>
internal sealed class BackupDirectory
{
    private BackupDirectory(IBackupPlace place, IReadOnlyList<StoredBackup> backups) =>
        (Place, Backups, Moments) = (place, backups, FindMoments(backups));

    public IBackupPlace Place { get; }

    /// <summary>The path or the URL.</summary>
    public string Path => Place.Location;

    /// <summary>Files with backups, and files that look like backups and are none. In the order of their names.</summary>
    public IReadOnlyList<StoredBackup> Backups { get; }

    /// <summary>
    /// The moments of all backups, oldest first, including those that cannot be restored.
    /// Invariant: moments of one cluster have their order also if clocks were wrong (<c>BackupDirectoryTests</c>). Backups of earlier programs
    /// have no <see cref="BackupHeader.ClusterTime"/>: only those of one chain.
    /// </summary>
    public IReadOnlyList<BackupMoment> Moments { get; }

    /// <summary>Reads the headers of all files in a directory, or that of a single file.</summary>
    /// <exception cref="IOException">The directory is missing, or cannot be read.</exception>
    public static async Task<BackupDirectory> OpenAsync(IFileSystem files, string path, CancellationToken cancellationToken) =>
        await OpenAsync(new BackupPlaces(files).ForReading(path), cancellationToken).ConfigureAwait(false);

    /// <summary>Reads the headers of all files of a place.</summary>
    /// <exception cref="IOException">The place is missing, or cannot be read.</exception>
    public static Task<BackupDirectory> OpenAsync(IBackupPlace place, CancellationToken cancellationToken) =>
        new BackupDirectory(place, []).RefreshAsync(cancellationToken);

    /// <summary>Returns the backups that the place has now. The header of an unchanged object is not read again.</summary>
    /// <exception cref="IOException">The place is missing, or cannot be read.</exception>
    public async Task<BackupDirectory> RefreshAsync(CancellationToken cancellationToken)
    {
        var known = Backups.Where(b => b is { Version: not null, Problem: null }).ToDictionary(b => b.File);
        var (backups, named) = (new List<StoredBackup>(), new HashSet<BackupName>());
        foreach (var files in (await Place.ListAsync(cancellationToken).ConfigureAwait(false)).Chunk(FileSequence.ParallelFiles))
            backups.AddRange((await Task.WhenAll(files.Select(FindAsync)).ConfigureAwait(false)).OfType<StoredBackup>());
        return With(backups);

        async Task<StoredBackup?> FindAsync(ListedFile file)
        {
            // A compressed backup is known by its name alone. A checksum file has the name of the backup before it.
            var isNamed = (BackupName.TryRead(file.Name) is { } parts && named.Add(parts)) || Place.PathOf(file.Name) == Path
                || file.Name.EndsWith(BackupFormat.Extension, StringComparison.OrdinalIgnoreCase);
            return known.GetValueOrDefault(file) ?? (isNamed || await LooksLikeBackupAsync(file, cancellationToken).ConfigureAwait(false)
                ? await InspectAsync(file, cancellationToken).ConfigureAwait(false) : null);
        }
    }

    /// <summary>Verifies and compares all backups. <paramref name="report"/> gets the bytes that were read, and those of all files.</summary>
    public async Task<BackupDirectory> VerifyAllAsync(MasterKey? master, Action<long, long> report, CancellationToken cancellationToken)
    {
        var verified = new List<StoredBackup>();
        var (before, all) = (0L, Backups.Sum(b => b.Length));
        var tenants = ImmutableList<string>.Empty;
        using var files = new FileSequence(Place, Backups.Where(b => b.Header is not null).Select(b => b.File));
        foreach (var backup in Backups)
        {
            var found = await VerifyAsync(backup, files.OpenNext, master, at => report(before + at, all), cancellationToken).ConfigureAwait(false);
            if (found.Summary is { } summary)
            {
                tenants = ShareNames(tenants, [.. summary.Tenants.Select(t => t.Name).Where(name => !TenantDatabase.IsName(name))]);
                found = found with { Summary = null, Tenants = tenants };
            }

            verified.Add(found);
            before += backup.Length;
        }

        return await With(verified).CompareAsync(master, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Reads all of a backup. Returns it with its totals, or with the problem.</summary>
    public Task<StoredBackup> VerifyAsync(StoredBackup backup, MasterKey? master, Action<long>? progress, CancellationToken cancellationToken) =>
        VerifyAsync(backup, () => Place.OpenRead(backup.File), master, progress, cancellationToken);

    /// <summary>
    /// Merges the increments of verified backups, and compares each moment with the keys that the cluster had. Returns the directory with what was
    /// found, without the files that were removed meanwhile.
    /// </summary>
    public async Task<BackupDirectory> CompareAsync(MasterKey? master, CancellationToken cancellationToken)
    {
        var sound = Moments.Where(m => m.Problem is null).ToList();
        var continued = sound.Select(m => m.Header.Previous).ToHashSet();
        var differences = new Dictionary<Guid, string>();
        // The reader has compared a full backup with the cluster, but not its collections with their elements.
        foreach (var last in sound.Where(m => (m.Before is not null || m.Backup.HasLargeCollections) && !continued.Contains(m.Header.Id)))
        {
            try
            {
                using var chain = await OpenAsync(last, master, cancellationToken).ConfigureAwait(false);
                var found = await chain.CompareAsync(cancellationToken).ConfigureAwait(false);
                foreach (var (backup, difference) in last.Chain.Zip(found).Where(f => f.Second is not null))
                    differences[backup.Header!.Id] = difference!;
            }
            catch (Exception e) when (StoredBackup.IsProblemOfFile(e))
            {
                differences[last.Header.Id] = e.Message.TrimEnd('.');
            }
        }

        // A node may have removed old backups of its archive meanwhile, the newest first. The others do not need them.
        var present = (await Place.ListAsync(cancellationToken).ConfigureAwait(false)).Select(f => f.Name).ToHashSet();
        return With(
        [
            .. Backups.Where(b => present.Contains(b.Name))
                .Select(b => b with { Difference = b.Header is { Id: var id } ? differences.GetValueOrDefault(id) : null }),
        ]);
    }

    /// <summary>Returns the same directory with verified backups, which decide what can be restored.</summary>
    public BackupDirectory With(IReadOnlyList<StoredBackup> backups) => new(Place, backups);

    /// <summary>Opens the records of a moment, merged from its chain.</summary>
    public Task<BackupChain> OpenAsync(BackupMoment moment, MasterKey? master, CancellationToken cancellationToken) =>
        BackupChain.OpenAsync(Place, moment.Chain, master, cancellationToken);

    /// <summary>Returns the tenants of a moment. Reads no records, and throws like <see cref="FindByTenantsAsync"/>.</summary>
    public async Task<IReadOnlyList<BackupTenant>> ReadTenantsAsync(BackupMoment moment, MasterKey? master, CancellationToken cancellationToken)
    {
        using var stream = Place.OpenRead(moment.Backup.File);
        using var reader = await BackupReader.OpenAsync(stream, moment.Backup.Name, master, cancellationToken).ConfigureAwait(false);
        return reader.Tenants;
    }

    /// <summary>Returns the first moment whose tenants meet a condition; null if there is none. Reads no records.</summary>
    /// <exception cref="InvalidDataException">A backup is damaged.</exception>
    /// <exception cref="IOException">A file cannot be read, or its key is missing or wrong.</exception>
    public async Task<BackupMoment?> FindByTenantsAsync(
        IReadOnlyList<BackupMoment> moments, Func<IReadOnlyList<BackupTenant>, bool> fits, MasterKey? master, CancellationToken cancellationToken)
    {
        // The tenants take about as many bytes as in the file before.
        var expected = 0L;
        using var files = new FileSequence(Place, moments.Select(m => m.Backup.File), _ => expected);
        foreach (var moment in moments)
        {
            using var stream = files.OpenNext();
            using var reader = await BackupReader.OpenAsync(stream, moment.Backup.Name, master, cancellationToken).ConfigureAwait(false);
            if (fits(reader.Tenants))
                return moment;
            expected = 2 * stream.Position;
        }

        return null;
    }

    private static async Task<StoredBackup> VerifyAsync(
        StoredBackup backup, Func<Stream> open, MasterKey? master, Action<long>? progress, CancellationToken cancellationToken)
    {
        if (backup.Header is null)
            return backup;
        try
        {
            using var stream = open();
            using var reader = await BackupReader.OpenAsync(stream, backup.Name, master, cancellationToken).ConfigureAwait(false);
            while (await reader.ReadAsync(cancellationToken).ConfigureAwait(false))
                progress?.Invoke(stream.Position);
            return backup with
            {
                Summary = reader.Summary,
                HasDigests = reader.Tenants.SelectMany(t => t.Partitions).All(p => p.Digest is not null),
                HasLargeCollections = reader.HasLargeCollections,
            };
        }
        catch (Exception e) when (StoredBackup.IsProblemOfFile(e))
        {
            return backup with { Problem = e.Message.TrimEnd('.') };
        }
    }

    /// <summary>Returns a list that shares its unchanged parts with an earlier one. Thousands of files can have thousands of tenants.</summary>
    private static ImmutableList<string> ShareNames(ImmutableList<string> earlier, List<string> names)
    {
        var present = names.ToHashSet();
        var shared = earlier.RemoveAll(name => !present.Contains(name));
        for (var i = 0; i < names.Count; i++)
        {
            if (i == shared.Count || shared[i] != names[i])
                shared = shared.Insert(i, names[i]);
        }

        return shared.RemoveRange(names.Count, shared.Count - names.Count);
    }

    private async Task<bool> LooksLikeBackupAsync(ListedFile file, CancellationToken cancellationToken)
    {
        try
        {
            using var stream = Place.OpenRead(file);
            var start = new byte[FileFormat.HeadBytes];
            return await stream.ReadAsync(start, cancellationToken).ConfigureAwait(false) == start.Length && BackupFormat.IsBackup(start);
        }
        catch (Exception e) when (StoredBackup.IsProblemOfFile(e))
        {
            // A file that this user may not read can be a renamed backup.
            return e is AccessDeniedException or UnauthorizedAccessException;
        }
    }

    private async Task<StoredBackup> InspectAsync(ListedFile file, CancellationToken cancellationToken)
    {
        try
        {
            using var stream = Place.OpenRead(file);
            using var reader = await PieceReader.OpenAsync(stream, file.Name, cancellationToken).ConfigureAwait(false);
            return new(Place.PathOf(file.Name), stream.Length, reader.Header, null) { Version = file.Version };
        }
        catch (Exception e) when (StoredBackup.IsProblemOfFile(e))
        {
            return new(Place.PathOf(file.Name), 0, null, e.Message.TrimEnd('.'));
        }
    }

    private static List<BackupMoment> FindMoments(IReadOnlyList<StoredBackup> backups)
    {
        var byId = new Dictionary<Guid, StoredBackup>();
        // Copies have the same id. A sound one is preferred.
        foreach (var backup in backups.Where(b => b.Header is not null))
        {
            if (!byId.TryGetValue(backup.Header!.Id, out var known) || known.Problem is not null)
                byId[backup.Header.Id] = backup;
        }

        var lags = FindLags(byId.Values.Select(b => b.Header!));
        var moments = new Dictionary<Guid, BackupMoment>();
        foreach (var backup in byId.Values)
        {
            // From the newest file of the chain to a known moment or to the full backup; not recursive, because chains are long.
            var path = new Stack<StoredBackup>();
            for (var next = backup; next is not null && !moments.ContainsKey(next.Header!.Id) && path.Count <= byId.Count;)
            {
                path.Push(next);
                next = next.Header.Previous is { } previous ? byId.GetValueOrDefault(previous) : null;
            }

            while (path.TryPop(out var next))
            {
                var before = next.Header!.Previous is { } previous ? moments.GetValueOrDefault(previous) : null;
                moments[next.Header.Id] = MomentOf(next, before, lags.GetValueOrDefault(next.Header.Cluster));
            }
        }

        return [.. moments.Values.OrderBy(m => m.OrderTime).ThenBy(m => m.Number)];
    }

    /// <summary>
    /// Returns how far the time of each cluster was behind the wall clock at its first backup that has both. Without this correction, the backups
    /// of an earlier program would count as the newer ones.
    /// </summary>
    private static Dictionary<string, TimeSpan> FindLags(IEnumerable<BackupHeader> headers) =>
        headers.Where(h => h.ClusterTime is not null).OrderBy(h => h.ClusterTime).DistinctBy(h => h.Cluster).Where(h => h.Time > h.ClusterTime)
            .ToDictionary(h => h.Cluster, h => h.Time - h.ClusterTime!.Value);

    private static BackupMoment MomentOf(StoredBackup backup, BackupMoment? before, TimeSpan lag)
    {
        var damage = backup.Problem
            ?? (backup.Header!.Previous is null ? null
                : before is null ? $"{backup.Name} continues a backup that is missing"
                : before.Damage);
        return new(backup, before, damage, backup.Header!.ClusterTime ?? backup.Header.Time - lag);
    }
}

/// <summary>A file with a backup.</summary>
/// <param name="Path">Path of the file.</param>
/// <param name="Length">Length in bytes.</param>
/// <param name="Header">The backup's header; null if the file is no readable backup.</param>
/// <param name="Problem">Why the backup cannot be used, in one sentence; null if no problem is known.</param>
internal sealed record StoredBackup(string Path, long Length, BackupHeader? Header, string? Problem)
{
    public string Name => System.IO.Path.GetFileName(Path);

    /// <summary>See <see cref="ListedFile.Version"/>.</summary>
    public string? Version { get; init; }

    public ListedFile File => new(Name, Length, Version);

    /// <summary>Totals, if this backup alone was verified.</summary>
    public BackupSummary? Summary { get; init; }

    /// <summary>Names of the tenants without their databases, if the whole directory was verified.</summary>
    public IReadOnlyList<string> Tenants { get; init; } = [];

    /// <summary>True if all of the backup was read and it says which keys the cluster had. Those of earlier programs do not.</summary>
    public bool HasDigests { get; init; }

    /// <summary>True if all of the backup was read, and a key in it refers to elements.</summary>
    public bool HasLargeCollections { get; init; }

    /// <summary>How the moment of the backup differs from the cluster, in one sentence; null if no difference is known.</summary>
    public string? Difference { get; init; }

    /// <summary>True if an exception of a read says something about the file.</summary>
    public static bool IsProblemOfFile(Exception e) =>
        e is (IOException and not (BackupStoreException or TemporaryFileException)) or InvalidDataException or UnauthorizedAccessException;
}

/// <summary>A moment whose data a directory has.</summary>
/// <param name="Backup">The backup of this moment.</param>
/// <param name="Before">The moment that this one continues; null for a full backup, or if its file is missing.</param>
/// <param name="Damage">Why a file of the chain cannot be used, in one sentence; null if no problem is known.</param>
/// <param name="ClusterTime">The moment by the cluster's time; an estimate for backups of earlier programs.</param>
internal sealed record BackupMoment(StoredBackup Backup, BackupMoment? Before, string? Damage, DateTimeOffset ClusterTime)
{
    public BackupHeader Header => Backup.Header!;

    public ClusterLife Life { get; } = ClusterLife.Of(Backup.Header!);

    /// <summary>Why the moment cannot be restored, in one sentence; null if no problem is known.</summary>
    public string? Problem => Damage ?? Backup.Difference;

    /// <summary>The full backup that the chain begins with; another one if files are missing.</summary>
    public StoredBackup First { get; } = Before?.First ?? Backup;

    /// <summary>Number of moments before this one in its chain.</summary>
    public int Number { get; } = Before is null ? 0 : Before.Number + 1;

    /// <summary>Time that orders the moments of a cluster: never earlier than that of the moment before in the chain.</summary>
    public DateTimeOffset OrderTime { get; } = Before?.OrderTime > ClusterTime ? Before.OrderTime : ClusterTime;

    /// <summary>The files that a restore reads, beginning with the full backup.</summary>
    public IReadOnlyList<StoredBackup> Chain
    {
        get
        {
            var chain = new List<StoredBackup>();
            for (var moment = this; moment is not null; moment = moment.Before)
                chain.Add(moment.Backup);
            chain.Reverse();
            return chain;
        }
    }
}
