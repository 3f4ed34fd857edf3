using RaftKv.Engine.Io;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>File locks of the operating system (<see cref="InodeLock"/>).</summary>
public sealed class FileLocks : IFileLocks
{
    private FileLocks()
    {
    }

    public static FileLocks Instance { get; } = new();

    public IHeldLock? TryAcquire(string path) => InodeLock.TryAcquire(path);
}
