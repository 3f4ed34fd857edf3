namespace RaftKv.Hosting;

/// <summary>Says what the outcome of one write means for the whole request. Receipts over HTTP contain these names.</summary>
internal enum WriteRole
{
    /// <summary>The request has its effect exactly if the write has.</summary>
    Deciding,

    /// <summary>The write is the second batch of a transaction whose conditions have failed.</summary>
    Failure,

    /// <summary>The write has the status Ok even if it finds nothing to change, and a group reports only that status.</summary>
    Attempt,

    /// <summary>The write completes a request that already has a part of its effect.</summary>
    Last,

    /// <summary>The request already has a part of its effect, and can be incomplete after the write too.</summary>
    Middle,

    /// <summary>The write only cleans up, and the request has had no effect.</summary>
    Incidental,

    /// <summary>The write only cleans up, and the request already has its whole effect.</summary>
    Trailing,

    /// <summary>The write's outcome says nothing about the request.</summary>
    None,
}
