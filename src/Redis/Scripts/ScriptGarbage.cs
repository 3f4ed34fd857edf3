using RaftKv.Engine;
using RaftKv.Hosting.Requests;

namespace RaftKv.Redis.Scripts;

/// <summary>Keeps the garbage of large scripts from filling a small heap. Thread-safe.</summary>
/// <param name="heapLimit">Bytes that the heap may have.</param>
/// <param name="measureHeap">Returns the bytes in the heap; with true, after a background collection.</param>
internal sealed class ScriptGarbage(long heapLimit, Func<bool, long> measureHeap)
{
    /// <summary>The memory of a short run, which never waits.</summary>
    private const long FewBytes = 4 << 20;

    /// <summary>A larger heap leaves enough of its container free even when it is full, and its collection can take seconds.</summary>
    private const long SmallHeap = 256 << 20;

    /// <summary>Room for the running scripts, and for the free memory that the runtime keeps resident.</summary>
    private const long MinFreeBytes = 112 << 20;

    /// <summary>Less garbage is not worth a full collection.</summary>
    private const long MinCollectedBytes = 16 << 20;

    private readonly Lock _gate = new();
    private Task _collection = Task.CompletedTask;
    private long _uncollectedBytes;

    public static ScriptGarbage Current { get; } = new(GC.GetGCMemoryInfo().TotalAvailableMemoryBytes, ManagedHeap.Measure);

    public TimeSpan LongestWait { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>Completes when the caller may release the memory for bytes that have become garbage.</summary>
    public async Task CollectIfShortAsync(long bytes)
    {
        if (bytes <= FewBytes || heapLimit > SmallHeap || heapLimit - measureHeap(false) >= MinFreeBytes)
            return;
        Task collection;
        lock (_gate)
        {
            if ((_uncollectedBytes += bytes) >= MinCollectedBytes && _collection.IsCompleted)
                (_collection, _uncollectedBytes) = (CollectAsync(), 0);
            collection = _collection;
        }

        // A collection that fails or takes long must not fail the script.
        await collection.WaitAsync(LongestWait).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task CollectAsync() =>
        await FullHeap.RunOnThread(() => measureHeap(true), TaskCreationOptions.RunContinuationsAsynchronously).ConfigureAwait(false);
}
