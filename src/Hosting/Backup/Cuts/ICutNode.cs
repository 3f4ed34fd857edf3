using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;

namespace RaftKv.Hosting.Backup;

/// <summary>The node that makes and reads a cut.</summary>
internal interface ICutNode
{
    /// <summary>Number of the node.</summary>
    ulong Number { get; }

    /// <summary>The cluster's data groups, as this node knows them.</summary>
    GroupMap Groups { get; }

    /// <summary>Feature level of the cluster.</summary>
    int FeatureLevel { get; }

    /// <summary>Wall clock.</summary>
    DateTimeOffset Time { get; }

    /// <summary>Returns the reason why the cluster does not have a feature level yet.</summary>
    string DescribeUpgrade(int level) => "the cluster is being upgraded";

    /// <summary>Sends a command to a group and returns the operation after its end. The caller disposes its buffers.</summary>
    Task<Operation> SendAsync(uint group, OperationKind kind, Action<PooledBuffer> encode, TimeSpan timeout, CancellationToken cancellationToken);

    /// <summary>Waits.</summary>
    Task DelayAsync(TimeSpan time, CancellationToken cancellationToken);
}
