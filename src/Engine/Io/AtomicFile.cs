namespace RaftKv.Engine.Io;

/// <summary>
/// Small files that are replaced as a whole. After a crash the file has its old or its new content, never a mixture.
/// Invariant: content that was read survives a power cut: the file never returns to an earlier content (<c>KilledNodeTests</c>).
/// </summary>
public static class AtomicFile
{
    /// <summary>Suffix of the temporary file with the new content. A leftover after a crash is overwritten by the next write.</summary>
    public const string TemporarySuffix = ".tmp";

    /// <summary>
    /// Returns the content of a file, or null if it does not exist, and writes it again, so that it is durable. Only for the process that
    /// holds the lock of the directory: two writers would use the same temporary file. Others use <see cref="Peek"/>.
    /// </summary>
    /// <exception cref="InvalidDataException">The file is longer than <paramref name="maxBytes"/>.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public static byte[]? ReadDurable(IFileSystem files, string path, int maxBytes)
    {
        // FileExists is also false for a file whose metadata cannot be read. Its directory still lists it.
        var directory = Path.GetDirectoryName(path)!;
        if (!files.FileExists(path) && !(files.DirectoryExists(directory) && files.List(directory).Contains(Path.GetFileName(path))))
            return null;
        var content = ReadAll(files, path, maxBytes);
        // The rename may exist in the page cache only, if the writing process was killed before its last sync, or because that
        // sync failed. Another sync would not help after a failed one. The caller relies on the content, so it is written again.
        try
        {
            Replace(files, path, content);
        }
        catch (DiskFullException)
        {
            // A full disk must not keep a node from starting. The rename is metadata, and journaling file systems do not report success
            // after a failed metadata write.
            files.SyncDirectory(directory);
        }

        return content;
    }

    /// <summary>
    /// Returns the content of a file, or null if it does not exist. Changes nothing on the disk, so another process may use the file. The
    /// content may not be durable.
    /// </summary>
    /// <exception cref="InvalidDataException">The file is longer than <paramref name="maxBytes"/>.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public static byte[]? Peek(IFileSystem files, string path, int maxBytes) => files.FileExists(path) ? ReadAll(files, path, maxBytes) : null;

    private static byte[] ReadAll(IFileSystem files, string path, int maxBytes)
    {
        using var file = files.OpenForReading(path);
        if (file.Length > maxBytes)
            throw new InvalidDataException($"{path} has {file.Length} bytes; at most {maxBytes} are expected");
        var content = new byte[file.Length];
        return file.Read(0, content) == content.Length ? content : throw new InvalidDataException($"{path} became shorter while it was read");
    }

    /// <summary>Replaces the content of a file. The new content is durable when the method returns.</summary>
    /// <exception cref="IOException">The disk failed. The file has its old or its new content.</exception>
    public static void Replace(IFileSystem files, string path, ReadOnlySpan<byte> content)
    {
        if (files is RepairingFileSystem repairing)
        {
            repairing.Replace(path, content);
            return;
        }

        var temporary = path + TemporarySuffix;
        using (var file = files.Open(temporary, OpenMode.OpenOrCreate))
        {
            file.SetLength(0);
            file.Write(0, content);
            // Sync before the rename: after a power cut, the name could otherwise refer to missing data.
            file.SyncData();
        }

        files.Rename(temporary, path);
        files.SyncDirectory(Path.GetDirectoryName(path)!);
    }
}
