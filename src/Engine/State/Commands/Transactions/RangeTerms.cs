namespace RaftKv.Engine.State.Commands.Transactions;

/// <summary>The flags of a <see cref="RangeRequireCommand"/>, from bit 0 on.</summary>
/// <param name="HasCollections">False if only plain values count as keys of the range. Locks never count.</param>
/// <param name="HasOneTag">True if all keys of the range are in the partition of its start. Otherwise every partition gets the command.</param>
/// <param name="ListsChanges">True to list the differences instead of failing.</param>
/// <param name="ListsValues">True if the listed differences have their values.</param>
public readonly record struct RangeTerms(bool HasCollections, bool HasOneTag, bool ListsChanges, bool ListsValues)
{
    /// <summary>True if the keys that a read-only token cannot see do not count. Needs <see cref="LibraryKeys.Level"/>.</summary>
    public bool SkipsSecrets { get; init; }

    public byte Flags =>
        (byte)((HasCollections ? 1 : 0) | (HasOneTag ? 2 : 0) | (ListsChanges ? 4 : 0) | (ListsValues ? 8 : 0) | (SkipsSecrets ? 16 : 0));

    internal static RangeTerms Of(byte flags) =>
        new((flags & 1) != 0, (flags & 2) != 0, (flags & 4) != 0, (flags & 8) != 0) { SkipsSecrets = (flags & 16) != 0 };
}
