namespace RaftKv.Bench.Queues;

/// <summary>A new, empty queue for one measurement, with as many producers as workers.</summary>
internal interface IMeasuredQueue : IDisposable
{
    /// <summary>Adds a message as the producer with this number. Returns when the message is on disk.</summary>
    ValueTask EnqueueAsync(int producer, string message, CancellationToken cancellation);

    /// <summary>Runs the workers until the token fires. They complete each message after its handler.</summary>
    Task ProcessAsync(Action<string> handler, CancellationToken stop);

    /// <summary>True if all messages are completed. No producer may be active.</summary>
    Task<bool> IsEmptyAsync(CancellationToken cancellation);
}
