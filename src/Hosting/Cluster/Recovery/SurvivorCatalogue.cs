using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;

namespace RaftKv.Hosting.Cluster;

/// <summary>The records of a survivor's catalogue that name partitions. They can be older or newer than each data group.</summary>
internal sealed record SurvivorCatalogue(GroupMap Map)
{
    /// <summary>Tenants and databases by their names in the catalogue, without database 0 of the default tenant.</summary>
    public IReadOnlyList<(string Name, TenantRecord Record)> Tenants { get; init; } = [];

    public IReadOnlyList<PartitionMoveRecord> Moves { get; init; } = [];

    public IReadOnlyList<RestoreRecord> Restores { get; init; } = [];

    public IReadOnlyList<TenantChange> Changes { get; init; } = [];

    /// <summary>Highest number that the catalogue has given to a partition.</summary>
    public uint LastPartition { get; init; }

    /// <summary>See <see cref="CatalogueKeys.DefaultRestoreOf"/>; 0 for none.</summary>
    public ulong DefaultRestore { get; init; }

    public static async Task<SurvivorCatalogue> ReadAsync(Catalogue catalogue, GroupMap map, CancellationToken cancellationToken)
    {
        return new(map)
        {
            Tenants = await catalogue.ListTenantsAsync(cancellationToken).Select(e => (e.Name, e.Record)).ToListAsync(cancellationToken)
                .ConfigureAwait(false),
            Moves = await ListAsync(PartitionMoveRecord.Prefix, PartitionMoveRecord.Read).ConfigureAwait(false),
            Restores = await ListAsync(RestoreRecord.Prefix, RestoreRecord.Read).ConfigureAwait(false),
            Changes = await ListAsync(TenantChange.Prefix, TenantChange.Read).ConfigureAwait(false),
            DefaultRestore = (ulong)await catalogue.IncrementAsync(CatalogueKeys.DefaultRestoreOf(map.DefaultRoute.Group), 0, cancellationToken)
                .ConfigureAwait(false),
            LastPartition = (uint)await catalogue.IncrementAsync(CatalogueKeys.LastPartition, 0, cancellationToken).ConfigureAwait(false),
        };

        ValueTask<List<T>> ListAsync<T>(ReadOnlyMemory<byte> prefix, RecordReader<T> reader)
            where T : class => catalogue.ScanAsync(prefix, reader, cancellationToken).Select(e => e.Record).ToListAsync(cancellationToken);
    }
}
