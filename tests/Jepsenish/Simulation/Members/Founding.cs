namespace RaftKv.Tests.Jepsenish.Simulation.Members;

/// <summary>The settings with which the machines of a run create their cluster.</summary>
internal enum Founding
{
    /// <summary>Two or more founders list each other. Further nodes have the address of a founder in Join.</summary>
    List,

    /// <summary>The first node lists only itself. The others have its address in Join.</summary>
    Lone,

    /// <summary>All nodes have all addresses in Join.</summary>
    SharedList,

    /// <summary>All nodes have one DNS name in Join.</summary>
    SharedName,
}
