using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Compares all moments of a chain with the keys that the cluster had, and large collections with their elements. Each record counts from the
/// moment of its file to the next record of the key, the next file that replaces all records, or its expiry. So one pass over the sorted records
/// finds the changes of a partition's digest from moment to moment. Not thread-safe.
/// </summary>
/// <param name="files">Names of the files, beginning with the full backup.</param>
/// <param name="space">Takes the keys of the increments.</param>
internal sealed class ChainComparison(IReadOnlyList<string> files, SortSpace space) : IDisposable
{
    private readonly RecordSorter _sorted = new(space, keepsAllVersions: true);
    private readonly ChainKey _key = new();
    private readonly PooledBuffer _value = new();
    private readonly string?[] _differences = new string?[files.Count];

    // The moments of the partition that is being compared, and one behind them.
    private readonly Moment[] _moments = new Moment[files.Count + 1];
    private bool _hasSorted;
    private bool _hasOld;

    /// <summary>Reads an increment.</summary>
    public async Task AddAsync(BackupReader increment, int moment, CancellationToken cancellationToken)
    {
        AddDescriptions(increment, moment);
        var times = increment.Tenants.SelectMany(t => t.Partitions).ToDictionary(p => p.Number, p => p.LogTime);
        while (await increment.ReadAsync(cancellationToken).ConfigureAwait(false))
        {
            var number = increment.Partition;
            if (increment.Replaces)
                _sorted.Add(_key.Set(number, ChainSection.Replacements), moment, []);
            for (var record = new TransferredRecords(increment.Records.Span); record.MoveNext();)
                _sorted.Add(_key.Set(number, record), moment, MemoryMarshal.AsBytes<Effect>([Effect.Of(record, times[number])]));
        }
    }

    /// <summary>Reads the full backup. Returns the difference of each moment in one sentence; null if none is known.</summary>
    public async Task<IReadOnlyList<string?>> CompleteAsync(BackupReader full, CancellationToken cancellationToken)
    {
        AddDescriptions(full, 0);
        using var old = new RecordCursor(full);
        (_hasSorted, _hasOld) = (_sorted.MoveNext(cancellationToken), await old.MoveNextAsync(cancellationToken).ConfigureAwait(false));
        while (_hasSorted)
        {
            var partition = ChainKey.PartitionOf(_sorted.Key);
            using var collections = new CollectionLedger(space);
            ReadMoments(partition, cancellationToken);
            await CountRecordsAsync(partition, old, collections, cancellationToken).ConfigureAwait(false);
            FindDifferences(collections.FindBrokenMoments(cancellationToken));
        }

        return _differences;
    }

    public void Dispose()
    {
        _sorted.Dispose();
        _key.Dispose();
        _value.Dispose();
    }

    private void AddDescriptions(BackupReader file, int moment)
    {
        foreach (var tenant in file.Tenants)
        {
            foreach (var partition in tenant.Partitions)
            {
                var digest = partition.KeysDigest;
                var described = new Description(partition.LogTime, digest ?? default, digest.HasValue, partition.Revision > 0);
                _value.Clear();
                _value.Write(MemoryMarshal.AsBytes<Description>([described]));
                Encoding.UTF8.GetBytes(tenant.Name, _value);
                _sorted.Add(_key.Set(partition.Number, ChainSection.Descriptions), moment, _value.Span);
            }
        }
    }

    private bool HasSorted(uint partition) => _hasSorted && ChainKey.PartitionOf(_sorted.Key) == partition;

    private T ReadValue<T>()
        where T : struct
    {
        _value.Clear();
        _sorted.CopyValueTo(_value);
        return MemoryMarshal.Read<T>(_value.Span);
    }

