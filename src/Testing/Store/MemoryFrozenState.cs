using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Testing.Store;

/// <summary>A copy of a group's records in order. Compares records by reference to find changes.</summary>
internal sealed class MemoryFrozenState<T>(
    AppliedPosition position, Dictionary<Space, KeyValuePair<byte[], T>[]> records, Func<T, (RecordHeader Header, byte[] Value)> read)
    : IFrozenState, IFrozenKeys
    where T : class
{
    private static readonly Comparer<byte[]> ByteOrder = Comparer<byte[]>.Create(static (a, b) => a.AsSpan().SequenceCompareTo(b));

    private volatile bool _isDisposed;

    public AppliedPosition Position => position;

    public IReadOnlyList<FrozenSpace> Spaces { get; } =
        [.. records.OrderBy(s => (s.Key.Partition, s.Key.Keyspace))
            .Select(s => new FrozenSpace(s.Key, s.Value.Length, s.Value.Sum(r => (long)r.Key.Length + read(r.Value).Value.Length)))];

    public IFrozenKeys Keys => this;

    /// <summary>Returns the memory of the copy, which has two references for each record.</summary>
    public long MeasureUnsharedBytes() => records.Values.Sum(space => 2L * IntPtr.Size * space.Length);

    public bool Contains(Space space, ReadOnlySpan<byte> key)
    {
        var wanted = key.ToArray();
        return RecordsOf(space).Any(r => r.Key.AsSpan().SequenceEqual(wanted));
    }

    public KeysDigest? Summarize(Space space, IEnumerable<byte[]> except)
    {
        var left = except.ToHashSet(BytesComparer.Instance);
        var digest = default(KeysDigest);
        foreach (var (key, record) in RecordsOf(space))
        {
            if (!left.Contains(key))
                digest += KeysDigest.Of(key, read(record).Header, read(record).Value.Length, position.Time);
        }

        return _isDisposed ? null : digest;
    }

    public IFrozenRecords? Read(Space space, byte[]? behind, IFrozenKeys? since)
    {
        if (_isDisposed)
            return null;
        var found = RecordsOf(space).Select(r => (r.Key, Record: (T?)r.Value));
        if (since is MemoryFrozenState<T> earlier)
        {
            var before = earlier.RecordsOf(space).ToDictionary(r => r.Key, r => r.Value, BytesComparer.Instance);
            found = found.Where(r => !before.Remove(r.Key, out var old) || !ReferenceEquals(old, r.Record)).ToList();
            found = found.Concat(before.Select(r => (r.Key, Record: (T?)null))).OrderBy(r => r.Key, ByteOrder);
        }

        return new Records(found.Where(r => behind is null || r.Key.AsSpan().SequenceCompareTo(behind) > 0).GetEnumerator(), read);
    }

    public void Dispose() => _isDisposed = true;

    private KeyValuePair<byte[], T>[] RecordsOf(Space space) => records.GetValueOrDefault(space) ?? [];

    private sealed class Records(IEnumerator<(byte[] Key, T? Record)> found, Func<T, (RecordHeader Header, byte[] Value)> read) : IFrozenRecords
    {
        public ReadOnlySpan<byte> Key => found.Current.Key;

        public bool Exists => found.Current.Record is not null;

        public bool MoveNext() => found.MoveNext();

        public RecordHeader Read(PooledBuffer value)
        {
            var (header, bytes) = read(found.Current.Record!);
            value.Write(bytes);
            return header;
        }

        public void Dispose() => found.Dispose();
    }
}
