namespace RaftKv.Hosting.Remote;

/// <summary>Kinds of a tenant's requests that do not wait for each other in a client.</summary>
internal enum TrafficKind
{
    Write,

    /// <summary>Renewals of locks, leases and messages.</summary>
    Renewal,

    Read,

    /// <summary>These reads are answered even while the others wait for a leader.</summary>
    StaleRead,

    /// <summary>Workers' reads of their queues, which a node may defer.</summary>
    Peek,

    /// <summary>Batches that a node coordinates. They can wait long for their keys.</summary>
    Transaction,
}
