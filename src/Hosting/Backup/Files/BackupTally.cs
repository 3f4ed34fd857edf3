using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Backup;

/// <summary>Counts the records of a backup while it is written or read.</summary>
internal sealed class BackupTally
{
    private readonly Dictionary<uint, Partition> _partitions = [];
    private readonly OrderedDictionary<string, Totals> _tenants = [];

    /// <summary>True if a counted key refers to elements.</summary>
    public bool HasLargeCollections { get; private set; }

    /// <summary>Adds a tenant. Returns false if an earlier tenant has its name or one of its partitions.</summary>
    public bool TryAdd(BackupTenant tenant)
    {
        foreach (var partition in tenant.Partitions)
        {
            if (!_partitions.TryAdd(partition.Number, new(_tenants.Count, partition)))
                return false;
        }

        return _tenants.TryAdd(tenant.Name, default);
    }

    /// <summary>
    /// Counts records of a partition. Returns false if they are malformed, a key follows an element, or the partition belongs to no tenant.
    /// </summary>
    public bool TryCount(uint partition, ReadOnlySpan<byte> records)
    {
        if (!_partitions.TryGetValue(partition, out var place))
            return false;
        var totals = _tenants.GetAt(place.Tenant).Value;
        var record = new TransferredRecords(records);
        while (record.MoveNext())
        {
            if (place.IsAtElements && !record.IsElement)
                return false;
            place.IsAtElements = record.IsElement;
            HasLargeCollections |= CollectionHead.TryRead(record.Header.Kind, record.Value, out _);
            totals.Records++;
            totals.Elements += record.IsElement ? 1 : 0;
            totals.Bytes += record.Key.Length + record.Value.Length;
            totals.Digest.Add(record, place.Described.LogTime);
            if (record.Exists)
                place.Found += KeysDigest.Of(record.Key, record.Header, record.Value.Length, place.Described.LogTime, record.IsElement);
        }

        _tenants.SetAt(place.Tenant, totals);
        return record.AtEnd;
    }

    /// <summary>
    /// Compares a backup that has all records with the keys that the cluster had. Returns the first difference in words; null if there is none.
    /// </summary>
    /// <param name="tenants">The tenants that were counted; null for all.</param>
    public string? FindDifference(IReadOnlySet<string>? tenants = null)
    {
        var (_, wrong) = _partitions.FirstOrDefault(p => p.Value.Described.KeysDigest is { } expected && expected != p.Value.Found
            && tenants?.Contains(FindTenant(p.Key)!) != false);
        return wrong is null ? null : Describe(_tenants.GetAt(wrong.Tenant).Key, wrong.Found, wrong.Described.KeysDigest!.Value);
    }

    /// <summary>Describes a tenant whose keys differ from those of the cluster.</summary>
    public static string Describe(string tenant, KeysDigest found, KeysDigest expected) =>
        found.Keys != expected.Keys ? $"has {found.Keys} keys of tenant {tenant} where the cluster had {expected.Keys}"
        : found.Elements != expected.Elements
            ? $"has {found.Elements} elements of collections of tenant {tenant} where the cluster had {expected.Elements}"
        : $"has other keys of tenant {tenant} than the cluster had";

    /// <summary>
    /// Describes an increment with the changes of a partition whose earlier records no backup has. Earlier programs wrote those after a division or a
    /// restore.
    /// </summary>
    public static string DescribeLack(string tenant) => $"lacks the earlier keys of tenant {tenant}, which was being divided or restored";

    /// <summary>Returns the tenant of a partition; null if it has none.</summary>
    public string? FindTenant(uint partition) => _partitions.TryGetValue(partition, out var place) ? _tenants.GetAt(place.Tenant).Key : null;

    public IReadOnlyList<TenantSummary> Summarize() =>
    [
        .. _tenants.Select(t => new TenantSummary
        {
            Name = t.Key, Records = t.Value.Records, Elements = t.Value.Elements, Bytes = t.Value.Bytes, Digest = t.Value.Digest.ToString(),
        }),
    ];

    private sealed class Partition(int tenant, BackupPartition described)
    {
        /// <summary>Position of the tenant.</summary>
        public int Tenant => tenant;

        public BackupPartition Described => described;

        public KeysDigest Found { get; set; }

        public bool IsAtElements { get; set; }
    }

    private struct Totals
    {
        public long Records;
        public long Elements;
        public long Bytes;
        public ContentDigest Digest;
    }
}
