namespace RaftKv.Engine.Store.HybridLog;

/// <summary>Counts the spaces with data that the stores of one disk have dropped. Thread-safe.</summary>
public sealed class DropCounter
{
    private long _count;

    public long Count => Interlocked.Read(ref _count);

    public void Increment() => Interlocked.Increment(ref _count);
}
