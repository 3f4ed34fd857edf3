namespace RaftKv.Consensus.Groups;

/// <summary>The place of an operation in an <see cref="OperationChain"/>; default for an operation that is in none.</summary>
/// <param name="Position">Number of operations before this one.</param>
/// <param name="MaxResultBytes">See <see cref="Engine.State.Encoding.CommandLink.MaxResultBytes"/>. 0 for the first operation.</param>
/// <param name="IsRead">True if the command changes nothing. The operation's kind is still <see cref="OperationKind.Write"/>.</param>
public readonly record struct ChainPlace(OperationChain? Chain, long Position, uint MaxResultBytes, bool IsRead)
{
    public bool HasPredecessor => Position > 0;
}
