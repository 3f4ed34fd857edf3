namespace RaftKv.Consensus.Transport.Introductions;

/// <summary>Result of a handshake. Both sides get the same identities, even if one has changed meanwhile.</summary>
internal readonly record struct HandshakeResult(NodeIdentity Self, NodeIdentity Other)
{
    /// <summary>Founders' data directories as the peer knows them: <see cref="Introduction.Incarnations"/>.</summary>
    public IReadOnlyList<ulong> Incarnations { get; init; } = [];

    /// <summary>Feature levels, program, start and address of the peer.</summary>
    public IntroductionExtensions Extensions { get; init; } = IntroductionExtensions.None;

    /// <summary>The feature level of a final peer's cluster, or the highest one at which a provisional peer would found it.</summary>
    public int FoundingLevel => Other.IsFinal ? Extensions.ClusterLevel : Extensions.Level;

    /// <summary>
    /// True if frames can pass. Otherwise the connection only shows that two nodes agree, and is replaced when the
    /// provisional one is final.
    /// </summary>
    public bool CanExchangeFrames => Self.IsFinal && Other.IsFinal;
}
