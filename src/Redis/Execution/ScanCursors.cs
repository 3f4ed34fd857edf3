using RaftKv.Engine.Buffers;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Positions of SCANs. A cursor is a number; this table has its partition and the last key of the page. A full table
/// drops a cursor of the tenant that has the most: one that all scans have passed, else the oldest. A number that no node knows (dropped,
/// invalid, or from before a restart) is refused, so a scan never skips keys silently. <see cref="CursorExchange"/> copies positions between
/// nodes. Thread-safe.
/// Invariant: a cursor always stands for the same key (ScanCursorTests).
/// Invariant: equal positions share a cursor, and a cursor stays until the table needs its room (ScanCursorTests).
/// Invariant: a scan has passed a cursor only when it uses the next one, so a page whose reply was lost can be requested again (ScanCursorTests).
/// Invariant: a cursor is valid only in its tenant and database. Numbers can be guessed, and a position reveals a key
/// (ScanCursorTests).
/// </summary>
/// <param name="first">The first cursor, see <see cref="CreateFirst"/>.</param>
internal sealed class ScanCursors(ulong first, int maxCursors = 4096, long maxBytes = 4 << 20)
{
    /// <summary>Cost of a cursor beside its key, bytes.</summary>
    private const int Cost = 1 << 10;

    private readonly Lock _lock = new();
    private readonly Dictionary<ulong, Entry> _places = [];
    private readonly Dictionary<ScanPlace, Entry> _entriesByPlace = [];
    private readonly Dictionary<(string Tenant, bool IsReader), Owner> _owners = [];
    private long _bytes;
    private long _added;
    private ulong _next = first;

    /// <summary>
    /// Draws a random first cursor, so that numbers of other nodes and earlier runs are not taken for valid ones. All
    /// cursors are below 10^14: some clients parse them as signed 64-bit integers or as floating-point numbers with 14
    /// digits.
    /// </summary>
    public static ulong CreateFirst() => (ulong)Random.Shared.NextInt64(1, 1L << 46);

    /// <summary>Returns the cursor of a position, never 0.</summary>
    /// <param name="previous">Cursor of the page that has led here; 0 for the first page.</param>
    /// <param name="isReader">True for a client with a read-only token.</param>
    public ulong Add(ScanPlace place, ulong previous = 0, bool isReader = false)
    {
        lock (_lock)
        {
            if (_places.TryGetValue(previous, out var left))
                left.Leave();
            var entry = _entriesByPlace.GetValueOrDefault(place) ?? Insert(_next++, place, isReader);
            if (entry.Previous != previous)
                MarkPassed(entry.Previous);
            entry.Previous = previous;
            Enter(entry, isReader);
            return entry.Cursor;
        }
    }

    /// <summary>Adds a position whose cursor another node has given out.</summary>
    public void Put(ulong cursor, ScanPlace place, bool isReader = false)
    {
        lock (_lock)
            Enter(_places.GetValueOrDefault(cursor) ?? Insert(cursor, place, isReader), isReader);
    }

    /// <summary>Records that a scan has ended with the page of a cursor, or continues at another node.</summary>
    public void MarkFinished(ulong cursor)
    {
        lock (_lock)
        {
            _places.GetValueOrDefault(cursor)?.Leave();
            MarkPassed(cursor);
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
            if (!_places.TryGetValue(cursor, out var entry) || entry.Place.Tenant != tenant || entry.Place.Database != database)
                return null;
            MarkPassed(entry.Previous);
            return entry.Place;
        }
    }

    private Entry Insert(ulong cursor, ScanPlace place, bool isReader) => Insert(new Entry(cursor, place) { IsOfReaders = isReader });

    private Entry Insert(Entry entry)
    {
        var place = entry.Place;
        _places.Add(entry.Cursor, entry);
        // Another node can have given the position a second cursor.
        _entriesByPlace.TryAdd(place, entry);
        if (!_owners.TryGetValue(entry.OwnerKey, out var owner))
            _owners.Add(entry.OwnerKey, owner = new Owner());
        owner.Cost += Cost + place.Key.Length;
        _bytes += place.Key.Length;
        return entry;
    }

