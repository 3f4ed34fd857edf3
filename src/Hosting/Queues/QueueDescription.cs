namespace RaftKv.Hosting.Collections;

/// <summary>A work queue with the numbers of its messages at one moment.</summary>
public sealed class QueueDescription
{
    /// <summary>Name by which the tenant returns the queue.</summary>
    public required string Name { get; init; }

    /// <summary>Number of messages that a worker can take now.</summary>
    public long Ready { get; init; }

    /// <summary>Number of messages that are delayed, wait for their next attempt, or are in work.</summary>
    public long NotDue { get; init; }

    /// <summary>Number of dead letters.</summary>
    public long Dead { get; init; }

    /// <summary>Time for which the oldest ready message has been due; zero if none is ready.</summary>
    public TimeSpan OldestWait { get; init; }

    /// <summary>True if the queue is paused, so that workers take no messages.</summary>
    public bool IsPaused { get; init; }
}
