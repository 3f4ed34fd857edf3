namespace RaftKv.Tests.Jepsenish.Simulation.Faults;

/// <summary>Kinds of faults. Scenario files contain these names, so they never change.</summary>
internal enum FaultKind
{
    /// <summary>Kills a process. Its writes remain in the page cache.</summary>
    Kill,

    /// <summary>Kills a process at one of its next disk operations.</summary>
    KillAtDiskOperation,

    /// <summary>Cuts a machine's power. Any subset of the unsynced data is lost.</summary>
    PowerCut,

    /// <summary>Cuts a machine's power at one of its next disk operations, which may be partially executed.</summary>
    PowerCutAtDiskOperation,

    /// <summary>Cuts the power of all machines.</summary>
    PowerCutOfAll,

    /// <summary>Stops a process in order: it transfers its leaderships, closes its files, and is restarted.</summary>
    Stop,

    /// <summary>Stops and restarts all processes.</summary>
    StopOfAll,

    /// <summary>Ends all processes for minutes. Only in runs with <see cref="SimulationOptions.HasLongStops"/>.</summary>
    LongStopOfAll,

    /// <summary>Suspends a process.</summary>
    Pause,

    /// <summary>
    /// Suspends a shard's thread within a turn, after it has read the clock. The other threads continue, and sometimes connect again.
    /// </summary>
    StallTurn,

    /// <summary>Divides the nodes into two sides that cannot reach each other.</summary>
    Partition,

    /// <summary>Isolates one node.</summary>
    Isolate,

    /// <summary>
    /// Isolates a leader, which continues to accept requests until another one is elected. Its last entries then conflict with the others'
    /// log. Sometimes the others' clocks are set hours ahead, which evicts the sessions of these requests, and frames are lost after the
    /// isolation.
    /// </summary>
    IsolatedLeader,

    /// <summary>Divides the nodes into two sides that share one node.</summary>
    Bridge,

    /// <summary>Drops the traffic from one node to another.</summary>
    CutOneWay,

    /// <summary>Makes the link between two nodes slow.</summary>
    SlowLink,

    /// <summary>Loses, duplicates and reorders frames.</summary>
    LossyNetwork,

    /// <summary>Changes bits of frames in transit.</summary>
    CorruptingNetwork,

    /// <summary>Changes bytes of snapshots before the checksums of their frames are computed.</summary>
    SpoiltSnapshots,

    /// <summary>Removes the last entries of appends. The rest stays valid, like the smaller appends of another version.</summary>
    ShortenedAppends,

    /// <summary>Makes a disk slow, sometimes slower than the writes of the stores.</summary>
    SlowDisk,

    /// <summary>Makes a disk hang.</summary>
    HungDisk,

    /// <summary>Fills a disk, sometimes also for the stores. Space may become free in small steps.</summary>
    FullDisk,

    /// <summary>Makes a sync fail.</summary>
    FailedSync,

    /// <summary>Makes a write fail.</summary>
    FailedWrite,

    /// <summary>Changes a bit of a file.</summary>
    BitRot,

    /// <summary>Writes data to a wrong position of its file.</summary>
    MisdirectedWrite,

    /// <summary>Removes the log files of a machine.</summary>
    LostLog,

    /// <summary>Replaces a machine's disk by an empty one.</summary>
    Wipe,

    /// <summary>
    /// Breaks the connections to a leader on the other nodes' side and blocks its traffic for a while. Only in runs with clocks at the
    /// drift bound.
    /// </summary>
    ResetLinks,

    /// <summary>Changes one wall clock or all of them, by the same or different amounts.</summary>
    ClockJump,

    /// <summary>Requests a transfer of leadership.</summary>
    Transfer,

    /// <summary>Changes the nodes of a group: replicas are added and removed during the other faults.</summary>
    Membership,

    /// <summary>Kills a process and damages all checkpoints of its stores. The log stays intact.</summary>
    DamagedStore,

    /// <summary>Changes a record and the state hash of one replica, as a defect or a memory error would.</summary>
    WrongState,

    /// <summary>Suspends all machines, as a snapshot of their host does. They continue one after the other.</summary>
    PauseOfAll,

    /// <summary>Makes segments of a running node's log unreadable.</summary>
    UnreadableLog,

    /// <summary>Fills the memory budget of a node, for its largest tenants or for all.</summary>
    ShortMemory,

    /// <summary>Leaves the stores of some nodes less space than their data may need. Compaction is sometimes behind at first.</summary>
    SmallDisk,
}
