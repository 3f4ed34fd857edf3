namespace RaftKv.Engine.Io;

/// <summary>A lock on a file and its directory, which <see cref="IDisposable.Dispose"/> releases. Thread-safe.</summary>
public interface IHeldLock : IDisposable
{
    /// <summary>
    /// True while the path of the lock leads to the locked directory. False after the directory was moved, or another one was mounted at its
    /// path. True if the system cannot tell.
    /// </summary>
    bool IsAtItsPath { get; }
}
