namespace RaftKv.Hosting;

/// <summary>Consistency of a read.</summary>
public enum ReadConsistency
{
    /// <summary>The read sees every write that was acknowledged before the read began, on any node.</summary>
    Linearizable = 0,

    /// <summary>The read sees the state that this node's replica has applied, which can be older. It needs no leader.</summary>
    Stale = 1,
}
