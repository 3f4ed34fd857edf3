using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Cuts;

/// <summary>Writes records of a cut in the format of <see cref="TransferredRecords"/>.</summary>
/// <remarks>An expired key is not listed as a change: its earlier record has the expiry time.</remarks>
/// <param name="time">Log time of the cut.</param>
/// <param name="keyspace">Keyspace of the records. Of user keys, locks, keys of leases and expired keys are left out.</param>
internal sealed class CutPageWriter(long time, Keyspace keyspace, uint maxBytes) : IDisposable
{
    /// <summary>Maximum number of keys that are read for one page.</summary>
    private const int MaxKeys = 100_000;

    private readonly PooledBuffer _records = new();
    private readonly PooledBuffer _value = new();
    private readonly PooledBuffer _lastKey = new();
    private readonly bool _areElements = keyspace == Keyspace.Elements;
    private int _keys;

    /// <summary>True if the page ended before the last record.</summary>
    public bool IsFull => (_records.Length > 0 && _records.Length >= maxBytes) || _keys >= MaxKeys;

    public ReadOnlySpan<byte> Records => _records.Span;

    /// <summary>The last key that was read, whether or not it is in the page.</summary>
    public ReadOnlySpan<byte> LastKey => _lastKey.Span;

    /// <summary>Writes all records until the page is full.</summary>
    public void Write(IFrozenRecords records)
    {
        while (!IsFull && records.MoveNext())
        {
            BeginKey(records.Key);
            if (TryReadValue(records, out var header))
                TransferredRecords.Write(_records, records.Key, header, _value.Span, _areElements);
        }
    }

    /// <summary>
    /// Writes the records that have changed since an earlier cut. Compaction and snapshots move records, so a record in another place is
    /// written only if its revision is later or its key is new. Transactions that were under way at the earlier cut are the exception: their
    /// records have the revision of the vote. All of their keys that have changed or do not exist are written.
    /// </summary>
    public void WriteChanges(OpenCut cut, IFrozenRecords changes, KeptCut since, Space space, byte[]? behind)
    {
        var revision = since.RevisionOf(space.Partition);
        using var prepared = since.PreparedKeys(space)
            .Where(k => behind is null || k.AsSpan().SequenceCompareTo(behind) > 0).GetEnumerator();
        var key = Next();
        while (!IsFull && changes.MoveNext())
        {
            for (; key is not null && !IsFull && key.AsSpan().SequenceCompareTo(changes.Key) < 0; key = Next())
                AddIfRemoved(key);
            if (IsFull)
                return;
            BeginKey(changes.Key);
            var wasPrepared = key.AsSpan().SequenceEqual(changes.Key) && key is not null;
            if (wasPrepared)
                key = Next();
            if (!changes.Exists || !TryReadValue(changes, out var header))
                TransferredRecords.WriteRemoved(_records, changes.Key, _areElements);
            else if (wasPrepared || header.Revision > revision || !since.Keys.Contains(space, changes.Key))
                TransferredRecords.Write(_records, changes.Key, header, _value.Span, _areElements);
        }

        for (; key is not null && !IsFull; key = Next())
            AddIfRemoved(key);

        byte[]? Next() => prepared.MoveNext() ? prepared.Current : null;

        void AddIfRemoved(byte[] key)
        {
            BeginKey(key);
            if (!cut.State.Keys.Contains(space, key))
                TransferredRecords.WriteRemoved(_records, key, _areElements);
        }
    }

    public void Dispose()
    {
        _records.Dispose();
        _value.Dispose();
        _lastKey.Dispose();
    }

    private void BeginKey(ReadOnlySpan<byte> key)
    {
        _keys++;
        _lastKey.Clear();
        _lastKey.Write(key);
    }

    /// <summary>Reads the current record. Returns false if cuts do not contain it.</summary>
    private bool TryReadValue(IFrozenRecords records, out RecordHeader header)
    {
        _value.Clear();
        header = records.Read(_value);
        return keyspace != Keyspace.User || header.IsBackedUp(time);
    }
}
