namespace RaftKv.Engine.Budgets;

/// <summary>
/// The sum of a node's memory. Data and work have priority, and the caches get the rest. When the data nearly fills its room, the
/// budget names the tenants that may add no more. See docs/inside/memory.md. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: only data causes a shortage. Caches and work cannot, so traffic alone never stops writes (MemoryBudgetTests).
/// Invariant: a tenant is refused only if all larger tenants are (MemoryBudgetTests).
/// </remarks>
/// <param name="limit">Returns the bytes of the budget. They change when other nodes of the process start and stop.</param>
/// <param name="shards">Number of the node's shards.</param>
public sealed class MemoryBudget(Func<long> limit, int shards)
{
    private readonly Lock _gate = new();
    private readonly long[] _added = new long[Parts.Count];
    private readonly IReadOnlyDictionary<uint, long>?[] _tenantSizes = new IReadOnlyDictionary<uint, long>?[shards];
    private volatile (string Name, MemoryPart Part, Func<long> Read)[] _tracked = [];
    private volatile MemoryShortage? _shortage;

    public static IReadOnlyList<MemoryPart> Parts { get; } = Enum.GetValues<MemoryPart>();

    public long Limit => limit();

    /// <summary>Bytes of data above which the process is likely to end. Snapshots and long commands may exceed the budget up to here.</summary>
    public long Ceiling { get => Math.Max(field, Limit); init; }

    /// <summary>Bytes for the data and the work of one entry. An entry cannot yield to an application, so it leaves half of the heap.</summary>
    public long EntryCeiling => Heap is null ? Ceiling : Math.Max(Limit, Ceiling / 3 * 2);

    /// <summary>Bytes of data and waiting commands that an otherwise empty process can hold for the time of a burst.</summary>
    public long BurstCeiling { get => Math.Max(field, Ceiling); init; }

    /// <summary>Bytes that the heap of the process can take.</summary>
    public long HeapLimit { get => Math.Max(field, Ceiling); init; }

    /// <summary>Bytes by which the heap is smaller than the one from which <see cref="Ceiling"/> follows.</summary>
    public long HeapCut { get; init; }

    /// <summary>Bytes that the data may take together with a second copy of its indexes, for a limited time.</summary>
    public long CopyCeiling => Math.Max(Ceiling, HeapLimit - Math.Max(48 << 20, HeapLimit / 8));

    /// <summary>The heap that the application and other nodes leave for a burst; null for a server whose heap has no <see cref="HeapCut"/>.</summary>
    public FreeHeap? Heap { get; init; }

    /// <summary>Returns the bytes that the container has left for the pages of all stores, beside the heap with its garbage.</summary>
    public Func<long> RoomForPages { get; init; } = static () => long.MaxValue;

    /// <summary>
    /// Returns the bytes that the machine can spare for further pages; negative if other programs need some back. Null if the pages never grow
    /// beyond their configured size.
    /// </summary>
    public Func<long>? SpareOnMachine { get; init; }

    /// <summary>The memory of the node's requests.</summary>
    public RequestMemory Requests { get => field ?? Interlocked.CompareExchange(ref field, new(this), null) ?? field; internal set; }

    /// <summary>Bytes that only the removal of data frees.</summary>
    public long DataBytes => BytesOf(MemoryPart.Indexes) + BytesOf(MemoryPart.Sessions);

    /// <summary>Bytes of data at which all tenants are refused. An eighth of the budget remains for work, beside the smallest caches.</summary>
    public long FullAt => Math.Max(Limit / 2, (Limit / 8 * 7) - (shards * (long)CacheSizes.Smallest.Total));

    /// <summary>Bytes of data at which a leader also refuses the writes that were accepted before the shortage.</summary>
    public long OverfullAt => FullAt + (Limit / 16);

    /// <summary>Bytes of data at which the largest tenant is refused.</summary>
    public long ShortAt => FullAt / 5 * 4;

    /// <summary>Bytes of data from which on a shortage may begin soon.</summary>
    public long TightAt => ShortAt / 4 * 3;

    /// <summary>True if a shortage exists or may begin soon. The shards then report the sizes of their tenants.</summary>
    public bool IsTight => DataBytes >= TightAt;

