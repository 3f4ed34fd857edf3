namespace RaftKv.Hosting.Collections;

/// <summary>State of a message in its queue.</summary>
public enum QueueMessageState
{
    /// <summary>A worker can take it.</summary>
    Ready = 0,

    /// <summary>It waits for the end of its delay, or for its next attempt.</summary>
    Delayed = 1,

    /// <summary>A worker has taken it, and the lease has not ended.</summary>
    InWork = 2,
}