    /// <summary>Counts a scan that has reached a position, and drops cursors beyond the limits.</summary>
    private void Enter(Entry entry, bool isReader)
    {
        if (entry.IsOfReaders && !isReader)
        {
            Remove(entry);
            entry.IsOfReaders = false;
            Insert(entry);
        }

        entry.Scans++;
        SetOrder(entry, ++_added);
        while (_places.Count > maxCursors || (_bytes > maxBytes && _places.Count > 1))
            Remove(_places[_owners.Values.MaxBy(o => o.Cost)!.Cursors.Min.Cursor]);
    }

    /// <summary>Makes a cursor one of the first to be dropped, unless another scan is still at its position.</summary>
    private void MarkPassed(ulong cursor)
    {
        if (_places.GetValueOrDefault(cursor) is { Scans: 0, Order: > 0 } entry)
            SetOrder(entry, long.MinValue + entry.Order);
    }

    private void SetOrder(Entry entry, long order)
    {
        var cursors = _owners[entry.OwnerKey].Cursors;
        cursors.Remove((entry.Order, entry.Cursor));
        cursors.Add((order, entry.Cursor));
        entry.Order = order;
    }

    private void Remove(Entry entry)
    {
        var place = entry.Place;
        _places.Remove(entry.Cursor);
        if (_entriesByPlace.GetValueOrDefault(place) == entry)
            _entriesByPlace.Remove(place);
        var owner = _owners[entry.OwnerKey];
        owner.Cursors.Remove((entry.Order, entry.Cursor));
        owner.Cost -= Cost + place.Key.Length;
        _bytes -= place.Key.Length;
        if (owner.Cursors.Count == 0)
            _owners.Remove(entry.OwnerKey);
    }

    private sealed class Entry(ulong cursor, ScanPlace place)
    {
        public ulong Cursor => cursor;

        public ScanPlace Place => place;

        /// <summary>True while only clients with a read-only token have reached the position.</summary>
        public bool IsOfReaders { get; set; }

        public (string Tenant, bool IsReader) OwnerKey => (place.Tenant, IsOfReaders);

        public long Order { get; set; }

        /// <summary>Cursor of the page that has led here last; 0 if there is none.</summary>
        public ulong Previous { get; set; }

        /// <summary>Number of scans that got this cursor and have not read its page.</summary>
        public long Scans { get; set; }

        /// <summary>Counts a read of the page. A client can read it more than once.</summary>
        public void Leave() => Scans = Math.Max(0, Scans - 1);
    }

    /// <summary>
    /// Cursors of one tenant's writers, or of its readers. The owner with the most loses its oldest cursor, so it cannot end the scans of others.
    /// </summary>
    private sealed class Owner
    {
        /// <summary>The cursors in the order in which they are dropped. Those that all scans have passed have a negative order.</summary>
        public SortedSet<(long Order, ulong Cursor)> Cursors { get; } = [];

        public long Cost { get; set; }
    }
}

/// <summary>Position at which a SCAN or an HSCAN continues.</summary>
/// <param name="Tenant">The tenant, as in <see cref="RespSession.ChannelScope"/>.</param>
/// <param name="Index">Where the partition lies among the tenant's keys. SCAN defines the format.</param>
/// <param name="Key">Last key of the previous page; empty for the beginning of the partition.</param>
internal sealed record ScanPlace(string Tenant, int Database, uint Partition, int Index, byte[] Key)
{
    /// <summary>
    /// True for a position in a collection. <see cref="Key"/> is then its key followed by the last name of the previous page, and
    /// <see cref="Index"/> is the complement of the key's length.
    /// </summary>
    public bool IsOfElement => Index < 0;

    public static ScanPlace OfElement(string tenant, int database, ReadOnlySpan<byte> key, ReadOnlySpan<byte> name) =>
        new(tenant, database, 0, ~key.Length, [.. key, .. name]);

    /// <summary>Returns the last name of the previous page; null if this is no position in the collection of the key.</summary>
    public byte[]? FindElement(ReadOnlySpan<byte> key) => Index == ~key.Length && Key.AsSpan().StartsWith(key) ? Key[key.Length..] : null;

    public bool Equals(ScanPlace? other) => other is not null && Key.AsSpan().SequenceEqual(other.Key)
        && (Tenant, Database, Partition, Index) == (other.Tenant, other.Database, other.Partition, other.Index);

    public override int GetHashCode() => HashCode.Combine(Tenant, Database, Partition, Index, BytesComparer.Instance.GetHashCode(Key));
}
