namespace RaftKv.Engine.Store;

/// <summary>Counts the reads that threads are running, to limit their number or to wait for their end. Thread-safe.</summary>
public sealed class RunningReads(int limit = int.MaxValue)
{
    private int _count;
    private bool _isClosed;

    public int Count => Volatile.Read(ref _count);

    /// <summary>Counts a read until the scope ends. It must not run unless <see cref="Scope.IsAdmitted"/>.</summary>
    public Scope Enter() => new(this, Interlocked.Increment(ref _count) <= limit && !Volatile.Read(ref _isClosed));

    /// <summary>Admits no further reads, and waits for the current ones.</summary>
    public void Close()
    {
        Interlocked.Exchange(ref _isClosed, true);
        SpinWait.SpinUntil(() => Volatile.Read(ref _count) == 0);
    }

    public readonly ref struct Scope(RunningReads reads, bool isAdmitted)
    {
        public bool IsAdmitted => isAdmitted;

        public void Dispose() => Interlocked.Decrement(ref reads._count);
    }
}
