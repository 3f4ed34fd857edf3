namespace RaftKv.Hosting.Backup;

/// <summary>
/// A backup cannot be restored: it is damaged, or does not fit the cluster, or the restore was interrupted. Nothing of it is left.
/// </summary>
public sealed class RestoreException(string message) : RaftKvException(message);
