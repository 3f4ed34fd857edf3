namespace RaftKv.Consensus.Groups;

/// <summary>The place of an operation in an <see cref="OperationChain"/>; default for an operation that is in none.</summary>
/// <param name="Position">Number of operations before this one.</param>
/// <param name="MaxResultBytes">See <see cref="Engine.State.Encoding.CommandLink.MaxResultBytes"/>.</param>
/// <param name="IsRead">True if the command changes nothing. The operation's kind is still <see cref="OperationKind.Write"/>.</param>
public readonly record struct ChainPlace(OperationChain? Chain, long Position, uint MaxResultBytes, bool IsRead)
{
    /// <summary>Number of the following places that the operation takes too, because it carries their commands.</summary>
    public int FurtherPlaces { get; init; }

    public bool HasPredecessor => Position > 0;

    /// <summary>Returns the place of a write that has only a limit for its result. No write that needs its order may follow it.</summary>
    public static ChainPlace Alone(uint maxResultBytes) => new(null, 0, maxResultBytes, IsRead: false);
}
