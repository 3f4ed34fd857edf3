using System.Buffers.Binary;
using System.Text;
using System.Text.Json;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Cluster;
using RaftKv.Engine.Store.Checkpoints;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Properties.Fuzz;

/// <summary>Minimized inputs that once caused an undocumented exception.</summary>
public class KeptInputTests
{
    private static readonly FasterStoreOptions Small = new()
    {
        PageBytes = 16 << 10, MemoryBytes = 64 << 10, SegmentBytes = 32 << 10, IndexBytes = 4 << 10, Readers = 1, IsSynchronous = true,
    };

    [Theory]
    [InlineData(int.MaxValue)]
    [InlineData(-1)]
    [InlineData(1_000)]
    public void A_manifest_whose_lengths_reach_past_its_end_is_not_loaded(int length)
    {
        var files = new SimulatedFileSystem();
        files.CreateDirectory("/store");
        new StoreManifest { PageBytes = Small.PageBytes, SegmentBytes = Small.SegmentBytes, Sequence = 7 }.Save(files, "/store");
        var path = Path.Combine("/store", files.List("/store")[0]);
        files.Drop(path + ".copy");
        var content = files.ReadAll(path);
        // The last length, that of the last block, precedes the checksum.
        BinaryPrimitives.WriteInt32LittleEndian(content.AsSpan(content.Length - 8), length);
        BinaryPrimitives.WriteUInt32LittleEndian(content.AsSpan(content.Length - 4), Crc32C.Compute(content.AsSpan(..^4)));
        using (var file = files.Open(path, OpenMode.Existing))
            file.Write(0, content);
        Assert.Null(StoreManifest.TryLoad(files, "/store", 7));
    }

    [Fact]
    public void Files_with_similar_names_are_not_read_as_manifests()
    {
        var files = new SimulatedFileSystem();
        FasterStateStore.Open(files, "/store", Small).Dispose();
        foreach (var name in (string[])["manifest-", "manifest-1.bak", "manifest-old", "manifest-+0000000000000000001", "manifest-1"])
            files.Open($"/store/{name}", OpenMode.CreateNew).Dispose();
        using var store = FasterStateStore.Open(files, "/store", Small);
        Assert.Empty(store.Groups);
    }

    [Fact]
    public void A_gap_between_indices_that_is_larger_than_the_log_is_damage()
    {
        var identity = new WalIdentity(new Guid("6f1c2a52-7a3e-4f6a-9d5c-2b1f0e8d4c3b"), 2);
        var options = new WalOptions { SegmentSize = 8192, FirstSegmentSize = 8192 };
        var files = new SimulatedFileSystem();
        var log = WriteAheadLog.Open(files, "/wal", options, identity);
        var batch = new WalBatch();
        batch.AppendEntry(1, 1, 1, 0, 0, "one"u8);
        batch.AppendEntry(1, 2, 1, 0, 0, "two"u8);
        log.Write(batch);
        log.Seal();

        var path = $"/wal/{WalSegmentHeader.FileName(1)}";
        var content = files.ReadAll(path);
        var frame = content.AsSpan(WalSegmentHeader.Size);
        var body = frame.Slice(WalFrameHeader.Size, BinaryPrimitives.ReadInt32LittleEndian(frame[32..]));
        var second = body[(int)WalRecord.SizeOf(3)..];
        BinaryPrimitives.WriteUInt64LittleEndian(second[16..], 500_000_000);
        BinaryPrimitives.WriteUInt32LittleEndian(second, Crc32C.Compute(second[4..(WalRecord.HeadSize + 3)]));
        BinaryPrimitives.WriteUInt32LittleEndian(frame[40..], Crc32C.Compute(body));
        BinaryPrimitives.WriteUInt32LittleEndian(frame[4..], Crc32C.Append(WalSegmentHeader.Seed(identity, 1), frame[8..WalFrameHeader.Size]));
        using (var file = files.Open(path, OpenMode.Existing))
            file.Write(0, content);
        Assert.Contains("is invalid", Assert.Throws<WalDamagedException>(() => WriteAheadLog.Open(files, "/wal", options, identity)).Message,
            StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(new byte[] { (byte)'{', (byte)'"', 0xff, (byte)'"', (byte)':', (byte)'1', (byte)'}' })]
    [InlineData(new byte[] { (byte)'{', (byte)'"', (byte)'i', (byte)'d', (byte)'"', (byte)':', (byte)'"', 0xc3, (byte)'"', (byte)'}' })]
    public void A_configuration_file_with_invalid_UTF_8_is_refused_with_its_name(byte[] content)
    {
        var path = Path.GetTempFileName();
        File.WriteAllBytes(path, content);
        Assert.Equal($"{path}, line 1: a text is not valid UTF-8", Assert.Throws<CommandLineException>(() => ServeSettings.FromFile(path)).Message);
        File.Delete(path);
    }

    [Theory]
    [InlineData("{}")]
    [InlineData("null")]
    [InlineData("""{"nodes":[],"defaultGroup":1,"groups":null}""")]
    [InlineData("""{"nodes":[null],"defaultGroup":1,"groups":[]}""")]
    [InlineData("""{"nodes":[],"defaultGroup":1,"groups":[{"id":1,"leader":null,"term":1,"commit":1,"applied":1,"learners":[]}]}""")]
    public void A_description_of_a_cluster_with_missing_fields_is_refused(string json) =>
        Assert.ThrowsAny<JsonException>(() => ClusterJson.Deserialize<ClusterDescription>(Encoding.UTF8.GetBytes(json)));
}
