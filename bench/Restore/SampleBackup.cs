using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Backup;

namespace RaftKv.Bench.Restore;

/// <summary>Makes a backup that all released versions can restore, without a cluster.</summary>
internal static class SampleBackup
{
    private const int Partitions = 4;

    /// <summary>Writes a backup of tenant orders with values of which half can be compressed. Returns the bytes of keys and values.</summary>
    public static async Task<long> WriteAsync(string file, long size, int valueBytes, CancellationToken cancellation)
    {
        var record = new TenantRecord
        {
            Id = 1, InitialPartitionCount = Partitions,
            Partitions = [.. Enumerable.Range(1, Partitions).Select(i => new TenantPartition((uint)i, 1))],
        };
        var time = DateTimeOffset.UtcNow;
        var tenant = new BackupTenant
        {
            Name = "orders",
            Record = JsonSerializer.Deserialize<JsonElement>(record.Write()),
            Partitions = [.. record.Partitions.Select(p => new BackupPartition { Number = p.Number, LogTime = time.ToUnixTimeMilliseconds() })],
        };
        var header = new BackupHeader { Id = Guid.NewGuid(), Cluster = "0", Time = time, Needs = 2, ExpectedBytes = size };
        await using var stream = File.Create(file);
        using var writer = await BackupWriter.BeginAsync(stream, header, [tenant], null, cancellation);
        using var page = new PooledBuffer();
        var (value, written) = (new byte[valueBytes], 0L);
        foreach (var partition in tenant.Partitions)
        {
            for (var i = 0; written < size / Partitions * partition.Number; i++)
            {
                var key = Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{partition.Number}:{i:D10}"));
                RandomNumberGenerator.Fill(value.AsSpan(0, valueBytes / 2));
                page.WriteBytes(key);
                page.WriteByte(1);
                new RecordHeader(1, 0).Write(page.GetSpan(RecordHeader.Size));
                page.Advance(RecordHeader.Size);
                page.WriteBytes(value);
                written += key.Length + value.Length;
                if (page.Length < 1 << 20)
                    continue;
                await writer.WriteAsync(partition.Number, page.Memory, replaces: false, cancellation);
                page.Clear();
            }

            await writer.WriteAsync(partition.Number, page.Memory, replaces: false, cancellation);
            page.Clear();
        }

        await writer.CompleteAsync(cancellation);
        return written;
    }
}
