namespace RaftKv.Consensus.Transport;

/// <summary>What a node announces about the encryption of its data directory. Part of the wire format: numbers never change.</summary>
public enum DataEncryption
{
    /// <summary>The operator allows the node to have no key, or its version announces nothing.</summary>
    Unchecked = 0,

    /// <summary>The node has a master key.</summary>
    Encrypted = 1,

    /// <summary>The node has no master key, and must not become a member beside a node that has one.</summary>
    Plain = 2,
}
