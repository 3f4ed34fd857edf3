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
    private readonly SortedDictionary<uint, SortedDictionary<string, (string Value, RecordHeader Header)>> _records = [];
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
    public void Put(BackupTenant tenant, string key, string value, long timeToLive = 0, ulong revision = 1, ValueKind kind = default)
    {
        var index = tenant.ReadRecord() is { } record ? new TenantMap(record).IndexOf(KeyPartitioner.HashOf(Encoding.UTF8.GetBytes(key))) : 0;
        var partition = tenant.Partitions[index];
        if (!_records.TryGetValue(partition.Number, out var records))
            _records[partition.Number] = records = new(StringComparer.Ordinal);
        records[key] = (value, new RecordHeader(revision, timeToLive == 0 ? 0 : partition.LogTime + timeToLive, kind));
    }

    /// <summary>Returns the backup's bytes.</summary>
    /// <param name="pageRecords">Number of records in a piece.</param>
    public async Task<byte[]> WriteAsync(int pageRecords = 3)
    {
        using var stream = new MemoryStream();
        var header = new BackupHeader { Id = new Guid(7, 0, 0, new byte[8]), Cluster = "0", Time = Time, Needs = 2 };
        using var writer = await BackupWriter.BeginAsync(stream, header, _tenants, null, CancellationToken.None);
        foreach (var (partition, records) in _records)
        {
            foreach (var page in records.Chunk(pageRecords))
                await writer.WriteAsync(partition, Encode(page), replaces: false, CancellationToken.None);
        }

        await writer.CompleteAsync(CancellationToken.None);
        return stream.ToArray();
    }

    private static byte[] Encode(IEnumerable<KeyValuePair<string, (string Value, RecordHeader Header)>> records)
    {
        using var into = new PooledBuffer();
        foreach (var (key, (value, header)) in records)
        {
            into.WriteBytes(Encoding.UTF8.GetBytes(key));
            into.WriteByte(1);
            header.Write(into.GetSpan(RecordHeader.Size));
            into.Advance(RecordHeader.Size);
            into.WriteBytes(Encoding.UTF8.GetBytes(value));
        }

        return into.Span.ToArray();
    }
}