    /// <summary>Bytes for the caches of each shard. A sixteenth of the budget stays free for work that begins before they shrink.</summary>
    public long CacheBytesOfShard =>
        ((Limit / 16 * 15) - DataBytes - BytesOf(MemoryPart.Log) - BytesOf(MemoryPart.Requests) - BytesOf(MemoryPart.Backups)) / shards;

    /// <summary>The tenants that may add no data; null if all may. The object is replaced only if its content changes.</summary>
    public MemoryShortage? Shortage => _shortage;

    /// <summary>Bytes of the commands that the node holds for its callers at most. A burst may exceed the budget while it waits.</summary>
    public long RequestLimit => Math.Max(BurstCeiling - DataBytes, Limit / 8);

    /// <summary>Returns the bytes up to which the pages of each shard may grow in a budget.</summary>
    public static long MaxPageBytes(long budget, int shardCount) => budget / 2 / shardCount;

    public long BytesOf(MemoryPart part)
    {
        var bytes = Volatile.Read(ref _added[(int)part]);
        foreach (var tracked in _tracked)
            bytes += tracked.Part == part ? tracked.Read() : 0;
        return bytes;
    }

    /// <summary>Returns the sizes of a shard's caches. If all fit, the pages may grow into memory that the budget and the machine leave.</summary>
    /// <param name="full">The configured sizes.</param>
    /// <param name="pageBytes">Memory that the shard's pages take now.</param>
    public CacheSizes FitCaches(CacheSizes full, long pageBytes)
    {
        var bytes = CacheBytesOfShard;
        if (SpareOnMachine is null || full.Total >= bytes || pageBytes < full.Pages / 2)
            return full.FitInto(bytes);
        var inBudget = Math.Min(MaxPageBytes(Limit, shards), full.Pages + (long)(bytes - full.Total));
        return full with { Pages = Math.Max(full.Pages, Math.Min(inBudget, pageBytes + (SpareOnMachine() / shards))) };
    }

    /// <summary>Counts memory that was taken. Negative bytes were given back.</summary>
    public void Add(MemoryPart part, long bytes) => Interlocked.Add(ref _added[(int)part], bytes);

    /// <summary>Counts the result of a function from now on, in place of an earlier function of that name. Any thread may call it.</summary>
    public void Track(string name, MemoryPart part, Func<long> read)
    {
        lock (_gate)
            _tracked = [.. _tracked.Where(tracked => tracked.Name != name), (name, part, read)];
    }

    /// <summary>Updates <see cref="Shortage"/> after a shard has measured its memory.</summary>
    /// <param name="shard">Number of the shard.</param>
    /// <param name="tenantSizes">Memory of each tenant on that shard; null unless <see cref="IsTight"/>. Must not change afterwards.</param>
    public void Update(int shard, IReadOnlyDictionary<uint, long>? tenantSizes)
    {
        lock (_gate)
        {
            _tenantSizes[shard] = tenantSizes;
            var shortage = FindShortage();
            if (shortage?.IsSameAs(_shortage) is not true)
                _shortage = shortage;
        }
    }

    private MemoryShortage? FindShortage()
    {
        var data = DataBytes;
        var fullAt = FullAt;
        var shortAt = ShortAt;
        // A state ends a little below its beginning. Otherwise each removal would end it, and the next write begin it.
        var margin = fullAt / 64;
        if (data >= fullAt - (_shortage is { IsFull: true } ? margin : 0))
            return MemoryShortage.Full;
        if (data < shortAt - (_shortage is null ? 0 : margin))
            return null;
        var sizes = new Dictionary<uint, long>();
        foreach (var ofShard in _tenantSizes)
        {
            // The largest tenant may be on the shard that has not reported yet.
            if (ofShard is null)
                return _shortage;
            foreach (var (tenant, size) in ofShard)
                sizes[tenant] = sizes.GetValueOrDefault(tenant) + size;
        }

        return MemoryShortage.OfLargest(sizes, Math.Min(1, (double)(fullAt - data) / (fullAt - shortAt)));
    }
}
