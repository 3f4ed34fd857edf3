namespace RaftKv.Hosting.Ports;

/// <summary>What shows at a <see cref="SignIn"/> that a token of the catalogue has not been removed.</summary>
internal enum TokenProof
{
    /// <summary>A linearizable read.</summary>
    Leader,

    /// <summary>The same. While no leader is reachable, a recent confirmation suffices.</summary>
    Confirmation,

    /// <summary>This node's replica, which may have missed a removal. It must open no keys.</summary>
    Replica,
}
