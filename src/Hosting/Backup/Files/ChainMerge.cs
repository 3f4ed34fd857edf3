using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Finds the records of a chain's last moment. It sorts the newest change of each key in the increments, and merges these changes with the full
/// backup. Not thread-safe.
/// </summary>
/// <param name="tenants">The wanted tenants, as the last file describes them.</param>
/// <param name="isPartial">True to skip the other tenants.</param>
/// <param name="space">Takes the changes.</param>
internal sealed class ChainMerge(IReadOnlyList<BackupTenant> tenants, bool isPartial, SortSpace space) : IDisposable
{
    // The wanted partitions of which no file so far had all records.
    private readonly Dictionary<uint, BackupPartition> _open = tenants.SelectMany(t => t.Partitions).ToDictionary(p => p.Number);

    // Each value is the part of a record behind its key, or empty if the key is gone.
    private readonly RecordSorter _changes = new(space, keepsAllVersions: false);
    private readonly ChainKey _key = new();
    private readonly PooledBuffer _piece = new();
    private uint _partition;
    private string _laterFile = "";

    /// <summary>Reads an increment. The newest one comes first.</summary>
    public async Task AddAsync(BackupReader increment, int moment, CancellationToken cancellationToken)
    {
        await BeginFileAsync(increment, cancellationToken).ConfigureAwait(false);
        var replaced = new List<uint>();
        while (await increment.ReadAsync(cancellationToken).ConfigureAwait(false))
        {
            if (!_open.TryGetValue(increment.Partition, out var partition))
                continue;
            if (increment.Replaces)
                replaced.Add(partition.Number);
            for (var record = new TransferredRecords(increment.Records.Span); record.MoveNext();)
            {
                var reader = new ByteReader(record.Encoded);
                _changes.Add(_key.Set(partition.Number, record), moment, IsAlive(record, partition) && reader.TryReadBytes(out _) ? reader.Rest : []);
            }
        }

        replaced.ForEach(number => _open.Remove(number));
    }

    /// <summary>Reads the full backup, and writes the result.</summary>
    public async Task WriteAsync(BackupReader full, KeepAliveWriter writer, CancellationToken cancellationToken)
    {
        await BeginFileAsync(full, cancellationToken).ConfigureAwait(false);
        using var old = new RecordCursor(full);
        var (hasChange, hasOld) = (_changes.MoveNext(cancellationToken), await old.MoveNextAsync(cancellationToken).ConfigureAwait(false));
        while (hasChange || hasOld)
        {
            var order = !hasChange ? -1 : !hasOld ? 1 : old.Key.SequenceCompareTo(_changes.Key);
            if (order >= 0 && _changes.ValueLength > 0)
            {
                await MakeRoomAsync(ChainKey.PartitionOf(_changes.Key), _changes.Key.Length + _changes.ValueLength).ConfigureAwait(false);
                _piece.WriteBytes(ChainKey.RecordKeyOf(_changes.Key));
                _changes.CopyValueTo(_piece);
            }
            else if (order < 0 && _open.TryGetValue(full.Partition, out var partition) && IsAlive(old.Record, partition))
            {
                await MakeRoomAsync(full.Partition, old.Encoded.Length).ConfigureAwait(false);
                if (old.Encoded.Length > BackupFormat.PieceBytes)
                    await writer.WriteAsync(_partition, old.Encoded).ConfigureAwait(false);
                else
                    _piece.Write(old.Encoded.Span);
            }

            if (order >= 0)
                hasChange = _changes.MoveNext(cancellationToken);
            if (order <= 0)
                hasOld = await old.MoveNextAsync(cancellationToken).ConfigureAwait(false);
        }

        await MakeRoomAsync(_partition, BackupFormat.PieceBytes).ConfigureAwait(false);

        async ValueTask MakeRoomAsync(uint partition, int bytes)
        {
            if (_piece.Length > 0 && (partition != _partition || _piece.Length + bytes > BackupFormat.PieceBytes))
            {
                await writer.WriteAsync(_partition, _piece.Memory).ConfigureAwait(false);
                _piece.ClearAndTrim();
            }

            _partition = partition;
        }
    }

    public void Dispose()
    {
        _changes.Dispose();
        _key.Dispose();
        _piece.Dispose();
    }

    /// <summary>True if a record was not removed, and has not expired since its backup.</summary>
    private static bool IsAlive(in TransferredRecords record, BackupPartition partition) =>
        record.Exists && (record.Header.ExpireAt == 0 || record.Header.ExpireAt >= partition.LogTime);

    private Task BeginFileAsync(BackupReader file, CancellationToken cancellationToken)
    {
        // Without a digest, nothing else shows that the earlier records of a partition are missing.
        var known = file.Tenants.SelectMany(t => t.Partitions).Where(p => p.Revision > 0).Select(p => p.Number).ToHashSet();
        if (_open.Values.FirstOrDefault(p => p is { Digest: null, Revision: > 0 } && !known.Contains(p.Number)) is { } lacking)
            throw new InvalidDataException($"{_laterFile} {BackupTally.DescribeLack(tenants.First(t => t.Partitions.Contains(lacking)).Name)}");
        _laterFile = file.Name;
        return isPartial ? file.SelectAsync(t => t.Partitions.Any(p => _open.ContainsKey(p.Number)), cancellationToken) : Task.CompletedTask;
    }
}
