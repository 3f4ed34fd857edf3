namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>A start with key files has not found the keys that the manifest counts. The log itself may have them.</summary>
internal sealed class WrongKeyFilesException : Exception;
