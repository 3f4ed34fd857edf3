namespace RaftKv.Consensus.Groups;

/// <summary>A call in the <see cref="OpenCalls"/> of a node.</summary>
internal interface IOpenCall
{
    /// <summary>
    /// Ends the caller's wait, although the node may still work on the call. Can be called again, and beside the arrival of the answer.
    /// It runs under a lock, so it must neither wait for a caller's lock nor run the caller's code.
    /// </summary>
    void EndWithoutAnswer(Refusal reason);
}
