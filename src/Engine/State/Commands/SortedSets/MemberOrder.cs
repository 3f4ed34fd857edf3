namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>The byte order of members.</summary>
internal sealed class MemberOrder : IComparer<byte[]>
{
    public static MemberOrder Instance { get; } = new();

    public int Compare(byte[]? x, byte[]? y) => x.AsSpan().SequenceCompareTo(y);
}