    private void ReadMoments(uint partition, CancellationToken cancellationToken)
    {
        Array.Clear(_moments);
        _moments[0].Replaces = true;
        for (; HasSorted(partition) && ChainKey.SectionOf(_sorted.Key) < ChainSection.Keys; _hasSorted = _sorted.MoveNext(cancellationToken))
        {
            ref var moment = ref _moments[_sorted.Version];
            if (ChainKey.SectionOf(_sorted.Key) == ChainSection.Replacements)
                moment.Replaces = true;
            else
                (moment.Described, moment.Tenant) = (ReadValue<Description>(), Encoding.UTF8.GetString(_value.Span[Unsafe.SizeOf<Description>()..]));
        }

        for (var i = 1; i < files.Count; i++)
        {
            if (_moments[i].Tenant is null)
                _moments[i].Described.LogTime = _moments[i - 1].Described.LogTime;
        }

        for (var (i, end) = (files.Count - 1, files.Count); i >= 0; i--)
            (_moments[i].NextReplacement, end) = (end, _moments[i].Replaces ? i : end);
    }

    private async Task CountRecordsAsync(uint partition, RecordCursor old, CollectionLedger collections, CancellationToken cancellationToken)
    {
        using var lastKey = new PooledBuffer();
        var lastMoment = 0;
        while (true)
        {
            if (_hasOld && ChainKey.PartitionOf(old.Key) == partition && (!_hasSorted || old.Key.SequenceCompareTo(_sorted.Key) < 0))
            {
                Count(old.Key, 0, Effect.Of(old.Record, _moments[0].Described.LogTime));
                _hasOld = await old.MoveNextAsync(cancellationToken).ConfigureAwait(false);
                continue;
            }

            if (!HasSorted(partition))
                return;
            Count(_sorted.Key, _sorted.Version, ReadValue<Effect>());
            _hasSorted = _sorted.MoveNext(cancellationToken);
        }

        void Count(ReadOnlySpan<byte> key, int from, Effect effect)
        {
            var end = Math.Min(key.SequenceEqual(lastKey.Span) ? lastMoment : files.Count, _moments[from].NextReplacement);
            if (effect.ExpireAt != 0)
                end = FindExpiry(from, end, effect.ExpireAt);
            _moments[from].Change += effect.Digest;
            _moments[end].Change -= effect.Digest;
            collections.Add(effect.Share, from, end);
            lastMoment = from;
            lastKey.Clear();
            lastKey.Write(key);
        }
    }

    /// <summary>Returns the first moment at which a record has expired. Between two replacements, the times are those of one group.</summary>
    private int FindExpiry(int from, int end, long expireAt)
    {
        while (from < end)
        {
            var middle = (from + end) / 2;
            if (_moments[middle].Described.LogTime <= expireAt)
                from = middle + 1;
            else
                end = middle;
        }

        return end;
    }

    private void FindDifferences(HashSet<int> broken)
    {
        var (found, lack) = (default(KeysDigest), default(string));
        for (var i = 0; i < files.Count; i++)
        {
            found += _moments[i].Change;
            if (_moments[i] is not { Tenant: { } tenant, Described: var described })
                continue;
            // Later increments lack the earlier keys as well, until one has all records.
            if (_moments[i].Replaces || !described.HasRevision)
                lack = null;
            else if (!_moments[i - 1].Described.HasRevision)
                lack = $"{files[i]} {BackupTally.DescribeLack(tenant)}";
            _differences[i] ??= !described.HasDigest ? lack
                : described.Digest == found ? null : $"{files[i]} {BackupTally.Describe(tenant, found, described.Digest)}";
            if (broken.Contains(i))
                _differences[i] ??= $"{files[i]} has a collection of tenant {tenant} whose elements differ from what its key says";
        }
    }

    /// <summary>The part of a <see cref="BackupPartition"/> that is compared.</summary>
    private record struct Description(long LogTime, KeysDigest Digest, bool HasDigest, bool HasRevision);

    /// <summary>The amounts that a record adds while it exists. A removal adds nothing.</summary>
    private readonly record struct Effect(KeysDigest Digest, long ExpireAt, CollectionShare Share)
    {
        public static Effect Of(in TransferredRecords record, long logTime) => !record.Exists ? default : new(
            KeysDigest.Of(record.Key, record.Header, record.Value.Length, logTime, record.IsElement), record.Header.ExpireAt,
            CollectionShare.Of(record));
    }

    private struct Moment
    {
        // Null if the file does not know the partition.
        public string? Tenant;
        public Description Described;
        public bool Replaces;
        public int NextReplacement;

        // Difference from the digest of the moment before.
        public KeysDigest Change;
    }
}
