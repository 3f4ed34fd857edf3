using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Keys;
using RaftKv.Engine.Store.Snapshots;

namespace RaftKv.Testing.Store;

/// <summary>
/// A group's state in sorted collections: a simple, independent implementation that the FASTER store is compared
/// with. One lock makes reads thread-safe.
/// </summary>
internal sealed class MemoryGroupState(uint group) : IGroupState
{
    private readonly Lock _gate = new();
    private readonly SortedSet<Expiry> _expiries = [];
    private SortedDictionary<ulong, Records> _spaces = [];
    private AppliedPosition _applied;

    public uint Group => group;

    public AppliedPosition Applied
    {
        get
        {
            lock (_gate)
                return _applied;
        }
    }

    public long EarliestExpiry => _expiries.Count == 0 ? long.MaxValue : _expiries.Min.Time;

    public bool Read(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header)
    {
        lock (_gate)
        {
            var record = Find(space, key);
            header = record?.Header ?? default;
            if (record is not null)
                value.Write(record.Value);
            return record is not null;
        }
    }

    public bool TryGetHeader(Space space, ReadOnlySpan<byte> key, out RecordHeader header)
    {
        lock (_gate)
        {
            var record = Find(space, key);
            header = record?.Header ?? default;
            return record is not null;
        }
    }

    public int GetValueLength(Space space, ReadOnlySpan<byte> key) => Find(space, key)?.Value.Length ?? -1;

    public bool Write(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
    {
        lock (_gate)
        {
            var count = Count(space);
            Put(_spaces, _expiries, space, key, new Record(header, value.ToArray()));
            return Count(space) > count;
        }
    }

    public bool Remove(Space space, ReadOnlySpan<byte> key)
    {
        lock (_gate)
        {
            return Detach(space, key);
        }
    }

    public Action Clear(Space space)
    {
        lock (_gate)
        {
            if (!_spaces.Remove(space.Order, out var records))
                return static () => { };
            var expiries = _expiries.Where(expiry => expiry.Space == space).ToList();
            _expiries.ExceptWith(expiries);
            return () =>
            {
                lock (_gate)
                {
                    _spaces[space.Order] = records;
                    _expiries.UnionWith(expiries);
                }
            };
        }
    }

    public void CompleteEntry(AppliedPosition position)
    {
        lock (_gate)
        {
            Invariant.That(position.Index > _applied.Index, $"group {group}: entry {position.Index} completed after {_applied.Index}");
            _applied = position;
        }
    }

    public long Count(Space space) => RecordsOf(space).Sorted.Count;

    public long DataBytes(Space space) => RecordsOf(space).Bytes;

    public IReadOnlyList<uint> Partitions =>
        [.. _spaces.Values.Where(records => records.Sorted.Count > 0).Select(records => records.Space.Partition).Distinct()];

    public bool TryGetNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key)
    {
        key.Clear();
        var records = RecordsOf(space).Sorted;
        var position = LowerBound(records, from);
        if (exclusive && position < records.Count && from.SequenceEqual(records.GetKeyAtIndex(position)))
            position++;
        if (position == records.Count)
            return false;
        key.Write(records.GetKeyAtIndex(position));
        return true;
    }

    public bool TryGetKeyAt(Space space, long position, PooledBuffer key)
    {
        key.Clear();
        var records = RecordsOf(space).Sorted;
        if (position < 0 || position >= records.Count)
            return false;
        key.Write(records.GetKeyAtIndex((int)position));
        return true;
    }

    public long CountBelow(Space space, ReadOnlySpan<byte> key) => LowerBound(RecordsOf(space).Sorted, key);

    public long CountElements(Space space) => RecordsOf(space).Ranks?.Elements ?? Count(space);

    public long CountElementsBelow(Space space, ReadOnlySpan<byte> key) => RecordsOf(space).Ranks?.CountElementsBelow(key) ?? CountBelow(space, key);

    public bool TryGetElementAt(Space space, long position, PooledBuffer key, out ElementPlace place)
    {
        key.Clear();
        place = default;
        return RecordsOf(space).Ranks?.TryGetElementAt(position, key, out place) ?? TryGetKeyAt(space, position, key);
    }

    public bool TryMoveToNextExpiry(long time, ExpiryCursor cursor, bool inSpace = false)
    {
        var from = new Expiry(cursor.ExpireAt, cursor.Space, cursor.Key.Span.ToArray());
        if (_expiries.Count == 0 || _expiries.Max.CompareTo(from) < 0)
            return false;
        foreach (var found in _expiries.GetViewBetween(from, _expiries.Max))
        {
            if (found.Time > time)
                break;
            if (inSpace && found.Space != from.Space)
                continue;
            cursor.MoveTo(found.Time, found.Space, found.Key);
            return true;
        }

        return false;
    }

    public ulong ComputeHash()
    {
        var hash = new RecordsHash(_applied);
        foreach (var (space, sorted) in _spaces.Values)
        {
            foreach (var (key, record) in sorted)
                hash.Add(space, key, record.Header, record.Value);
        }
        return hash.Value;
    }

    public IFrozenState Freeze() =>
        new MemoryFrozenState<Record>(_applied, _spaces.Values.Where(s => s.Sorted.Count > 0).ToDictionary(s => s.Space, s => s.Sorted.ToArray()),
            static record => (record.Header, record.Value));

