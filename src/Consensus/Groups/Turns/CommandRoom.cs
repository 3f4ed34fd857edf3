namespace RaftKv.Consensus.Groups.Turns;

/// <summary>
/// Limits the threads and the memory of a shard's long commands. A command's memory shows only while it runs, so it pauses when the memory of
/// all has reached its threshold. One such command at a time runs to its end outside the limit. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// The thresholds are quarters of the limit. A tenant's first command has four while it is small, and then three. Its further ones have two,
/// and then one. Entries and queries count apart, because an entry may wait for the disk.
/// Invariant: the commands hold at most the limit, one slice and one whole command (LongCommandTests).
/// Invariant: one tenant leaves threads and memory to the others (LongCommandTests).
/// </remarks>
internal sealed class CommandRoom(NodeConfiguration configuration)
{
    /// <summary>Number of running commands at most. Half of them are reserved for the first commands of tenants.</summary>
    public const int MaxThreads = 64;

    // In the order in which the commands began.
    private readonly List<Place> _places = [];

    // The command that runs outside the limit.
    private Place? _exempt;

    /// <summary>Estimated memory of all running commands.</summary>
    public long Bytes { get; private set; }

    public bool HasThread(uint tenant, bool isEntry) =>
        _places.Count < MaxThreads / 2 || (_places.Count < MaxThreads && FindFirst(tenant, isEntry) is null);

    /// <summary>True if an entry counts among the long ones. Shorter ones fit into half of the limit, even with one on each thread.</summary>
    public bool IsLong(int length) => length > configuration.MaxLongCommandBytes / 2 / MaxThreads;

    /// <summary>
    /// True if a long entry may begin beside others of this many bytes. It holds a copy of itself, and collects about as many bytes again before
    /// it writes any. A pause would free neither.
    /// </summary>
    public bool HasRoomForLongEntry(long others) => others <= configuration.MaxLongCommandBytes / 4;

    public bool HasEntryOf(uint tenant) => FindFirst(tenant, isEntry: true) is not null;

    public Place Add(uint tenant, bool isEntry)
    {
        var place = new Place(tenant, isEntry) { IsFirst = FindFirst(tenant, isEntry) is null };
        _places.Add(place);
        return place;
    }

    /// <summary>True if a command may have a slice without an exemption, or has one already.</summary>
    public bool HasMemory(Place place)
    {
        var quarter = configuration.MaxLongCommandBytes / 4;
        var isLarge = place.Bytes > quarter / 8;
        var quarters = (place.IsFirst ? 4 : 2) - (isLarge ? 1 : 0);
        return place == _exempt || Bytes - (_exempt?.Bytes ?? 0) <= quarters * quarter;
    }

    public bool CanAdvance(Place place) => (place.IsFirst && _exempt is null) || HasMemory(place);

    /// <summary>Notes the memory of a command after a slice.</summary>
    public void OnAdvanced(Place place, long bytes)
    {
        if (!HasMemory(place))
            _exempt ??= place;
        Bytes += bytes - place.Bytes;
        place.Bytes = bytes;
    }

    public void Remove(Place place)
    {
        _places.Remove(place);
        Bytes -= place.Bytes;
        if (place == _exempt)
            _exempt = null;
        FindFirst(place.Tenant, place.IsEntry)?.IsFirst = true;
    }

    private Place? FindFirst(uint tenant, bool isEntry)
    {
        foreach (var place in _places)
        {
            if (place.Tenant == tenant && place.IsEntry == isEntry)
                return place;
        }

        return null;
    }

    /// <summary>The part of one running command.</summary>
    internal sealed class Place(uint tenant, bool isEntry)
    {
        public uint Tenant => tenant;

        public bool IsEntry => isEntry;

        /// <summary>True for the oldest running entry of a tenant, and for its oldest query.</summary>
        public bool IsFirst { get; set; }

        public long Bytes { get; set; }
    }
}
