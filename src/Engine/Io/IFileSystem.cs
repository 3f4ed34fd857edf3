namespace RaftKv.Engine.Io;

/// <summary>
/// All access to disks. Implemented by the real file system and by a simulation that loses unsynced data. Created, renamed and deleted
/// names are durable only after <see cref="SyncDirectory"/>. On Windows, a call throws <see cref="FileInUseException"/> if a handle of
/// another program prevents it. Thread-safe.
/// </summary>
public interface IFileSystem
{
    /// <summary>Opens a file.</summary>
    /// <exception cref="IOException">The file is missing or already exists, or the disk failed.</exception>
    IFile Open(string path, OpenMode mode);

    /// <summary>Opens an existing file that is only read. The process may lack the right to write it, as on a read-only disk.</summary>
    /// <exception cref="IOException">The file is missing, or the disk failed.</exception>
    IFile OpenForReading(string path) => Open(path, OpenMode.Existing);

    bool FileExists(string path);

    bool DirectoryExists(string path);

    void CreateDirectory(string path);

    /// <summary>Returns the names of all files and directories in a directory, in ordinal order.</summary>
    IReadOnlyList<string> List(string directory);

    /// <summary>Deletes a file, if it exists.</summary>
    void DeleteFile(string path);

    /// <summary>Deletes a directory with its content, if it exists.</summary>
    void DeleteDirectory(string path);

    /// <summary>Renames a file and atomically replaces the target.</summary>
    void Rename(string from, string to);

    /// <summary>Returns the free space of the directory's disk in bytes, or <see cref="long.MaxValue"/> if it is unknown.</summary>
    long FreeBytes(string directory);

    /// <summary>Makes created, renamed and deleted names in the directory durable.</summary>
    /// <exception cref="AccessDeniedException">The process may not read the directory, or on Windows may not write it.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    void SyncDirectory(string path);
}
