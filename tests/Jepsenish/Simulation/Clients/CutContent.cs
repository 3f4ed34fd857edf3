using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Harness.State;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>All tenants at a cut, and the backup of the cut.</summary>
/// <param name="Tenants">The tenants and their databases, by <see cref="NameOf"/>.</param>
/// <param name="Backup">The bytes of the backup.</param>
/// <param name="Summary">Totals of the backup.</param>
internal sealed record CutContent(IReadOnlyDictionary<string, TenantContent> Tenants, byte[] Backup, BackupSummary Summary)
{
    /// <summary>Returns <c>TENANT:NUMBER</c> for the catalogue name of a database, which also has the tenant's id; else the name itself.</summary>
    public static string NameOf(string name) => name.Split(':') is [var tenant, _, var database] ? $"{tenant}:{database}" : name;

    /// <summary>Reads a cut, and writes its pages into a backup.</summary>
    public static async Task<CutContent> ReadAsync(IClusterCut cut)
    {
        using var stream = new MemoryStream();
        var header = new BackupHeader
        {
            Id = new Guid((int)cut.Id, 0, 0, new byte[8]), Cluster = "0", Time = cut.Time, Needs = BackupFormat.FirstLevel,
        };
        var tenants = cut.Tenants.ToDictionary(t => NameOf(t.Name), t => new TenantContent(t), StringComparer.Ordinal);
        if (tenants.Keys.FirstOrDefault(n => !tenants.ContainsKey(TenantDatabase.TenantOf(n))) is { } orphan)
            throw new SimulationViolationException($"cut {cut.Id} has database {orphan} of a dropped tenant");
        var described = await CutWriter.DescribeAsync(cut, cut.Tenants, CancellationToken.None);
        using var writer = await BackupWriter.BeginAsync(stream, header, described, null, CancellationToken.None);
        using var page = new PooledBuffer();
        foreach (var (partition, content) in tenants.Values.SelectMany(t => t.Tenant.Partitions.Select(p => (p, t))).OrderBy(p => p.p.Number))
        {
            var cursor = new CutCursor();
            for (var state = CutPage.More; state == CutPage.More;)
            {
                page.Clear();
                state = await cut.ReadAsync(partition.Number, cursor, page, maxBytes: 2_000, CancellationToken.None);
                content.Add(page.Span, partition);
                if (page.Length > 0)
                    await writer.WriteAsync(partition.Number, page.Memory, replaces: false, CancellationToken.None);
            }
        }

        foreach (var (name, content) in tenants)
            CutCollections.Check($"tenant {name} at cut {cut.Id}", content);
        if (writer.FindDifference() is { } difference)
            throw new SimulationViolationException($"the backup of cut {cut.Id} {difference}");
        var summary = await writer.CompleteAsync(CancellationToken.None);
        return new CutContent(tenants, stream.ToArray(), summary);
    }
}

/// <summary>The records of a tenant at a cut.</summary>
internal sealed class TenantContent(CutTenant tenant)
{
    private readonly Dictionary<string, Record> _records = new(StringComparer.Ordinal);

    // The lists of Collections that large collections have.
    private readonly Dictionary<(uint Partition, ulong Id), List<(string Name, string Value)>> _large = [];

    public CutTenant Tenant => tenant;

    /// <summary>The elements of all collections by key, with one character for each byte. Elements without a key are left out.</summary>
    public Dictionary<string, List<(string Name, string Value)>> Collections { get; } = new(StringComparer.Ordinal);

    /// <summary>Highest revision and fencing token that the tenant has given.</summary>
    public ulong Revision => tenant.Partitions.Max(p => p.Revision);

    public IReadOnlyDictionary<string, Record> Records => _records;

    /// <summary>True if the tenant has keys that do not begin with a prefix.</summary>
    public bool HasKeysWithout(string prefix) => _records.Keys.Any(k => !k.StartsWith(prefix, StringComparison.Ordinal));

    /// <summary>Adds records of a partition.</summary>
    public void Add(ReadOnlySpan<byte> page, CutPartition partition)
    {
        for (var records = new TransferredRecords(page); records.MoveNext();)
        {
            var header = records.Header;
            if (records.IsElement)
            {
                _large.GetValueOrDefault((partition.Number, CollectionHead.IdOf(records.Key)))
                    ?.AddRange(CollectionCheck.ElementsOf(records.Key, header, records.Value));
                continue;
            }

            if (header.Kind.HasElements())
                AddCollection(partition.Number, header.Kind, Encoding.UTF8.GetString(records.Key), records.Value);
            _records.Add(Encoding.UTF8.GetString(records.Key), new Record(
                Convert.ToBase64String(records.Value), header.Kind, header.Revision,
                header.IsExpiring ? header.ExpireAt - partition.LogTime : null, partition.Number));
        }
    }

    private void AddCollection(uint partition, ValueKind kind, string key, ReadOnlySpan<byte> value)
    {
        var elements = Collections[key] = [];
        if (CollectionHead.TryRead(kind, value, out var head))
        {
            _large.Add((partition, head.Id), elements);
            return;
        }

        for (var small = new ElementList(value[1..]); small.MoveNext();)
            elements.Add((Encoding.Latin1.GetString(small.Name), Encoding.Latin1.GetString(small.Value)));
    }

    /// <summary>A record.</summary>
    /// <param name="Value">The value in Base64.</param>
    /// <param name="Kind">Kind of the value.</param>
    /// <param name="Revision">Revision of the record.</param>
    /// <param name="Life">Remaining milliseconds of its time to live; null if it does not expire.</param>
    /// <param name="Partition">Number of its partition.</param>
    internal sealed record Record(string Value, ValueKind Kind, ulong Revision, long? Life, uint Partition);
}
