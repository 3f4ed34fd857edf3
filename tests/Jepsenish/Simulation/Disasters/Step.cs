namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>An event of a <see cref="DisasterRun"/>, with the procedure that answers it.</summary>
internal enum Step
{
    Backup,
    Move,
    Rollback,

    /// <summary>One node is lost, and the others go on.</summary>
    LoseNode,

    /// <summary>Empty nodes join, also in the place of a lost one.</summary>
    Grow,

    /// <summary>All nodes are stopped or killed, their directories are copied, and they start again.</summary>
    Restart,

    /// <summary>The copies of a restart replace all directories.</summary>
    PutBack,

    /// <summary>A node's groups lag by different amounts, the cluster is lost, and that node is recovered.</summary>
    Recover,

    /// <summary>The cluster is lost, and a node of an earlier loss is recovered.</summary>
    RecoverEarlier,

    /// <summary>The cluster is lost, and a new one is restored from any backup.</summary>
    Restore,

    /// <summary>The cluster is lost, and a new one begins empty.</summary>
    Rebuild,

    /// <summary>Machines of a lost cluster are switched on, and stay on during the next steps.</summary>
    Return,

    /// <summary>The cluster is lost. A node is recovered under a wrong clock, and writes to the archive. Then the recovery is repeated.</summary>
    Abandon,

    /// <summary>The cluster is lost, and a new one is restored from the archive of all its lives, without a time.</summary>
    RestoreNewest,

    /// <summary>The cluster runs once under a clock that is ahead. Later it is lost, and a copy is recovered.</summary>
    RecoverAhead,

    /// <summary>A node with the only replicas of some groups is lost and given up. Their tenants are rolled back.</summary>
    GiveUp,

    /// <summary>Another cluster, whose data exceeds one node, is lost and restored.</summary>
    Overflow,
}
