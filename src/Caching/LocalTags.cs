using System.Buffers;
using System.Buffers.Binary;
using System.Text;
using Microsoft.Extensions.Caching.Hybrid;

namespace RaftKv.Caching;

/// <summary>Passes invalidations of tags on to each <c>HybridCache</c> of this instance, which reads a tag only once. Thread-safe.</summary>
/// <remarks>
/// Invariant: an invalidation that is passed on is not written again: <c>LocalCopyTests</c>.
/// Invariant: only tags that <c>HybridCache</c> has used are passed on, because it never forgets a tag: <c>LocalCopyTests</c>.
/// </remarks>
/// <param name="findCaches">Returns all <c>HybridCache</c> services. Not called before the first invalidation.</param>
internal sealed class LocalTags(Func<HybridCache[]> findCaches)
{
    /// <summary>The tag that all entries have.</summary>
    public const string Everything = "*";

    /// <summary>Number of the latest invalidations with which the value of a factory is compared.</summary>
    private const int MaxLatest = 1024;

    /// <summary>Number of bytes at the start of a value in which its tags are searched.</summary>
    private const int MaxHeaderBytes = 16 << 10;

    private readonly AsyncLocal<bool> _isPassingOn = new();
    private readonly Lock _gate = new();

    // The stored time of each used tag, as far as this instance knows it. Null until it was read.
    private readonly Dictionary<string, long?> _times = [];
    private readonly HashSet<(string Tag, long Time)> _echoes = [];
    private readonly Queue<string> _latest = new();
    private long _invalidations;
    private HybridCache[]? _caches;

    /// <summary>True if the caller is a <c>HybridCache</c> that writes an invalidation which it got from this class.</summary>
    public bool IsPassingOn => _isPassingOn.Value;

    /// <summary>Number of invalidations of used tags so far.</summary>
    public long Invalidations => Volatile.Read(ref _invalidations);

    private HybridCache[] Caches => _caches ??= findCaches();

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
            if (Caches.Length > 1)
                await PassOnAsync(tag).ConfigureAwait(false);
            await write().ConfigureAwait(false);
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

        return PassOnAsync(tag);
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

    /// <summary>Invalidates a tag in this instance only.</summary>
    public async Task PassOnAsync(string tag)
    {
        _isPassingOn.Value = true;
        foreach (var cache in Caches)
            await cache.RemoveByTagAsync(tag).ConfigureAwait(false);
    }

    /// <summary>True if a tag of a value was invalidated while its factory ran. <c>HybridCache</c> would store the value as a new one.</summary>
    /// <param name="value">The value as <c>HybridCache</c> stores it.</param>
    /// <param name="since"><see cref="Invalidations"/> before the factory.</param>
    public bool IsInvalidated(ReadOnlySequence<byte> value, long since)
    {
        if (since == Invalidations)
            return false;
        string[] tags;
        lock (_gate)
            tags = [.. _latest.TakeLast((int)Math.Min(_invalidations - since, MaxLatest))];
        var header = value.First[..Math.Min(value.First.Length, MaxHeaderBytes)];
        return Array.Exists(tags, tag => tag == Everything || header.Span.IndexOf(Encode(tag)) >= 0);
    }

    /// <summary>Returns a tag as it stands in a value: its length, which has one byte up to 127, and its text.</summary>
    private static byte[] Encode(string tag)
    {
        var text = Encoding.UTF8.GetBytes(tag);
        return text.Length <= sbyte.MaxValue ? [(byte)text.Length, .. text] : text;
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
