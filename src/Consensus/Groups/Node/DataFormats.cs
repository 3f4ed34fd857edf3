using RaftKv.Consensus.Transport;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Wal.Log;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// The formats of all files that a data directory needs. Other files are empty (<c>lock</c>, <c>reserve</c>), are
/// described by a manifest (<c>log.N</c>), or are optional (<see cref="ClockFile"/>, <see cref="HistoryFile"/>).
/// </summary>
internal static class DataFormats
{
    public static IReadOnlyList<FileFormat> All { get; } =
        [IdentityFile.Format, MemberFile.Format, GroupFile.Format, PeerRegistry.Format, StartRegistry.Format, WriteAheadLog.Format,
            FasterStateStore.Format, KeyRing.Format];

    /// <summary>Checks the versions of the files in some directories. Changes nothing.</summary>
    /// <exception cref="UnsupportedFormatException">This program does not read one of them.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public static void Check(IFileSystem files, IEnumerable<string> directories)
    {
        foreach (var directory in directories)
        {
            foreach (var name in files.List(directory))
                All.FirstOrDefault(f => f.IsOf(name))?.CheckFile(files, Path.Combine(directory, name));
        }
    }
}
