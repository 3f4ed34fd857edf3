namespace RaftKv.Engine.Io;

/// <summary>
/// Windows refuses to open, rename or delete a file while another program has it open. As on a full disk, the call has changed nothing and
/// can be repeated, so all code that survives a full disk survives this error.
/// </summary>
public sealed class FileInUseException(string message, Exception? inner = null) : DiskFullException(message, inner);
