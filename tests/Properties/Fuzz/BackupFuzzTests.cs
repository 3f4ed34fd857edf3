using System.Buffers.Binary;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Fuzz;
using RaftKv.Tests.Properties.Hosting;
using Xunit;

namespace RaftKv.Tests.Properties.Fuzz;

public class BackupFuzzTests
{
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Backups_are_read_or_refused() => Fuzzer.Run(
        new FuzzTarget
        {
            Corpus = [.. Enumerable.Range(1, 6).Select(i => SampleBackup.Write(new SeededRandom((ulong)i), i, i * 3, 300, i % 2 == 0).Backup)],
            Read = Read, Refusals = [typeof(InvalidDataException), typeof(UnsupportedFormatException)], Reseal = Reseal,
            // The header of a compressed piece contains the length of its content.
            FixedBytes = 130 << 20,
        },
        20_000);

    private static bool Read(byte[] backup)
    {
        try
        {
            SampleBackup.Read(backup);
            return true;
        }
        catch (AggregateException e) when (e.InnerException is InvalidDataException or UnsupportedFormatException)
        {
            return false;
        }
    }

    /// <summary>Corrects the checksums of the header and of the pieces, as far as their lengths are plausible.</summary>
    private static byte[] Reseal(byte[] backup)
    {
        const int Start = FileFormat.HeadBytes + sizeof(int);
        if (backup.Length < Start)
            return backup;
        var end = Start + (long)BinaryPrimitives.ReadUInt32LittleEndian(backup.AsSpan(FileFormat.HeadBytes));
        if (end + sizeof(uint) > backup.Length)
            return backup;
        var at = (int)end;
        var checksum = Crc32C.Compute(backup.AsSpan(0, at));
        BinaryPrimitives.WriteUInt32LittleEndian(backup.AsSpan(at), checksum);
        at += sizeof(uint);
        for (var ordinal = 0U; at + PieceHeader.Size + sizeof(uint) <= backup.Length; ordinal++)
        {
            var head = backup.AsSpan(at, PieceHeader.Size);
            BinaryPrimitives.WriteUInt32LittleEndian(head[8..], ordinal);
            var length = BinaryPrimitives.ReadUInt32LittleEndian(head[12..]);
            var sum = Crc32C.Append(checksum, head[..^sizeof(uint)]);
            BinaryPrimitives.WriteUInt32LittleEndian(head[^sizeof(uint)..], sum);
            at += PieceHeader.Size;
            if (at + length + sizeof(uint) > backup.Length)
                break;
            var body = backup.AsSpan(at, (int)length);
            at += (int)length;
            BinaryPrimitives.WriteUInt32LittleEndian(backup.AsSpan(at), Crc32C.Append(sum, body));
            at += sizeof(uint);
        }

        return backup;
    }
}
