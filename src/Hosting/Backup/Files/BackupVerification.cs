using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Backup;

/// <summary>The restore points and the problems of a directory with backups, as <c>raftkv backup verify</c> finds them.</summary>
public sealed class BackupVerification
{
    /// <summary>The restore points that can be restored, oldest first.</summary>
    public IReadOnlyList<RestorePoint> RestorePoints { get; init; } = [];

    /// <summary>Damaged, unreadable and missing files, one sentence each. Empty if there are backups, and all can be restored.</summary>
    public IReadOnlyList<string> Problems { get; init; } = [];

    /// <summary>Reads every byte of the backups, and compares each restore point with the keys that its cluster had. Needs no node.</summary>
    /// <param name="path">A backup file, a directory with backups, or an archive.</param>
    /// <param name="masterKey">The key of encrypted backups, which is the text of a key file; null for none.</param>
    /// <param name="progress">Receives the share of the bytes that were read, from 0 to 1; null for nothing.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="IOException">The path does not exist or cannot be listed, or <paramref name="masterKey"/> is no key.</exception>
    public static Task<BackupVerification> RunAsync(
        string path, string? masterKey = null, IProgress<double>? progress = null, CancellationToken cancellationToken = default) =>
        VerifyAsync(new(new PhysicalFileSystem()), path, masterKey, progress, cancellationToken);

    /// <summary>Reads every byte of the backups in an object store, and compares each restore point with the keys that its cluster had.</summary>
    /// <param name="store">The object store.</param>
    /// <param name="url">URL of a backup, of a prefix with backups, or of an archive.</param>
    /// <param name="masterKey">The key of encrypted backups, which is the text of a key file; null for none.</param>
    /// <param name="progress">Receives the share of the bytes that were read, from 0 to 1; null for nothing.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="ArgumentException">The URL is not one of the store.</exception>
    /// <exception cref="IOException">The store has failed or refused a request, or <paramref name="masterKey"/> is no key.</exception>
    public static Task<BackupVerification> RunAsync(
        BackupStore store, string url, string? masterKey = null, IProgress<double>? progress = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(store);
        return VerifyAsync(new(new PhysicalFileSystem(), store), url, masterKey, progress, cancellationToken);
    }

    private static async Task<BackupVerification> VerifyAsync(
        BackupPlaces places, string path, string? masterKey, IProgress<double>? progress, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(path);
        var master = masterKey is null ? null : Engine.Encryption.MasterKey.Parse(masterKey, nameof(masterKey));
        // Reads of files block, so they leave the caller's thread.
        var directory = await BackupDirectory.OpenAsync(places.ForReading(path), cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        directory = await directory.VerifyAllAsync(master, (read, all) => progress?.Report(read / (double)all), cancellationToken)
            .ConfigureAwait(false);
        return new()
        {
            RestorePoints =
            [
                .. directory.Moments.Where(m => m.Problem is null).Select(m => new RestorePoint
                {
                    Time = m.Header.Time,
                    Cluster = m.Header.Cluster,
                    File = m.Backup.Path,
                    LostGroups = m.Header.LostGroups ?? [],
                    Tenants = m.Backup.Tenants,
                }),
            ],
            Problems = directory.Backups.Count == 0 ? [$"{path} has no backups"]
                : [.. directory.Backups.Select(b => b.Problem).Union(directory.Moments.Select(m => m.Problem)).OfType<string>()],
        };
    }
}
