namespace RaftKv.Consensus.Groups;

/// <summary>A range of hashes whose keys were visited up to a key. It begins at <see cref="WalkPosition.Start"/>.</summary>
/// <param name="End">End of the range, exclusive, in the unit of <see cref="KeyLayout.StartOf"/>.</param>
/// <param name="LastKey">The last visited key.</param>
public readonly record struct StartedRange(int End, byte[] LastKey);

/// <summary>Progress of a <see cref="PartitionWalk"/>. It names no partition, so it stays valid through splits. Immutable.</summary>
/// <param name="Start">All keys before this point were visited. See <see cref="KeyLayout.StartOf"/>.</param>
/// <param name="Started">
/// The ranges that were visited in part, the shortest first. There are several after a split: if the partition [0, 1024) was visited up to
/// the key "f" and its first half then up to "m", they are (512, "m") and (1024, "f").
/// </param>
public sealed record WalkPosition(int Start, IReadOnlyList<StartedRange> Started)
{
    public static WalkPosition Beginning { get; } = new(0, []);

    /// <summary>True if a walk can continue here. False if the layout lacks a split that the walk has seen.</summary>
    public bool Fits(KeyLayout layout)
    {
        ArgumentNullException.ThrowIfNull(layout);
        var index = layout.IndexAt(Start);
        return index >= 0 && (Started.Count == 0 || layout.StartOf(index + 1) <= Started[0].End);
    }
}
