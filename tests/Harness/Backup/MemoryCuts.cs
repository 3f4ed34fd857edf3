using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Backup;

namespace RaftKv.Tests.Harness.Backup;

/// <summary>Cuts of tenants in memory, for tests of backups without a cluster. Thread-safe.</summary>
internal sealed class MemoryCuts(TimeProvider clock) : IClusterCuts
{
    private readonly Lock _gate = new();
    private readonly SortedDictionary<string, List<uint>> _tenants = new(StringComparer.Ordinal) { ["default"] = [0] };
    private readonly Dictionary<uint, SortedDictionary<RecordName, MemoryRecord>> _partitions = new() { [0] = Empty() };
    private readonly Dictionary<ulong, Dictionary<uint, SortedDictionary<RecordName, MemoryRecord>>> _kept = [];
    private readonly DateTimeOffset _began = clock.GetUtcNow();
    private readonly long _beganAt = clock.GetTimestamp();
    private ulong _cuts;
    private ulong _revision;

    /// <summary>Called before each page is read, with its partition and the last key.</summary>
    public Action<uint, byte[]?>? BeforeRead { get; set; }

    /// <summary>False to describe no digests, as earlier programs.</summary>
    public bool HasDigests { get; init; } = true;

    /// <summary>The group with which empty partitions count as lost; 0 for none.</summary>
    public uint LostGroup { get; set; }

    /// <summary>Thrown instead of opening the next cuts.</summary>
    public Exception? Failure { get; set; }

    /// <summary>Cuts whose keys are kept.</summary>
    public int KeptCount
    {
        get
        {
            lock (_gate)
                return _kept.Count;
        }
    }

    public void AddTenant(string name, params IEnumerable<uint> partitions)
    {
        lock (_gate)
        {
            _tenants[name] = [.. partitions];
            foreach (var partition in _tenants[name])
                _partitions[partition] = Empty();
        }
    }

    public void DropTenant(string name)
    {
        lock (_gate)
        {
            _tenants.Remove(name, out var partitions);
            foreach (var partition in partitions!)
                _partitions.Remove(partition);
        }
    }

    /// <summary>Writes a record; null removes it.</summary>
    public void Put(uint partition, byte[] key, byte[]? value, long expireAt = 0) => Put(partition, new RecordName(key), value, expireAt);

    /// <summary>Writes a user key or an element; null removes it.</summary>
    public void Put(uint partition, RecordName name, byte[]? value, long expireAt = 0, ValueKind kind = default)
    {
        lock (_gate)
        {
            if (value is null)
                _partitions[partition].Remove(name);
            else
                _partitions[partition][name] = new(value, new(++_revision, expireAt, kind));
        }
    }

    /// <summary>Writes a large hash with up to ten fields, whose names are the bytes 0 to 9. Unchanged fields are not written again.</summary>
    public void PutLargeHash(uint partition, byte[] key, ulong id, IReadOnlyList<byte[]> values, long expireAt = 0)
    {
        var head = new byte[CollectionHead.Size];
        new CollectionHead(id, values.Count, values.Sum(v => 1L + v.Length)).Write(head);
        lock (_gate)
        {
            Put(partition, new RecordName(key), head, expireAt, ValueKind.Hash);
            for (byte field = 0; field < 10; field++)
            {
                var (name, value) = (ElementOf(id, field), values.ElementAtOrDefault(field));
                if (value is null || _partitions[partition].GetValueOrDefault(name)?.Value.SequenceEqual(value) != true)
                    Put(partition, name, value);
            }
        }
    }

    /// <summary>Returns the name of a field that <see cref="PutLargeHash"/> writes.</summary>
    public static RecordName ElementOf(ulong id, byte field)
    {
        using var key = new PooledBuffer();
        CollectionHead.WriteElementKey(key, id, [field]);
        return new RecordName(key.Span.ToArray(), IsElement: true);
    }

    /// <summary>Forgets the keys of earlier cuts, as a restarted node does.</summary>
    public void Forget(uint partition)
    {
        lock (_gate)
        {
            foreach (var cut in _kept.Values)
                cut.Remove(partition);
        }
    }

    public Task<IClusterCut> OpenAsync(CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        if (Failure is not null)
            throw Failure;
        lock (_gate)
        {
            var data = _partitions.ToDictionary(p => p.Key, p => new SortedDictionary<RecordName, MemoryRecord>(p.Value, KeyOrder.Instance));
            var time = clock.GetUtcNow();
            return Task.FromResult<IClusterCut>(new Cut(
                this, ++_cuts, time, _began + clock.GetElapsedTime(_beganAt),
                [.. _tenants.Select(t => Describe(t.Key, t.Value, data, time.ToUnixTimeMilliseconds()))], data));
        }
    }

