using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Backup;

namespace RaftKv.Tests.Properties.Hosting;

/// <summary>Writes backups of random records.</summary>
internal static class SampleBackup
{
    public static BackupHeader Header { get; } = new()
    {
        Id = new Guid("6a9b1f4e-52c3-4d0e-9d52-5b9f0b6f3c11"), Cluster = "0123456789abcdef", Time = DateTimeOffset.UnixEpoch.AddYears(56), Needs = 2,
    };

    public static MasterKey Master { get; } = MasterKey.Parse(new string('a', 64), "the key");

    /// <summary>Returns a backup with one or two partitions for each tenant, and what was written to each partition.</summary>
    public static (byte[] Backup, SortedDictionary<uint, byte[]> Records, BackupSummary Summary) Write(
        SeededRandom random, int tenants, int records, int valueBytes, bool isIncrement = false, MasterKey? master = null)
    {
        var written = new SortedDictionary<uint, byte[]>();
        var list = new List<BackupTenant>();
        var number = 0U;
        for (var i = 0; i < tenants; i++)
        {
            list.Add(new()
            {
                Name = i == 0 ? "default" : $"tenant-{i}",
                Partitions = [.. Enumerable.Range(0, 1 + random.Below(2)).Select(_ => new BackupPartition { Number = number++, LogTime = 1_000 })],
            });
        }

        using var stream = new MemoryStream();
        using var writer = BackupWriter.BeginAsync(
            stream, isIncrement ? Header with { Previous = Guid.NewGuid() } : Header, list, master, CancellationToken.None).Result;
        for (var partition = 0U; partition < number; partition++)
        {
            using var all = new PooledBuffer();
            for (var page = random.Below(3); page >= 0; page--)
            {
                using var buffer = new PooledBuffer();
                for (var i = random.Below(records + 1); i > 0; i--)
                    WriteRecord(buffer, random, $"{partition}/{3 - page}/{records - i:d8}", valueBytes, isIncrement);
                for (var i = page > 0 ? 0 : random.Below(records + 1); i > 0; i--)
                    WriteElement(buffer, random, $"{records - i:d8}", isIncrement);
                writer.WriteAsync(partition, buffer.Memory, replaces: false, CancellationToken.None).AsTask().Wait();
                all.Write(buffer.Span);
            }

            written[partition] = all.Span.ToArray();
        }

        var summary = writer.CompleteAsync(CancellationToken.None).Result;
        return (stream.ToArray(), written, summary);
    }

    public static void WriteRecord(PooledBuffer into, SeededRandom random, string key, int valueBytes, bool canBeRemoved)
    {
        into.WriteBytes(System.Text.Encoding.UTF8.GetBytes(key));
        if (canBeRemoved && random.Below(4) == 0)
        {
            into.WriteByte(0);
            return;
        }

        into.WriteByte(1);
        new RecordHeader((ulong)random.Below(1_000), random.Below(2) * (1_000 + random.Below(90_000))).Write(into.GetSpan(RecordHeader.Size));
        into.Advance(RecordHeader.Size);
        var value = new byte[random.Below(valueBytes + 1)];
        // Half of the values can be compressed.
        if (random.Below(2) == 0)
            value.AsSpan().Fill((byte)random.Below(256));
        else
            for (var i = 0; i < value.Length; i++)
                value[i] = (byte)random.Next();
        into.WriteBytes(value);
    }

    private static void WriteElement(PooledBuffer into, SeededRandom random, string key, bool canBeRemoved)
    {
        var bytes = System.Text.Encoding.UTF8.GetBytes(key);
        if (canBeRemoved && random.Below(4) == 0)
            TransferredRecords.WriteRemoved(into, bytes, isElement: true);
        else
            TransferredRecords.Write(into, bytes, new RecordHeader((ulong)random.Below(1_000), 0), new byte[random.Below(20)], isElement: true);
    }

    /// <summary>Returns the records of each partition.</summary>
    public static SortedDictionary<uint, byte[]> Read(byte[] backup, MasterKey? master = null)
    {
        using var reader = BackupReader.OpenAsync(new MemoryStream(backup), "the backup", master, CancellationToken.None).Result;
        var read = new SortedDictionary<uint, byte[]>();
        foreach (var partition in reader.Tenants.SelectMany(t => t.Partitions))
            read[partition.Number] = [];
        while (reader.ReadAsync(CancellationToken.None).AsTask().GetAwaiter().GetResult())
            read[reader.Partition] = [.. read[reader.Partition], .. reader.Records.Span];
        return read;
    }
}
