namespace RaftKv.Redis.Execution;

/// <summary>
/// Positions of SCANs. A cursor is a number; this table has its partition and the last key of the page. A full table
/// drops a cursor of the tenant that has the most: one of a finished scan, else the oldest. A number that no node knows (dropped, invalid,
/// or from before a restart) is refused, so a scan never skips keys silently. <see cref="CursorExchange"/> moves positions between nodes.
/// Thread-safe.
/// Invariant: a cursor always stands for the same key (ScanCursorTests).
/// Invariant: a cursor is dropped when its successor is used. So a page whose reply was lost can be requested again,
/// and a scan has at most two cursors (ScanCursorTests).
/// Invariant: a cursor is valid only in its tenant and database. Numbers can be guessed, and a position reveals a key
/// (ScanCursorTests).
/// </summary>
/// <param name="first">The first cursor, see <see cref="CreateFirst"/>.</param>
internal sealed class ScanCursors(ulong first, int maxCursors = 4096, long maxBytes = 4 << 20)
{
    /// <summary>Cost of a cursor beside its key, bytes.</summary>
    private const int Cost = 1 << 10;

    private readonly Lock _lock = new();
    private readonly Dictionary<ulong, (ScanPlace Place, long Order)> _places = [];

    private readonly Dictionary<string, Owner> _owners = [];
    private long _bytes;
    private long _added;
    private ulong _next = first;

    /// <summary>
    /// Draws a random first cursor, so that numbers of other nodes and earlier runs are not taken for valid ones. All
    /// cursors are below 10^14: some clients parse them as signed 64-bit integers or as floating-point numbers with 14
    /// digits.
    /// </summary>
    public static ulong CreateFirst() => (ulong)Random.Shared.NextInt64(1, 1L << 46);

    /// <summary>Adds a position. Returns its cursor, never 0.</summary>
    public ulong Add(ScanPlace place)
    {
        lock (_lock)
        {
            var cursor = _next++;
            Put(cursor, place);
            return cursor;
        }
    }

    /// <summary>Adds a position whose cursor is given.</summary>
    public void Put(ulong cursor, ScanPlace place)
    {
        lock (_lock)
        {
            Remove(cursor);
            _places.Add(cursor, (place, ++_added));
            if (!_owners.TryGetValue(place.Tenant, out var owner))
                _owners.Add(place.Tenant, owner = new Owner());
            owner.Cursors.Add((_added, cursor));
            owner.Cost += Cost + place.Key.Length;
            _bytes += place.Key.Length;
            while (_places.Count > maxCursors || (_bytes > maxBytes && _places.Count > 1))
                Remove(_owners.Values.MaxBy(o => o.Cost)!.Cursors.Min.Cursor);
        }
    }

    /// <summary>Records that the page of a cursor was the last. The page can be requested again until the table needs the room.</summary>
    public void MarkFinished(ulong cursor)
    {
        lock (_lock)
        {
            if (!_places.TryGetValue(cursor, out var entry) || entry.Order < 0)
                return;
            var (cursors, order) = (_owners[entry.Place.Tenant].Cursors, long.MinValue + entry.Order);
            cursors.Remove((entry.Order, cursor));
            cursors.Add((order, cursor));
            _places[cursor] = (entry.Place, order);
        }
    }

    /// <summary>True if this node has the cursor, for any tenant.</summary>
    public bool Contains(ulong cursor)
    {
        lock (_lock)
            return _places.ContainsKey(cursor);
    }

    /// <summary>Returns the position of a cursor; null if it is unknown in the database.</summary>
    public ScanPlace? FindPlace(string tenant, int database, ulong cursor)
    {
        lock (_lock)
        {
            if (_places.GetValueOrDefault(cursor).Place is not { } place || place.Tenant != tenant || place.Database != database)
                return null;
            Remove(place.Previous);
            return place;
        }
    }

    /// <summary>Like <see cref="FindPlace"/>, and removes the cursor.</summary>
    public ScanPlace? TakePlace(string tenant, int database, ulong cursor)
    {
        lock (_lock)
        {
            var place = FindPlace(tenant, database, cursor);
            if (place is not null)
                Remove(cursor);
            return place;
        }
    }

    private void Remove(ulong cursor)
    {
        if (!_places.Remove(cursor, out var removed))
            return;
        var place = removed.Place;
        var owner = _owners[place.Tenant];
        owner.Cursors.Remove((removed.Order, cursor));
        owner.Cost -= Cost + place.Key.Length;
        _bytes -= place.Key.Length;
        if (owner.Cursors.Count == 0)
            _owners.Remove(place.Tenant);
    }

    /// <summary>
    /// Cursors of one tenant. The tenant with the most loses its oldest cursor, so it cannot end the scans of other
    /// tenants.
    /// </summary>
    private sealed class Owner
    {
        /// <summary>The cursors in the order in which they are dropped. Those of finished scans have a negative order.</summary>
        public SortedSet<(long Order, ulong Cursor)> Cursors { get; } = [];

        public long Cost { get; set; }
    }
}

/// <summary>Position at which a SCAN or an HSCAN continues.</summary>
/// <param name="Tenant">The tenant, as in <see cref="RespSession.ChannelScope"/>.</param>
/// <param name="Index">Where the partition lies among the tenant's keys. SCAN defines the format.</param>
/// <param name="Key">Last key of the previous page; empty for the beginning of the partition.</param>
/// <param name="Previous">Cursor of the previous page; 0 for the first page, and for a position from another node.</param>
internal sealed record ScanPlace(string Tenant, int Database, uint Partition, int Index, byte[] Key, ulong Previous)
{
    /// <summary>
    /// True for a position in a collection. <see cref="Key"/> is then its key followed by the last name of the previous page, and
    /// <see cref="Index"/> is the complement of the key's length.
    /// </summary>
    public bool IsOfElement => Index < 0;

    public static ScanPlace OfElement(string tenant, int database, ReadOnlySpan<byte> key, ReadOnlySpan<byte> name, ulong previous) =>
        new(tenant, database, 0, ~key.Length, [.. key, .. name], previous);

    /// <summary>Returns the last name of the previous page; null if this is no position in the collection of the key.</summary>
    public byte[]? FindElement(ReadOnlySpan<byte> key) => Index == ~key.Length && Key.AsSpan().StartsWith(key) ? Key[key.Length..] : null;
}
