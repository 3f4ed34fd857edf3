namespace RaftKv.Hosting.Cluster;

/// <summary>The change of the groups is not possible. The message has the reason. Nothing was changed.</summary>
public sealed class GroupChangeException(string message) : RaftKvException(message);
