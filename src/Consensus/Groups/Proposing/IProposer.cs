namespace RaftKv.Consensus.Groups.Proposing;

/// <summary>
/// A component that proposes entries through <see cref="Proposals.TryPropose"/> and learns their results: callers'
/// writes, forwarded writes, the removal of expired keys. Called once for each proposal, on the shard's thread.
/// </summary>
internal interface IProposer
{
    /// <summary>The entry was applied on this node. The result is the shard's buffer, and valid until the call returns.</summary>
    void OnApplied(in ProposalTag tag, ReadOnlySpan<byte> result);

    /// <summary>This node lost its leadership before it applied the entry. Another leader may still commit the entry.</summary>
    void OnLost(in ProposalTag tag);
}

/// <summary>Identifies a proposal for its proposer.</summary>
/// <param name="Subject">An object of the proposer, or null.</param>
/// <param name="Number">A number of the proposer.</param>
/// <param name="Peer">A node, or 0.</param>
/// <param name="Cost">The proposal's cost, or 0.</param>
internal readonly record struct ProposalTag(object? Subject, ulong Number, ulong Peer, long Cost = 0);
