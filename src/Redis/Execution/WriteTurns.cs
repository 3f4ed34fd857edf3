namespace RaftKv.Redis.Execution;

/// <summary>
/// Lets connections of a node that run <see cref="ReadThenWrite"/> on the same key take turns. Without turns all but
/// one would have to retry. Correctness does not depend on it: other nodes write the key too, and a connection waits
/// for a second at most. Thread-safe.
/// </summary>
internal sealed class WriteTurns
{
    /// <summary>Number of queues. Keys with the same hash modulo Count share one.</summary>
    private const int Count = 256;

    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(1);

    private readonly SemaphoreSlim[] _turns = [.. Enumerable.Range(0, Count).Select(static _ => new SemaphoreSlim(1))];

    public Turn Join(ulong keyHash) => new(_turns[keyHash % Count]);

    /// <summary>Place of a connection in a queue, until <see cref="End"/>.</summary>
    internal sealed class Turn(SemaphoreSlim queue)
    {
        private readonly Task<bool> _wait = queue.WaitAsync(MaxWait);

        /// <summary>Ends when it is the connection's turn.</summary>
        public Task Wait => _wait;

        /// <summary>Ends the turn. If the connection still waits, its turn is skipped.</summary>
        public void End() => _wait.ContinueWith(
            static (wait, queue) =>
            {
                if (wait.Result)
                    ((SemaphoreSlim)queue!).Release();
            },
            queue,
            CancellationToken.None,
            TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default);
    }
}
