using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Node;

/// <summary>
/// The empty file <c>large-data</c>. It marks a node that had too much data for the default budget when it came from a version without a budget.
/// Such a node may go on using all memory of its process. The size alone cannot decide that: every full node would gain memory by a restart.
/// </summary>
internal static class LargeDataMark
{
    private const string Name = "large-data";

    /// <summary>True if an existing data directory has the mark, or may get it when its stores have opened.</summary>
    public static bool IsPossible(IFileSystem files, string directory, int level) =>
        level < MemoryShortage.Level || files.FileExists(Path.Combine(directory, Name));

    /// <summary>True if a node has the mark, or gets it now.</summary>
    /// <param name="files">The file system.</param>
    /// <param name="directory">The data directory.</param>
    /// <param name="level">Feature level of the data directory.</param>
    /// <param name="isLarge">True if the data nearly fills the default budget.</param>
    public static bool CheckOrSet(IFileSystem files, string directory, int level, bool isLarge)
    {
        var path = Path.Combine(directory, Name);
        if (files.FileExists(path))
            return true;
        if (!isLarge || level >= MemoryShortage.Level)
            return false;
        try
        {
            AtomicFile.Replace(files, path, []);
        }
        catch (DiskFullException)
        {
            // A node has to start on a full disk. The log asks the operator to set a budget.
        }

        return true;
    }
}
