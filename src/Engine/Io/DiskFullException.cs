namespace RaftKv.Engine.Io;

/// <summary>
/// The disk has no free space, or the process has no free file descriptor. The node survives this I/O error: it refuses the request, which
/// can be repeated. <see cref="FileInUseException"/> is a third refusal of this kind.
/// </summary>
public class DiskFullException(string message, Exception? inner = null) : IOException(message, inner)
{
    /// <summary>True if file descriptors are missing, false if disk space is missing.</summary>
    public bool IsOutOfFiles { get; init; }
}
