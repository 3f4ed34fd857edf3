namespace RaftKv.Redis.Execution;

/// <summary>
/// Buffer sizes and traffic of a connection in bytes, for CLIENT LIST and INFO. Any thread may read them; the numbers
/// belong to slightly different moments.
/// </summary>
internal interface IConnectionBuffers
{
    /// <summary>Received bytes that are not executed yet.</summary>
    int UnreadBytes { get; }

    /// <summary>Free room in the buffer of an incomplete command.</summary>
    int FreeInputBytes { get; }

    long CommandBytes { get; }

    /// <summary>Bytes of replies that the client has not received.</summary>
    long ReplyBytes { get; }

    /// <summary>Largest flush.</summary>
    long PeakReplyBytes { get; }

    long ReceivedBytes { get; }

    long SentBytes { get; }

    /// <summary>True while the client waits for a lock or for data.</summary>
    bool IsBlocked { get; }
}
