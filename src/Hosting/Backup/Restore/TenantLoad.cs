using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Distributes the records of a tenant in a backup to its new partitions, of which there can be another number. Not thread-safe.</summary>
internal sealed class TenantLoad : IDisposable
{
    private readonly TenantMap _map;
    private readonly ElementRoutes _elements;
    private readonly int _partBytes;
    private readonly bool _addsMargins;

    // Digest of the backup minus that of the imports.
    private ContentDigest _dropped;

    public TenantLoad(BackupTenant source, RestoredTenant target, int level, ImportBuffers buffers, Func<PartitionRoute, PartitionImport> import)
    {
        (Source, Target, _map) = (source, target, new TenantMap(target.Record));
        _elements = new ElementRoutes(source.Name);
        Guards = RestorePlan.GuardsOf(source, _map);
        Imports = [.. target.Record.Partitions.Select(p => import(p.Route))];
        _partBytes = buffers.PartBytesOf(Imports.Count);
        // At a lower feature level, a later split would give no index entry a margin.
        _addsMargins = Imports.Count > 1 || level < EntryMargin.Level;
    }

    public BackupTenant Source { get; }

    public RestoredTenant Target { get; }

    /// <summary>The new partitions, in the order of the tenant's record.</summary>
    public IReadOnlyList<PartitionImport> Imports { get; }

    /// <summary>Guards of each new partition.</summary>
    public IReadOnlyList<PartitionGuards> Guards { get; }

    public long Keys => Imports.Sum(i => i.Keys);

    public long Bytes => Imports.Sum(i => i.Bytes);

    /// <summary>Digest of the tenant's records in the backup, with those that were dropped, such as elements to which no key refers.</summary>
    public ContentDigest Digest
    {
        get
        {
            var sum = _dropped;
            foreach (var import in Imports)
                sum.Add(import.Digest);
            return sum;
        }
    }

    public PartitionQuota QuotaOf(int partition) => Target.Record.QuotaOf(Target.Record.Partitions[partition]);

    /// <summary>
    /// Adds records of a partition in the backup, in the format of <see cref="TransferredRecords"/>. A partition with enough for an entry sends them.
    /// </summary>
    /// <returns>The size of the records, including those that are not restored.</returns>
    public async Task<RestoreSize> AddAsync(ReadOnlyMemory<byte> records, BackupPartition source, CancellationToken cancellationToken)
    {
        using var extended = new PooledBuffer();
        if (_addsMargins && EntryMargin.TryAdd(records.Span, source.LogTime, extended))
        {
            _dropped.Add(new ContentDigest(unchecked(DigestOf(records.Span, source) - DigestOf(extended.Span, source))));
            records = extended.Memory;
        }

        var size = default(RestoreSize);
        while (AddUntilFull(ref records, ref size, source) is { } full)
            await full.SendAsync(cancellationToken).ConfigureAwait(false);
        return size;
    }

    /// <inheritdoc cref="ElementRoutes.EndPartition"/>
    public void EndPartition() => _elements.EndPartition();

    /// <summary>Sends the remaining records of all partitions.</summary>
    public async Task SendAsync(CancellationToken cancellationToken)
    {
        foreach (var import in Imports)
            await import.SendAsync(cancellationToken).ConfigureAwait(false);
    }

    public void Dispose()
    {
        foreach (var import in Imports)
            import.Dispose();
    }

    private static UInt128 DigestOf(ReadOnlySpan<byte> records, BackupPartition source)
    {
        var digest = default(ContentDigest);
        for (var read = new TransferredRecords(records); read.MoveNext();)
            digest.Add(read, source.LogTime);
        return digest.Value;
    }

    /// <summary>Takes records until a partition has enough for an entry, and returns that partition; null when no record is left.</summary>
    private PartitionImport? AddUntilFull(ref ReadOnlyMemory<byte> records, ref RestoreSize size, BackupPartition source)
    {
        for (var read = new TransferredRecords(records.Span); read.MoveNext();)
        {
            records = records[read.Encoded.Length..];
            size = new(size.Records + 1, size.Bytes + read.Key.Length + read.Value.Length);
            if (Route(read) is not { } import)
            {
                _dropped.Add(read, source.LogTime);
                continue;
            }

            import.Add(read, source.LogTime, source.WallLead);
            if (import.WaitingBytes >= _partBytes || import.WaitingKeys == ImportCommand.PartKeys)
                return import;
        }

        return null;
    }

    /// <summary>Returns the new partition of a record; null if it is not restored.</summary>
    private PartitionImport? Route(in TransferredRecords record)
    {
        if (record.IsElement)
            return _elements.Route(record);
        // Other tenants get new revisions, and may have no room to store such a key again.
        if (Target.IsDefault && record.Header.Kind == ValueKind.Bytes && !LibraryKeys.RuleOf(record.Key, record.Value).IsRestored)
            return null;
        var import = Imports[Imports.Count == 1 ? 0 : _map.IndexOf(KeyPartitioner.HashOf(record.Key))];
        _elements.AddKey(record, import);
        return import;
    }
}
