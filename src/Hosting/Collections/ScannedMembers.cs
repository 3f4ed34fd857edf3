using RaftKv.Engine.State.Commands.SortedSets;

namespace RaftKv.Hosting.Collections;

/// <summary>Notes how much of a page of a sorted set the delegate of a transaction has read.</summary>
internal sealed class ScannedMembers
{
    public uint Count { get; set; }

    public bool HasEnd { get; set; }

    public bool HasPlaces { get; set; }

    public MemberPageUse Use => new(Count, HasEnd, HasPlaces);

    /// <summary>True if the items of two answers differ only in what the delegate has not read.</summary>
    public bool AreSame(byte[] items, byte[] later) => Use.DigestOf(items).AsSpan().SequenceEqual(Use.DigestOf(later));
}
