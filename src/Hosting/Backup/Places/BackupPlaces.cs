using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>Opens the place that a path or a URL names. A wrong URL, or one without a store, is an <see cref="ArgumentException"/>.</summary>
internal sealed class BackupPlaces(IFileSystem files, params IEnumerable<BackupStore> stores)
{
    /// <summary>Ending of the names of backups. A URL with it can name a single file.</summary>
    public const string Extension = ".raftkv";

    /// <summary>Counts the buffers; null outside of a node.</summary>
    public MemoryBudget? Memory { get; init; }

    /// <inheritdoc cref="IBackupPlace.SpoolDirectory"/>
    public string? SpoolDirectory { get; init; }

    /// <summary>Opens a place with backups, or a single file.</summary>
    /// <exception cref="FileNotFoundException">The path does not exist.</exception>
    public IBackupPlace ForReading(string location)
    {
        if (BackupUrl.IsUrl(location))
            return OpenBucket(location, isFile: location.EndsWith(Extension, StringComparison.OrdinalIgnoreCase));
        var isFile = !files.DirectoryExists(location);
        return !isFile || files.FileExists(location)
            ? new DirectoryPlace(files, location) { IsFile = isFile, Memory = Memory, SpoolDirectory = SpoolDirectory }
            : throw new FileNotFoundException($"{location} does not exist", location);
    }

    /// <summary>Opens the place for a single backup. A missing directory is created, and a missing bucket is not.</summary>
    public IBackupPlace ForBackup(string location) =>
        BackupUrl.IsUrl(location) ? OpenBucket(location, isFile: false) : DirectoryPlace.Create(files, location);

    /// <summary>Opens the place of an archive, without touching it.</summary>
    /// <param name="location">The path or the URL.</param>
    /// <param name="writer">See <see cref="DirectoryPlace.Writer"/>.</param>
    /// <param name="minFreeBytes">See <see cref="DirectoryPlace.MinFreeBytes"/>.</param>
    public IBackupPlace ForArchive(string location, string writer, long minFreeBytes) => BackupUrl.IsUrl(location)
        ? OpenBucket(location, isFile: false) : new DirectoryPlace(files, location) { Writer = writer, MinFreeBytes = minFreeBytes };

    private BucketPlace OpenBucket(string location, bool isFile)
    {
        const string Subject = "The place of the backups";
        var url = BackupUrl.Parse(location, Subject);
        return new(new(BackupStore.Find(stores, url, Subject), Ambient.Time), url)
        {
            IsFile = isFile && url.Key.Length > 0, Memory = Memory, SpoolDirectory = SpoolDirectory,
        };
    }
}
