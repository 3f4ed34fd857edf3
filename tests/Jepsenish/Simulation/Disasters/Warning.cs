namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>The statement of a recovery about a tenant.</summary>
internal enum Warning
{
    None,

    /// <summary>Its partitions can be of different moments.</summary>
    Inconsistent,

    /// <summary>It lacks partitions.</summary>
    Incomplete,
}
