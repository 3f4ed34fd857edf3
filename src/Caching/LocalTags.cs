using System.Buffers.Binary;

namespace RaftKv.Caching;

/// <summary>Passes invalidations of tags on to each <c>HybridCache</c> of this instance, which reads a tag only once. Thread-safe.</summary>
/// <remarks>
/// Invariant: an invalidation that is passed on is not written again: <c>LocalCopyTests</c>.
/// Invariant: only tags that <c>HybridCache</c> has used are passed on, because it never forgets a tag: <c>LocalCopyTests</c>.
/// </remarks>
internal sealed class LocalTags(HybridCaches caches)
{
    /// <summary>The tag that all entries have.</summary>
    public const string Everything = "*";

    /// <summary>Number of the latest invalidations with which the value of a factory is compared.</summary>
    private const int MaxLatest = 1024;

    private readonly Lock _gate = new();

    // The stored time of each used tag, as far as this instance knows it. Null until it was read.
    private readonly Dictionary<string, long?> _times = [];
    private readonly HashSet<(string Tag, long Time)> _echoes = [];
    private readonly Queue<string> _latest = new();
    private long _invalidations;

    public HybridCaches Caches => caches;

    /// <summary>Number of used tags.</summary>
    public int Count
    {
        get
        {
            lock (_gate)
                return _times.Count;
        }
    }

    /// <summary>Number of invalidations of used tags so far.</summary>
    public long Invalidations => Volatile.Read(ref _invalidations);

    /// <summary>Returns the time in the stored value of a tag; 0 if it has none.</summary>
    public static long TimeOf(ReadOnlySpan<byte> value) => BinaryPrimitives.TryReadInt64LittleEndian(value, out var time) ? time : 0;

    /// <summary>Marks a tag as used, before and after its read. The first time that was read stays.</summary>
    public void Use(string tag, long? time)
    {
        lock (_gate)
            _times[tag] = _times.GetValueOrDefault(tag) ?? time;
    }

    /// <summary>Runs the write of an own invalidation, and passes the invalidation on to the other caches of this instance.</summary>
    public async Task WriteAsync(string tag, long time, Func<Task> write)
    {
        lock (_gate)
        {
            _echoes.Add((tag, time));
            AddInvalidation(tag, time);
        }

        try
        {
            await Task.WhenAll(write(), caches.PassOnAsync(tag, isOwn: true)).ConfigureAwait(false);
        }
        catch
        {
            lock (_gate)
                _echoes.Remove((tag, time));
            throw;
        }
    }

    /// <summary>Passes on an invalidation that the watch has reported, unless it is the echo of an own one.</summary>
    public Task OnInvalidatedAsync(string tag, long time)
    {
        lock (_gate)
        {
            if (_echoes.Remove((tag, time)) || !_times.ContainsKey(tag))
                return Task.CompletedTask;
            AddInvalidation(tag, time);
        }

        return caches.PassOnAsync(tag);
    }

    /// <summary>Passes on a stored invalidation if this instance has missed it.</summary>
    public Task CatchUpAsync(string tag, long time)
    {
        lock (_gate)
        {
            if (_times.GetValueOrDefault(tag) == time)
                return Task.CompletedTask;
        }

        return OnInvalidatedAsync(tag, time);
    }

    /// <summary>Forgets the own invalidations that a failed watch has not reported.</summary>
    public void ForgetEchoes()
    {
        lock (_gate)
            _echoes.Clear();
    }

    /// <summary>True if a value is not newer than the stored time of one of its tags.</summary>
    /// <remarks><c>HybridCache</c> dates an invalidation that is passed on by the clock of this instance, which may be behind.</remarks>
    public bool IsOlderThanItsTags(ReadOnlySpan<byte> value)
    {
        if (HybridPayload.Read(value) is not { } payload)
            return false;
        lock (_gate)
            return payload.Tags.Exists(tag => payload.Created <= _times.GetValueOrDefault(tag));
    }

    /// <summary>True if a tag of a value may have been invalidated while its factory ran. <c>HybridCache</c> would store it as new.</summary>
    /// <param name="value">The value as <c>HybridCache</c> stores it.</param>
    /// <param name="since"><see cref="Invalidations"/> before the factory.</param>
    public bool IsInvalidated(ReadOnlySpan<byte> value, long since)
    {
        if (since == Invalidations)
            return false;
        if (HybridPayload.Read(value) is not { } payload)
            return true;
        lock (_gate)
            return _invalidations - since > MaxLatest || _latest.TakeLast((int)(_invalidations - since)).Any(payload.Tags.Contains);
    }

    private void AddInvalidation(string tag, long time)
    {
        _times[tag] = time;
        if (_latest.Count == MaxLatest)
            _latest.Dequeue();
        _latest.Enqueue(tag);
        Interlocked.Increment(ref _invalidations);
    }
}
