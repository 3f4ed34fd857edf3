using RaftKv.Consensus.Groups.Node;

namespace RaftKv.Hosting.Node;

/// <summary>The cluster in which a node opens. A data directory with a final identity always keeps its own.</summary>
/// <param name="Place">The cluster that has admitted the node, or whose founders a search has chosen; otherwise null.</param>
/// <param name="IsResuming">True if the directory must have a final identity.</param>
internal sealed record StartChoice(Admission? Place, bool IsResuming = false)
{
    /// <summary>The node goes on with its data.</summary>
    public static readonly StartChoice Resume = new(null, IsResuming: true);

    /// <summary>The node founds the cluster of <see cref="RaftKvOptions.Members"/>.</summary>
    public static readonly StartChoice FoundAsListed = new(Place: null);
}
