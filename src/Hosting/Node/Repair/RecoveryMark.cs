using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Node;

/// <summary>
/// The file <c>recovering</c>, which a data directory has during <c>raftkv recover</c>. After half a recovery, the node could repeat revisions and
/// fencing tokens of its lost cluster. Its only byte is the version of its format.
/// Up to release 0.5 it was empty, and stayed until the node's next start.
/// </summary>
internal static class RecoveryMark
{
    private const string Name = "recovering";
    private const byte Version = 1;

    /// <summary>Creates the mark; durable on return.</summary>
    public static void Set(IFileSystem files, string directory) => AtomicFile.Replace(files, Path.Combine(directory, Name), [Version]);

    /// <summary>True if a recovery has begun and not ended. One with an empty mark has ended if it has left one member.</summary>
    public static bool IsInterrupted(DataDirectory directory) =>
        AtomicFile.Peek(directory.Files, PathIn(directory), maxBytes: 1) is { } mark
        && (mark.Length > 0 || directory.Members.Current.Members.Count > 1);

    /// <summary>Ends a recovery; durable on return.</summary>
    public static void Clear(DataDirectory directory)
    {
        DirectoryMark.ClearAll(directory);
        directory.Files.DeleteFile(PathIn(directory));
        directory.Files.SyncDirectory(directory.FullPath);
    }

    /// <summary>Removes the empty mark of a complete recovery.</summary>
    /// <exception cref="DataDirectoryException">The recovery is not complete.</exception>
    public static void Check(IFileSystem files, DataDirectory directory)
    {
        if (!files.FileExists(PathIn(directory)))
            return;
        if (IsInterrupted(directory))
            throw new DataDirectoryException(
                $"the recovery of data directory {directory.FullPath} was interrupted: repeat 'raftkv recover' with --only-survivor "
                    + directory.Identity.Name);
        Clear(directory);
    }

    private static string PathIn(DataDirectory directory) => Path.Combine(directory.FullPath, Name);
}
