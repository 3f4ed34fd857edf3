using System.Buffers;
using System.Numerics;

namespace RaftKv.Engine.Buffers;

/// <summary>
/// Pool of byte arrays. Arrays up to 64 KiB come from <see cref="ArrayPool{T}.Shared"/>. That pool keeps one array of each size for each
/// thread and dozens for each core, which no budget can count or limit. So larger arrays stay here. This pool keeps a bounded number
/// of bytes, and weak references to the other returned arrays, which can be reused until the next garbage collection.
/// Large values need this: a value of 16 MiB passes through ten buffers, and the first use of new memory costs more than copying.
/// Thread-safe.
/// </summary>
public static class PooledArrays
{
    /// <summary>Length above which an array counts as long. Shorter lengths are rounded up to a power of two.</summary>
    public const int Threshold = 1 << 20;

    /// <summary>Maximum number of bytes kept for reuse.</summary>
    public const long MaxKeptBytes = 64 << 20;

    private const int MaxSharedBytes = 64 << 10;

    /// <summary>Extra bytes of a large array, so that a value of 16 MiB with its key and headers does not need the next size.</summary>
    private const int Slack = 128 << 10;

    private static readonly Lock Gate = new();
    private static readonly Dictionary<int, Stack<byte[]>> Kept = [];
    private static readonly List<WeakReference<byte[]>> LeftToCollector = [];
    private static long _keptBytes;
    private static long _limit = MaxKeptBytes;

    /// <summary>Number of bytes kept for reuse.</summary>
    public static long KeptBytes
    {
        get
        {
            lock (Gate)
                return _keptBytes;
        }
    }

    /// <summary>Returns true if the heap must be compacted before a long array of this length is allocated; null for never.</summary>
    public static Func<int, bool>? MustCompactFor { get; set; }

    /// <summary>Sets the number of bytes kept for reuse, up to <see cref="MaxKeptBytes"/>.</summary>
    public static void SetLimit(long bytes)
    {
        lock (Gate)
        {
            _limit = Math.Min(bytes, MaxKeptBytes);
            if (_keptBytes > _limit)
                LeaveToCollector();
        }
    }

    /// <summary>Returns an array with at least the given length and undefined content.</summary>
    public static byte[] Rent(int length)
    {
        if (length <= MaxSharedBytes)
            return ArrayPool<byte>.Shared.Rent(length);
        var size = length <= Threshold ? (int)BitOperations.RoundUpToPowerOf2((uint)length) : SizeFor(length);
        lock (Gate)
        {
            if (Kept.TryGetValue(size, out var stack) && stack.TryPop(out var array))
            {
                _keptBytes -= size;
                return array;
            }

            for (var i = LeftToCollector.Count - 1; i >= 0; i--)
            {
                if (!LeftToCollector[i].TryGetTarget(out var left) || left.Length != size)
                    continue;
                LeftToCollector.RemoveAt(i);
                return left;
            }
        }

        return Allocate(size);
    }

    /// <summary>Returns an upper bound for the size of a rented array.</summary>
    public static long MaxSizeFor(long length) =>
        length <= Threshold ? BitOperations.RoundUpToPowerOf2((uint)Math.Max(length, 0)) : length + (length / 4) + Slack;

    /// <summary>Allocates an array with undefined content.</summary>
    public static byte[] Allocate(int length)
    {
        byte[] array;
        try
        {
            if (length > Threshold && MustCompactFor?.Invoke(length) is true)
                CompactHeap();
            array = GC.AllocateUninitializedArray<byte>(length);
        }
        catch (OutOfMemoryException)
        {
            CompactHeap();
            array = GC.AllocateUninitializedArray<byte>(length);
        }

        // With 4 KiB pages, the first access to an array takes ten times as long as copying into it.
        MemoryAdvice.UseHugePages(array);
        return array;
    }

    /// <summary>
    /// Makes room for a large array that does not fit otherwise. Kept arrays, the gaps between large arrays, and the free memory that the
    /// runtime keeps for small objects all count against the limit of the heap. Stops all threads.
    /// </summary>
    public static void CompactHeap()
    {
        lock (Gate)
        {
            Kept.Clear();
            _keptBytes = 0;
        }

        GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
    }

    /// <summary>Returns a rented array to the pool. Empty arrays are ignored.</summary>
    public static void Return(byte[] array)
    {
        if (array.Length <= MaxSharedBytes)
        {
            if (array.Length > 0)
                ArrayPool<byte>.Shared.Return(array);
            return;
        }

        if (array.Length > (MaxKeptBytes / 2) + Slack)
            return;
        lock (Gate)
        {
            if (_keptBytes + array.Length > _limit)
            {
                // The kept sizes may be outdated. The most recent sizes are the most likely to be requested again.
                LeaveToCollector();
            }

            if (!Kept.TryGetValue(array.Length, out var stack))
                Kept.Add(array.Length, stack = new Stack<byte[]>());
            stack.Push(array);
            _keptBytes += array.Length;
            if (_keptBytes > _limit)
                LeaveToCollector();
        }
    }

    private static void LeaveToCollector()
    {
        LeftToCollector.RemoveAll(static reference => !reference.TryGetTarget(out _));
        LeftToCollector.AddRange(Kept.Values.SelectMany(static arrays => arrays).Select(static array => new WeakReference<byte[]>(array)));
        Kept.Clear();
        _keptBytes = 0;
    }

    /// <summary>Rounds up to one of four sizes per power of two: at most a quarter of the memory is wasted, and sizes repeat.</summary>
    private static int SizeFor(int length)
    {
        length -= Slack;
        var step = 1 << (29 - int.LeadingZeroCount(length - 1));
        return (int)Math.Min((((long)length + step - 1) / step * step) + Slack, Array.MaxLength);
    }
}
