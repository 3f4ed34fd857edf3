namespace RaftKv.Hosting;

/// <summary>The node could not start. The message is one sentence for its operator.</summary>
public sealed class RaftKvStartException(string message, Exception? inner = null) : Exception(message, inner)
{
    /// <summary>True if a cluster has refused the node for a reason that does not end by itself.</summary>
    internal bool IsFinalRefusal { get; init; }
}
