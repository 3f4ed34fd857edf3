namespace RaftKv.Hosting.Collections;

/// <summary>A member of a sorted set, with its place in the order of the handle that has read it.</summary>
public sealed class ScoredMember
{
    /// <summary>The member.</summary>
    public required string Member { get; init; }

    /// <summary>Its score.</summary>
    public double Score { get; init; }

    /// <summary>Its rank, from 1. Members with equal scores share a rank: 1, 2, 2, 4.</summary>
    public int Rank { get => Page?.ReadPlace(field, isRank: true) ?? field; init; }

    /// <summary>Its place, from 0. Members with equal scores stand in byte order, or in the reverse of it if the handle is descending.</summary>
    public int Index { get => Page?.ReadPlace(field, isRank: false) ?? field; init; }

    /// <summary>The page of a transaction that has listed the member; otherwise null.</summary>
    internal ScannedMembers? Page { get; init; }
}
