using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>A directory with backups. A file is written under a temporary name, synced, and renamed.</summary>
internal sealed class DirectoryPlace(IFileSystem files, string location) : IBackupPlace
{
    /// <summary>Ending of a file that is being written, or was interrupted by a crash.</summary>
    private const string Unfinished = BackupPlaces.Extension + AtomicFile.TemporarySuffix;

    public string Location => location;

    /// <summary>True if the location is a single file, which is only read.</summary>
    public bool IsFile { get; init; }

    /// <summary>
    /// Beginning of the temporary names, by which a writer removes what a killed process left. It creates one file at a time. Null for none.
    /// </summary>
    public string? Writer { get; init; }

    /// <summary>Free space that a new file leaves on its disk.</summary>
    public long MinFreeBytes { get; init; }

    public MemoryBudget? Memory { get; init; }

    public string? SpoolDirectory { get; init; }

    public bool IsFull => files.FreeBytes(location) < MinFreeBytes;

    /// <summary>Creates a missing directory, which is durable when the call returns, except on a network share of Windows.</summary>
    public static DirectoryPlace Create(IFileSystem files, string directory)
    {
        try
        {
            if (!files.DirectoryExists(directory))
                DataDirectory.CreateDurably(files, Path.GetFullPath(directory));
        }
        catch (IOException e) when (DiskSync.IsUnsupportedByWindows(e))
        {
            files.CreateDirectory(directory);
        }

        return new(files, directory);
    }

    public string PathOf(string name) => IsFile ? location : Path.Combine(location, name);

    public Task<IReadOnlyList<ListedFile>> ListAsync(CancellationToken cancellationToken)
    {
        if (!IsFile)
            RequireDirectory();
        var names = IsFile ? [Path.GetFileName(location)]
            : files.List(location).Where(name => !name.EndsWith(Unfinished, StringComparison.OrdinalIgnoreCase));
        return Task.FromResult<IReadOnlyList<ListedFile>>([.. names.Where(n => files.FileExists(PathOf(n))).Select(n => new ListedFile(n))]);
    }

    public Stream OpenRead(ListedFile file) => new FileContentStream(files.OpenForReading(PathOf(file.Name)));

    public async Task<long> CreateAsync(string name, Func<Stream, Task> write, CancellationToken cancellationToken)
    {
        RequireDirectory();
        var patient = new RetryingFileSystem(files);
        if (Writer is not null)
            DeleteUnfinished(Writer);
        // A paused process with the same writer's name can still have its file open, so no temporary name is used twice.
        var (written, path) = (PathOf($"{Writer}+{Ambient.NewGuid():N}{Unfinished}".TrimStart('+')), PathOf(name));
        try
        {
            long length;
            using (var stream = new FileContentStream(patient.Open(written, OpenMode.OpenOrCreate)) { BeforeSync = RequireSpace })
            {
                await write(stream).ConfigureAwait(false);
                stream.Flush();
                length = stream.Length;
            }

            if (files.FileExists(path))
                throw new NameTakenException(path);
            patient.Rename(written, path);
            written = path;
            if (!TrySync(patient))
            {
                // Windows syncs a file together with its metadata.
                using var renamed = patient.Open(path, OpenMode.Existing);
                renamed.SyncData();
            }

            return length;
        }
        catch
        {
            Discard(patient, written);
            throw;
        }
    }

    public Task DeleteAsync(string name, CancellationToken cancellationToken)
    {
        files.DeleteFile(PathOf(name));
        _ = TrySync(files);
        return Task.CompletedTask;
    }

    /// <summary>Deletes the temporary files of a writer, as far as possible. If that writer still runs, its backup fails.</summary>
    public void DeleteUnfinished(string writer)
    {
        foreach (var name in files.List(location).Where(name => name.EndsWith(Unfinished, StringComparison.Ordinal)))
        {
            if (name[..^Unfinished.Length].Split('+')[0] == writer)
                Discard(files, PathOf(name));
        }
    }

    private static void Discard(IFileSystem from, string path)
    {
        try
        {
            from.DeleteFile(path);
        }
        catch (IOException)
        {
            // The first error is the one that the caller reports.
        }
    }

    /// <summary>Syncs the directory. Returns false on a network share of Windows, which has no such sync.</summary>
    private bool TrySync(IFileSystem through)
    {
        try
        {
            through.SyncDirectory(location);
            return true;
        }
        catch (IOException e) when (DiskSync.IsUnsupportedByWindows(e))
        {
            return false;
        }
    }

    private void RequireDirectory()
    {
        if (!files.DirectoryExists(location))
            throw new IOException($"{location} does not exist: create it, or mount its disk");
    }

    private void RequireSpace()
    {
        if (IsFull)
            throw new DiskFullException($"{location} has less than {QuantityText.OfBytes(MinFreeBytes)} of free space", null);
    }
}