    public ISnapshotReader OpenSnapshot(int level = int.MaxValue)
    {
        var records = new List<(Space, byte[], Record)>();
        foreach (var (space, sorted) in _spaces.Values)
            records.AddRange(sorted.Select(record => (space, record.Key, record.Value)));
        return new Reader(records, _applied, level);
    }

    public ISnapshotWriter BeginInstall() => new Writer(this);

    private Records RecordsOf(Space space) => _spaces.GetValueOrDefault(space.Order) ?? new Records(space);

    private static void Put(SortedDictionary<ulong, Records> spaces, SortedSet<Expiry> expiries, Space space, ReadOnlySpan<byte> key, Record record)
    {
        if (!spaces.TryGetValue(space.Order, out var records))
            spaces.Add(space.Order, records = new Records(space));
        var owned = key.ToArray();
        if (records.Sorted.TryGetValue(owned, out var old))
            expiries.Remove(new Expiry(old.Header.ExpireAt, space, owned));
        records.Bytes += record.Value.Length + (old is null ? key.Length : -old.Value.Length);
        records.Sorted[owned] = record;
        if (record.Header.Kind == ValueKind.Run && records.Ranks is null)
        {
            records.Ranks = new KeyIndex();
            foreach (var other in records.Sorted.Keys)
                records.Ranks.Set(other, default, out _);
        }

        records.Ranks?.Set(key, IndexEntry.OfElements(RunHead.CountOf(record.Header.Kind, record.Value)), out _);
        if (record.Header.ExpireAt != 0)
            expiries.Add(new Expiry(record.Header.ExpireAt, space, owned));
    }

    private static int LowerBound(SortedList<byte[], Record> records, ReadOnlySpan<byte> key)
    {
        var (low, high) = (0, records.Count);
        while (low < high)
        {
            var middle = (low + high) >>> 1;
            if (records.GetKeyAtIndex(middle).AsSpan().SequenceCompareTo(key) < 0)
                low = middle + 1;
            else
                high = middle;
        }
        return low;
    }

    private Record? Find(Space space, ReadOnlySpan<byte> key)
    {
        var records = RecordsOf(space).Sorted;
        var position = LowerBound(records, key);
        return position < records.Count && key.SequenceEqual(records.GetKeyAtIndex(position)) ? records.GetValueAtIndex(position) : null;
    }

    private bool Detach(Space space, ReadOnlySpan<byte> key)
    {
        var record = Find(space, key);
        if (record is null)
            return false;
        var records = RecordsOf(space).Sorted;
        var position = LowerBound(records, key);
        if (record.Header.ExpireAt != 0)
            _expiries.Remove(new Expiry(record.Header.ExpireAt, space, records.GetKeyAtIndex(position)));
        records.RemoveAt(position);
        RecordsOf(space).Ranks?.Remove(key, out _);
        RecordsOf(space).Bytes -= key.Length + record.Value.Length;
        return true;
    }

    private sealed record Record(RecordHeader Header, byte[] Value);

    private sealed record Records(Space Space)
    {
        public SortedList<byte[], Record> Sorted { get; } = new(Comparer<byte[]>.Create(static (a, b) => a.AsSpan().SequenceCompareTo(b)));

        public long Bytes { get; set; }

        /// <summary>The number of elements in each record; null until the space gets a run.</summary>
        public KeyIndex? Ranks { get; set; }

        public void Deconstruct(out Space space, out SortedList<byte[], Record> sorted) => (space, sorted) = (Space, Sorted);
    }

    private readonly record struct Expiry(long Time, Space Space, byte[] Key) : IComparable<Expiry>
    {
        public int CompareTo(Expiry other)
        {
            var order = Time.CompareTo(other.Time);
            if (order == 0)
                order = Space.Order.CompareTo(other.Space.Order);
            return order != 0 ? order : Key.AsSpan().SequenceCompareTo(other.Key);
        }
    }

    private sealed class Reader(List<(Space Space, byte[] Key, Record Record)> records, AppliedPosition position, int level)
        : SnapshotEncoder(position, SnapshotVersions.Known.VersionAt(level))
    {
        private int _next;

        public override void Dispose() => records.Clear();

        protected override bool AppendNext(PooledBuffer into)
        {
            if (_next == records.Count)
                return false;
            var (space, key, record) = records[_next++];
            var start = BeginRecord(into, space);
            into.Write(key);
            into.Write(record.Value);
            CompleteRecord(into, start, key.Length, record.Header);
            return true;
        }
    }

    private sealed class Writer(MemoryGroupState target) : SnapshotDecoder(SnapshotVersions.Known)
    {
        private readonly SortedDictionary<ulong, Records> _received = [];
        private readonly SortedSet<Expiry> _expiries = [];

        public override void DropOldState()
        {
            using var empty = new Writer(target);
            empty.Install(default);
        }

        protected override void Add(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value)
        {
            Put(_received, _expiries, space, key, new Record(header, value.ToArray()));
        }

        protected override void Install(AppliedPosition position)
        {
            lock (target._gate)
            {
                target._spaces = _received;
                target._expiries.Clear();
                target._expiries.UnionWith(_expiries);
                target._applied = position;
            }
        }

        protected override void Abandon() => _received.Clear();
    }
}
