using System.Diagnostics.CodeAnalysis;
using System.Numerics;
using System.Reflection;
using System.Runtime.CompilerServices;
using FASTER.core;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Faster;

/// <summary>
/// Prepares the memory for the next page of FASTER's log on another thread. FASTER takes pages from a pool, and this
/// class fills the pool. Used by the shard's thread. Gain: without it, the write that reaches a new page blocks the
/// shard's thread for up to 250 ms, while the system provides 32 MiB.
/// </summary>
internal sealed class PageSupply
{
    private const int BlockSize = HybridLogDevice.BlockSize;

    /// <summary>Bytes of new records after which a store counts as used, and needs its released memory soon.</summary>
    private const long IdleBytes = 1 << 20;

    private readonly byte[]?[] _pages;
    private readonly object _pool;
    private readonly PoolMembers _members;
    private readonly WorkerThread _worker;
    private readonly int _pageBits;
    private long _lastHalfPage;
    private byte[][] _released = [];
    private long _idleUntil = long.MaxValue;
    private volatile bool _isPreparing;

    private PageSupply(byte[]?[] pages, object pool, PoolMembers members, WorkerThread worker, FasterStoreOptions options) =>
        (_pages, _pool, _members, _worker, _pageBits) = (pages, pool, members, worker, BitOperations.Log2((ulong)options.PageBytes));

    /// <summary>Returns null if FASTER's pool does not have the expected members.</summary>
    public static PageSupply? Create(FasterKV<SpanByte, SpanByte> kv, WorkerThread worker, FasterStoreOptions options)
    {
        var log = FasterInternals.Get(kv, "hlog");
        // The pool's own methods hold four pages at most. Its queue has no limit.
        var queue = FasterInternals.Get(FasterInternals.Get(log, "overflowPagePool"), "itemQueue");
        return FasterInternals.Get(log, "values") is byte[]?[] pages && queue is not null && PoolMembers.Of(queue) is { } members
            ? new PageSupply(pages, queue, members, worker, options)
            : null;
    }

    /// <summary>Called after each entry. Prepares a page if the log has grown by half a page.</summary>
    public void OnGrown(long tail)
    {
        if (tail > _idleUntil)
        {
            // The first write to each part of the memory would wait for the system.
            var released = _released;
            (_released, _idleUntil) = ([], long.MaxValue);
            _worker.Post(() => Array.ForEach(released, MemoryAdvice.Populate));
        }

        var half = tail >> (_pageBits - 1);
        if (half == _lastHalfPage)
            return;
        _lastHalfPage = half;

        // The page behind the tail's page exists. FASTER takes the one after that with the first record that does not
        // fit into the tail's page.
        if (_isPreparing || _pages[((half >> 1) + 2) % _pages.Length] is not null || _members.Count.GetValue(_pool) is not 0)
            return;
        _isPreparing = true;
        _worker.Post(() =>
        {
            Prepare();
            _isPreparing = false;
        });
    }

    /// <summary>Prepares the pages for the recovery of a log. FASTER would clear each of them twice.</summary>
    public void PrepareRecoveryPages(long begin, long tail)
    {
        var first = begin >> _pageBits;
        for (var page = first; page <= (tail >> _pageBits) + 1 && page < first + _pages.Length; page++)
        {
            if (_pages[page % _pages.Length] is null)
                Prepare();
        }
    }

    /// <summary>
    /// Returns the memory behind the tail of a small log to the system, until the store is used. FASTER has filled it with zeros: 64 MiB in an
    /// empty store.
    /// </summary>
    public void ReleaseUnused(long tail)
    {
        var page = (int)Math.Min(tail >> _pageBits, _pages.Length);
        // The pages of a longer log are used again, so that the next one can have records.
        if (page + 1 >= _pages.Length)
            return;
        _idleUntil = tail + IdleBytes;
        _released = [.. _pages[page..(page + 2)].OfType<byte[]>()];
        var used = BlockSize + (int)(tail & ((1L << _pageBits) - 1));
        foreach (var content in _released)
            MemoryAdvice.Release(content, content == _pages[page] ? used : 0);
    }

    /// <summary>Creates a page as FASTER does: pinned, zeroed and aligned to the blocks of the device.</summary>
    [UnconditionalSuppressMessage("Trimming", "IL2072", Justification = "FasterInternals lists the type.")]
    private unsafe void Prepare()
    {
        byte[] page;
        try
        {
            page = GC.AllocateUninitializedArray<byte>((1 << _pageBits) + (2 * BlockSize), pinned: true);
        }
        catch (OutOfMemoryException)
        {
            // FASTER allocates the page itself when it needs it.
            return;
        }

        MemoryAdvice.UseHugePages(page);
        page.AsSpan().Clear();
        var unit = RuntimeHelpers.GetUninitializedObject(_members.Value.DeclaringType!);
        _members.Value.SetValue(unit, page);
        _members.Pointer.SetValue(unit, ((long)Unsafe.AsPointer(ref page[0]) + BlockSize - 1) & -BlockSize);
        _members.Enqueue.Invoke(_pool, [unit]);
    }

    /// <summary>Members of the queue in FASTER's <c>OverflowPool&lt;PageUnit&gt;</c>.</summary>
    private sealed record PoolMembers(PropertyInfo Count, MethodInfo Enqueue, FieldInfo Value, FieldInfo Pointer)
    {
        [UnconditionalSuppressMessage("Trimming", "IL2075", Justification = "FasterInternals lists the members.")]
        public static PoolMembers? Of(object pool)
        {
            var type = pool.GetType();
            if (type.GetProperty("Count") is not { } count || type.GetMethod("Enqueue") is not { } enqueue
                || enqueue.GetParameters() is not [{ ParameterType: var unit }])
                return null;
            return unit.GetField("value") is { } value && value.FieldType == typeof(byte[])
                && unit.GetField("pointer") is { } pointer && pointer.FieldType == typeof(long)
                ? new PoolMembers(count, enqueue, value, pointer)
                : null;
        }
    }
}
