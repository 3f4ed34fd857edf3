using System.Globalization;
using RaftKv.Engine.Io;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>
/// The files of a damaged store, renamed to <c>damaged-NAME</c> within the store's directory. A new store is created beside them. They may
/// hold the only copy of a group's state, so they stay until the node has received all states from its leaders.
/// </summary>
/// <remarks>
/// Invariant: a crash while the files are renamed leaves a store that is damaged as well, so the next start continues (simulation:
/// StateRepairTests).
/// </remarks>
public static class DamagedStore
{
    private const string Prefix = "damaged-";

    /// <summary>Marks the checkpoints of a successor that was damaged too. They do not describe the log that was put aside.</summary>
    private const string SuccessorPrefix = Prefix + "successor-";

    /// <summary>Numbers of checkpoints that one store can use.</summary>
    private const ulong SequencesPerStore = 1_000_000_000_000;

    /// <summary>Names that begin so belong to a checkpoint. They are renamed last: without them, the directory would look like a new store.</summary>
    private static readonly string[] Checkpoints = ["manifest-", "checkpoint-"];

    /// <summary>Puts the files of a closed store aside; durable on return. Files that were put aside earlier stay.</summary>
    /// <exception cref="IOException">The disk failed.</exception>
    public static void SetAside(IFileSystem files, string directory)
    {
        var successor = SequenceAbove(files, directory, Prefix);
        var names = files.List(directory).Where(n => !n.StartsWith(Prefix, StringComparison.Ordinal) && files.FileExists(Path.Combine(directory, n)));
        foreach (var isCheckpoint in names.ToLookup(IsCheckpoint).OrderBy(g => g.Key))
        {
            foreach (var name in isCheckpoint)
            {
                var target = Path.Combine(directory, (successor > 0 && SequenceOf(name) >= successor ? SuccessorPrefix : Prefix) + name);
                if (files.FileExists(target))
                    files.DeleteFile(Path.Combine(directory, name));
                else
                    files.Rename(Path.Combine(directory, name), target);
            }

            files.SyncDirectory(directory);
        }
    }

    /// <summary>Returns the number at which the checkpoints of a new store begin, above those of the stores that were put aside.</summary>
    /// <remarks>After a failed sync, a power cut can bring a deleted checkpoint back. It must not pass for the newest one.</remarks>
    public static ulong FirstSequence(IFileSystem files, string directory) =>
        Math.Max(SequenceAbove(files, directory, Prefix), SequenceAbove(files, directory, SuccessorPrefix));

    /// <summary>True if the directory contains files that were put aside.</summary>
    public static bool Exists(IFileSystem files, string directory) =>
        files.DirectoryExists(directory) && files.List(directory).Any(n => n.StartsWith(Prefix, StringComparison.Ordinal));

    /// <summary>Deletes the files that were put aside.</summary>
    /// <exception cref="IOException">The disk failed.</exception>
    public static void Delete(IFileSystem files, string directory)
    {
        foreach (var name in files.List(directory).Where(n => n.StartsWith(Prefix, StringComparison.Ordinal)))
            files.DeleteFile(Path.Combine(directory, name));
        files.SyncDirectory(directory);
    }

    private static ulong SequenceAbove(IFileSystem files, string directory, string prefix) =>
        files.List(directory).Where(n => n.StartsWith(prefix, StringComparison.Ordinal)).Max(n => SequenceOf(n[prefix.Length..])) is { } last
            ? ((last / SequencesPerStore) + 1) * SequencesPerStore
            : 0;

    private static ulong? SequenceOf(string name) =>
        IsCheckpoint(name) && ulong.TryParse(name.Split('-', '.')[1], NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            ? number
            : null;

    private static bool IsCheckpoint(string name) => Checkpoints.Any(c => name.StartsWith(c, StringComparison.Ordinal));
}
