namespace RaftKv.Hosting.Node;

/// <summary>The work of the application around a node, as a stopping peer needs to know it. Nodes exchange these numbers.</summary>
internal enum InstanceWork
{
    /// <summary>The node runs on, and no handler of a queue runs.</summary>
    Idle = 0,

    /// <summary>The node runs on, and a handler runs or its result is not stored yet.</summary>
    HasJobs = 1,

    /// <summary>The host stops, and its handlers or services can still use the node.</summary>
    Finishing = 2,

    /// <summary>The node can leave its groups at any moment.</summary>
    Leaving = 3,
}
