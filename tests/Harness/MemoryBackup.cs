using System.Text;
using System.Text.Json;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Backup;

namespace RaftKv.Tests.Harness;

/// <summary>A backup with the records that a test adds.</summary>
internal sealed class MemoryBackup
{
    private readonly SortedDictionary<uint, SortedDictionary<string, (byte[] Value, RecordHeader Header)>> _records = [];
    private readonly Dictionary<(uint Partition, ulong Id, string Name), string> _elements = [];
    private readonly List<BackupTenant> _tenants = [];

    public DateTimeOffset Time { get; init; } = DateTimeOffset.FromUnixTimeMilliseconds(1_700_000_000_000);

    /// <summary>Adds a tenant with its partitions. Their clocks differ by a second each.</summary>
    public BackupTenant Add(string name, TenantRecord? record, ulong revision = 100, PartitionGuards? guards = null)
    {
        using var guarded = new PooledBuffer();
        (guards ?? PartitionGuards.None).Write(guarded);
        var tenant = new BackupTenant
        {
            Name = name,
            Record = record is null ? null : JsonSerializer.Deserialize<JsonElement>(record.Write()),
            Partitions =
            [
                .. (record?.Partitions ?? [new TenantPartition(0, 1)]).Select((p, i) => new BackupPartition
                {
                    Number = p.Number, Revision = revision, LogTime = Time.ToUnixTimeMilliseconds() + (1_000 * i), Guards = guarded.Span.ToArray(),
                }),
            ],
        };
        _tenants.Add(tenant);
        return tenant;
    }

    /// <summary>Adds a key to the partition where the tenant has it.</summary>
    /// <param name="timeToLive">Milliseconds that the key has left; 0 if it does not expire.</param>
    public void Put(BackupTenant tenant, string key, string value, long timeToLive = 0, ulong revision = 1, ValueKind kind = default) =>
        Put(tenant, key, Encoding.UTF8.GetBytes(value), timeToLive, revision, kind);

    /// <summary>Adds a large hash with fields in the form "name=value". Returns the number of its partition.</summary>
    public uint PutLargeHash(BackupTenant tenant, string key, ulong id, IReadOnlyList<string> fields, long timeToLive = 0)
    {
        var head = new byte[CollectionHead.Size];
        new CollectionHead(id, fields.Count, fields.Sum(f => f.Length - 1L)).Write(head);
        var partition = Put(tenant, key, head, timeToLive, 1, ValueKind.Hash);
        PutElements(partition, id, fields);
        return partition;
    }

    /// <summary>Adds elements in the form "name=value", whether or not a key refers to them. A name alone removes its element.</summary>
    public void PutElements(uint partition, ulong id, params IEnumerable<string> fields)
    {
        _records.TryAdd(partition, new(StringComparer.Ordinal));
        foreach (var field in fields.Select(f => f.Split('=')))
        {
            if (field is [var name, var value])
                _elements[(partition, id, name)] = value;
            else
                _elements.Remove((partition, id, field[0]));
        }
    }

    /// <summary>Returns the backup's bytes.</summary>
    /// <param name="pageRecords">Number of records in a piece.</param>
    public async Task<byte[]> WriteAsync(int pageRecords = 3)
    {
        using var stream = new MemoryStream();
        var header = new BackupHeader { Id = new Guid(7, 0, 0, new byte[8]), Cluster = "0", Time = Time, Needs = 2 };
        var tenants = _tenants.ConvertAll(t => t with
        {
            Partitions = [.. t.Partitions.Select(p => p with { Elements = _elements.Keys.Count(e => e.Partition == p.Number) })],
        });
        using var writer = await BackupWriter.BeginAsync(stream, header, tenants, null, CancellationToken.None);
        foreach (var partition in _records.Keys)
        {
            foreach (var page in RecordsOf(partition).Chunk(pageRecords))
            {
                using var records = new PooledBuffer();
                foreach (var record in page)
                    TransferredRecords.Write(records, record.Key, record.Header, record.Value, record.IsElement);
                await writer.WriteAsync(partition, records.Memory, replaces: false, CancellationToken.None);
            }
        }

        await writer.CompleteAsync(CancellationToken.None);
        return stream.ToArray();
    }

    private uint Put(BackupTenant tenant, string key, byte[] value, long timeToLive, ulong revision, ValueKind kind)
    {
        var index = tenant.ReadRecord() is { } record ? new TenantMap(record).IndexOf(KeyPartitioner.HashOf(Encoding.UTF8.GetBytes(key))) : 0;
        var partition = tenant.Partitions[index];
        if (!_records.TryGetValue(partition.Number, out var records))
            _records[partition.Number] = records = new(StringComparer.Ordinal);
        records[key] = (value, new RecordHeader(revision, timeToLive == 0 ? 0 : partition.LogTime + timeToLive, kind));
        return partition.Number;
    }

    private IEnumerable<(byte[] Key, RecordHeader Header, byte[] Value, bool IsElement)> RecordsOf(uint partition)
    {
        foreach (var (key, (value, header)) in _records[partition])
            yield return (Encoding.UTF8.GetBytes(key), header, value, false);
        using var element = new PooledBuffer();
        foreach (var ((_, id, name), value) in
            _elements.Where(e => e.Key.Partition == partition).OrderBy(e => e.Key.Id).ThenBy(e => e.Key.Name, StringComparer.Ordinal))
        {
            CollectionHead.WriteElementKey(element, id, Encoding.UTF8.GetBytes(name));
            yield return (element.Span.ToArray(), new RecordHeader(1, 0), Encoding.UTF8.GetBytes(value), true);
        }
    }
}
