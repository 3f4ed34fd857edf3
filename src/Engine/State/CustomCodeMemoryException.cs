namespace RaftKv.Engine.State;

/// <summary>
/// The code of a custom command has asked for more memory than this process can have. Another replica may have had enough, so the entry has no
/// result here.
/// </summary>
public sealed class CustomCodeMemoryException(Exception cause)
    : InvalidOperationException("the code of a custom command asked for more memory than this process can have", cause);