    private CutTenant Describe(
        string name, List<uint> partitions, Dictionary<uint, SortedDictionary<RecordName, MemoryRecord>> data, long logTime) =>
        new(
            name,
            name == TenantRecord.Default ? null : new()
            {
                Id = partitions[0], InitialPartitionCount = partitions.Count, Partitions = [.. partitions.Select(p => new TenantPartition(p, 1))],
            },
            [.. partitions.Select(p => new CutPartition(
                p, _revision, logTime, data[p].Keys.Count(k => !k.IsElement), data[p].Sum(r => (long)r.Key.Key.Length + r.Value.Value.Length), [])
            { LostGroup = data[p].Count == 0 ? LostGroup : 0 })]);

    private static SortedDictionary<RecordName, MemoryRecord> Empty() => new(KeyOrder.Instance);

    private sealed record MemoryRecord(byte[] Value, RecordHeader Header);

    private sealed class KeyOrder : IComparer<RecordName>
    {
        public static readonly KeyOrder Instance = new();

        public int Compare(RecordName x, RecordName y) =>
            x.IsElement != y.IsElement ? x.IsElement.CompareTo(y.IsElement) : x.Key.AsSpan().SequenceCompareTo(y.Key);
    }

    private sealed class Cut(
        MemoryCuts cuts, ulong id, DateTimeOffset time, DateTimeOffset clusterTime, IReadOnlyList<CutTenant> tenants,
        Dictionary<uint, SortedDictionary<RecordName, MemoryRecord>> data) : IClusterCut
    {
        public ulong Id => id;

        public DateTimeOffset Time => time;

        public DateTimeOffset ClusterTime => clusterTime;

        public TimeSpan Pause => TimeSpan.FromMilliseconds(3);

        public int Level => cuts.HasDigests ? FeatureLevel.Current : BackupFormat.FirstLevel;

        public ulong HighestRevision => tenants.SelectMany(t => t.Partitions).Select(p => p.Revision).DefaultIfEmpty().Max();

        public IReadOnlyList<CutTenant> Tenants => tenants;

        public ValueTask<CutPage> ReadAsync(uint partition, CutCursor cursor, PooledBuffer into, int maxBytes, CancellationToken cancellationToken)
        {
            cancellationToken.ThrowIfCancellationRequested();
            cuts.BeforeRead?.Invoke(partition, cursor.Behind);
            var before = default(SortedDictionary<RecordName, MemoryRecord>);
            lock (cuts._gate)
            {
                if (cursor.Since is { } since && (!since.Partitions.ContainsKey(partition)
                    || !cuts._kept.TryGetValue(since.Id, out var kept) || !kept.TryGetValue(partition, out before)))
                    return new(CutPage.ChangesUnknown);
            }

            var logTime = time.ToUnixTimeMilliseconds();
            var start = into.Length;
            var records = data[partition];
            var earlier = before?.Keys.AsEnumerable() ?? [];
            foreach (var key in new SortedSet<RecordName>(records.Keys.Concat(earlier), KeyOrder.Instance))
            {
                if (cursor.Behind is { } behind && KeyOrder.Instance.Compare(key, new(behind, cursor.IsAtElements)) <= 0)
                    continue;
                if (into.Length - start >= maxBytes)
                    return new(CutPage.More);
                var record = records.GetValueOrDefault(key);
                if (before is not null && Equals(record, before.GetValueOrDefault(key)))
                    continue;
                if (record is { Header.ExpireAt: > 0 and var expireAt } && expireAt < logTime)
                    record = null;
                if (record is not null)
                    TransferredRecords.Write(into, key.Key, record.Header, record.Value, key.IsElement);
                else if (before is not null)
                    TransferredRecords.WriteRemoved(into, key.Key, key.IsElement);
                (cursor.Behind, cursor.IsAtElements) = (key.Key, key.IsElement);
            }

            return new(CutPage.Last);
        }

        public ValueTask<KeysDigest?> SummarizeAsync(uint partition, CancellationToken cancellationToken)
        {
            var digest = default(KeysDigest);
            foreach (var (key, record) in data[partition])
                digest += KeysDigest.Of(key.Key, record.Header, record.Value.Length, time.ToUnixTimeMilliseconds(), key.IsElement);
            return new(cuts.HasDigests ? digest : default(KeysDigest?));
        }

        public void ForgetKeys(ulong earlier)
        {
            lock (cuts._gate)
                cuts._kept.Remove(earlier);
        }

        public void KeepKeys(ulong instead)
        {
            lock (cuts._gate)
            {
                cuts._kept.Remove(instead);
                cuts._kept[id] = data;
            }
        }

        public ValueTask DisposeAsync() => default;
    }
}
