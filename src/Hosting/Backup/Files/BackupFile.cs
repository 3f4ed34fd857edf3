using System.Globalization;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>Creates the files of a backup directory. A file gets its name when it is complete and durable.</summary>
internal static class BackupFile
{
    /// <summary>
    /// Returns the name of a backup's file. Names sort by time and are legal on all operating systems. Programs read the header, and the
    /// <see cref="BackupName"/> only if that fails.
    /// </summary>
    public static string NameOf(BackupHeader header) => string.Create(CultureInfo.InvariantCulture,
        $"{header.Time.UtcDateTime:yyyy-MM-dd'T'HH-mm-ss'Z'}-{(header.Previous is null ? "full" : "changes")}-{header.Id.ToString("N")[..8]}")
        + BackupFormat.Extension;

    /// <summary>Creates a missing directory, which is durable when the call returns, except on a network share of Windows.</summary>
    public static void CreateDirectory(IFileSystem files, string directory)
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
    }

    /// <summary>Syncs a directory of backups. Returns false on a network share of Windows, which has no such sync.</summary>
    public static bool TrySyncDirectory(IFileSystem files, string directory)
    {
        try
        {
            files.SyncDirectory(directory);
            return true;
        }
        catch (IOException e) when (DiskSync.IsUnsupportedByWindows(e))
        {
            return false;
        }
    }

    /// <summary>
    /// Writes a backup to a new file of a directory. Nothing is left of it if the call fails.
    /// </summary>
    /// <param name="files">The file system.</param>
    /// <param name="directory">An existing directory.</param>
    /// <param name="writer">
    /// Tells the writer from others with the same directory. The temporary file has its name, so that it replaces what a killed process left.
    /// </param>
    /// <param name="minFreeBytes">Free space that the file leaves on its disk.</param>
    /// <param name="write">Writes the backup to the stream, and returns its header.</param>
    /// <returns>Path and length of the file.</returns>
    /// <exception cref="IOException">The disk is full or has failed.</exception>
    public static async Task<(string Path, long Length)> CreateAsync(
        IFileSystem files, string directory, string writer, long minFreeBytes, Func<Stream, Task<BackupHeader>> write)
    {
        files = new RetryingFileSystem(files);
        var written = Path.Combine(directory, $"{writer}{BackupFormat.Extension}{AtomicFile.TemporarySuffix}");
        try
        {
            string path;
            long length;
            using (var stream = new FileContentStream(files.Open(written, OpenMode.OpenOrCreate))
            {
                BeforeSync = () => RequireSpace(files, directory, minFreeBytes),
            })
            {
                stream.SetLength(0);
                path = Path.Combine(directory, NameOf(await write(stream).ConfigureAwait(false)));
                stream.Flush();
                length = stream.Length;
            }

            files.Rename(written, path);
            written = path;
            if (!TrySyncDirectory(files, directory))
            {
                // Windows syncs a file together with its metadata.
                using var renamed = files.Open(path, OpenMode.Existing);
                renamed.SyncData();
            }

            return (path, length);
        }
        catch
        {
            Delete(files, written);
            throw;
        }
    }

    private static void RequireSpace(IFileSystem files, string directory, long minFreeBytes)
    {
        if (files.FreeBytes(directory) < minFreeBytes)
            throw new DiskFullException($"{directory} has less than {QuantityText.OfBytes(minFreeBytes)} of free space", null);
    }

    private static void Delete(IFileSystem files, string path)
    {
        try
        {
            files.DeleteFile(path);
        }
        catch (IOException)
        {
            // The first error is the one that the caller reports.
        }
    }
}
