namespace RaftKv.Hosting.Collections;

/// <summary>A member of a sorted set, with its place in the order of the handle that has read it.</summary>
public sealed class ScoredMember
{
    /// <summary>The member.</summary>
    public required string Member { get; init; }

    /// <summary>Its score.</summary>
    public double Score { get; init; }

    /// <summary>Its rank, from 1. Members with equal scores share a rank: 1, 2, 2, 4.</summary>
    public int Rank { get => NotePlace(field); init; }

    /// <summary>Its place, from 0. Members with equal scores stand in byte order, or in the reverse of it if the handle is descending.</summary>
    public int Index { get => NotePlace(field); init; }

    /// <summary>The page of a transaction that has listed the member; otherwise null.</summary>
    internal ScannedMembers? Page { get; init; }

    /// <summary>A place depends on members outside of the range, so a transaction checks it only if it was read.</summary>
    private int NotePlace(int place)
    {
        Page?.HasPlaces = true;
        return place;
    }
}
