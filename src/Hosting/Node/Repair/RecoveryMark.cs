using System.Buffers.Binary;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Node;

/// <summary>
/// The file <c>recovering</c>, which a data directory has during <c>raftkv recover</c>. After half a recovery, the node could repeat revisions and
/// fencing tokens of its lost cluster. Its first byte is the version of its format. A floor of revisions (8) and the record of the
/// cluster's lives follow. In release 0.6 it had only the first byte. Up to release 0.5 it was empty, and stayed until the node's next start.
/// </summary>
internal static class RecoveryMark
{
    private const string Name = "recovering";
    private const byte Version = 2;
    private const int MaxBytes = 64 << 10;

    /// <summary>Creates the mark; durable on return.</summary>
    /// <param name="directory">The data directory.</param>
    /// <param name="floor">The operator's floor of revisions, which a repetition must keep.</param>
    /// <param name="lives">The recovery changes the cluster's id and its logs, so a repetition could not find these again.</param>
    public static void Set(DataDirectory directory, ulong floor, byte[] lives)
    {
        byte[] mark = [Version, .. new byte[sizeof(ulong)], .. lives];
        BinaryPrimitives.WriteUInt64LittleEndian(mark.AsSpan(1), floor);
        AtomicFile.Replace(directory.Files, PathIn(directory), mark);
    }

    /// <summary>Returns the arguments of <see cref="Set"/>; null without a mark of this version.</summary>
    public static (ulong Floor, byte[] Lives)? Read(DataDirectory directory) =>
        AtomicFile.Peek(directory.Files, PathIn(directory), MaxBytes) is [Version, .. { Length: > sizeof(ulong) } rest]
            ? (BinaryPrimitives.ReadUInt64LittleEndian(rest), rest[sizeof(ulong)..]) : null;

    /// <summary>True if a recovery has begun and not ended. One with an empty mark has ended if it has left one member.</summary>
    public static bool IsInterrupted(DataDirectory directory) =>
        AtomicFile.Peek(directory.Files, PathIn(directory), MaxBytes) is { } mark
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
