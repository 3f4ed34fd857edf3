using RaftKv.Engine.State.Commands.SortedSets;

namespace RaftKv.Hosting.Collections;

/// <summary>Notes how much of a page of a sorted set the delegate of a transaction has read.</summary>
/// <remarks>
/// Invariant: a place that is first read after the delegate is that of the transaction's moment (<c>SortedSetRangeTransactionTests</c>).
/// </remarks>
internal sealed class ScannedMembers
{
    // The first member's place at the scan, and at the check of the transaction.
    private (long Index, long Rank) _scanned, _checked;

    public uint Count { get; set; }

    public bool HasEnd { get; set; }

    public bool HasPlaces { get; set; }

    public MemberPageUse Use => new(Count, HasEnd, HasPlaces);

    /// <summary>True if the items of two answers differ only in what the delegate has not read. Places then follow the later one.</summary>
    public bool TryConfirm(byte[] items, byte[] later)
    {
        if (!Use.DigestOf(items).AsSpan().SequenceEqual(Use.DigestOf(later)))
            return false;
        MovePlaces(new MemberPage(items), new MemberPage(later));
        return true;
    }

    public void MovePlaces(MemberPage scanned, MemberPage later) =>
        (_scanned, _checked) = ((scanned.FirstIndex, scanned.FirstRank), (later.FirstIndex, later.FirstRank));

    /// <summary>A place depends on members outside of the range, so a transaction requires it only if the delegate has read it.</summary>
    public int ReadPlace(int place, bool isRank)
    {
        HasPlaces = true;
        return int.CreateSaturating(isRank && place == _scanned.Rank ? _checked.Rank : place + _checked.Index - _scanned.Index);
    }
}
