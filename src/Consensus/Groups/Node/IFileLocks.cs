using RaftKv.Engine.Io;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// Exclusive locks between processes, by file name. A simulated disk has an implementation of its own. Thread-safe.
/// </summary>
public interface IFileLocks
{
    /// <summary>
    /// Acquires the lock of a path and creates its file if necessary; null if another process holds it. Dispose the
    /// result to release the lock. It also ends with the process.
    /// </summary>
    /// <exception cref="IOException">The file cannot be opened for another reason.</exception>
    /// <exception cref="UnauthorizedAccessException">The process may not open the file.</exception>
    IHeldLock? TryAcquire(string path);
}
