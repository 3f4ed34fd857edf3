using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Properties.Hosting;

public class BackupFormatProperties
{
    [SeededProperty(60)]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_backup_returns_the_records_that_were_written(Seed seed)
    {
        var random = new SeededRandom(seed);
        var master = random.Below(2) == 0 ? null : SampleBackup.Master;
        var (backup, records, summary) = SampleBackup.Write(
            random, 1 + random.Below(4), random.Below(40), random.Below(2) == 0 ? 100 : 200_000, random.Below(2) == 0, master);
        var read = SampleBackup.Read(backup, master);
        Assert.Equal(records.Keys, read.Keys);
        Assert.All(records, r => Assert.Equal(r.Value, read[r.Key]));
        Assert.Equal(records.Values.Sum(r => Count(r, onlyElements: false)), summary.Records);
        Assert.Equal(records.Values.Sum(r => Count(r, onlyElements: true)), summary.Elements);

        static long Count(byte[] bytes, bool onlyElements)
        {
            var record = new TransferredRecords(bytes);
            var count = 0;
            while (record.MoveNext())
                count += record.IsElement || !onlyElements ? 1 : 0;
            return count;
        }
    }

    [SeededProperty(200)]
    public void A_backup_with_one_changed_byte_is_refused(Seed seed)
    {
        var random = new SeededRandom(seed);
        var master = random.Below(2) == 0 ? null : SampleBackup.Master;
        var (backup, _, _) = SampleBackup.Write(random, 2, 10, 50, master: master);
        backup[random.Below(backup.Length)] ^= (byte)(1 + random.Below(255));
        AssertRefused(backup, master);
    }

    [SeededProperty(200)]
    public void A_backup_without_its_end_is_refused(Seed seed)
    {
        var random = new SeededRandom(seed);
        var (backup, _, _) = SampleBackup.Write(random, 2, 10, 50);
        AssertRefused(backup[..random.Below(backup.Length)]);
        AssertRefused([.. backup, 0]);
    }

    [SeededProperty(200)]
    public void Missing_repeated_and_reordered_pieces_are_found(Seed seed)
    {
        var random = new SeededRandom(seed);
        var (backup, _, _) = SampleBackup.Write(random, 3, 10, 50);
        var pieces = Split(backup);
        var (one, other) = (1 + random.Below(pieces.Count - 1), 1 + random.Below(pieces.Count - 1));
        if (random.Below(3) is var how && how == 0)
            pieces.RemoveAt(one);
        else if (how == 1)
            pieces.Insert(one, pieces[other]);
        else if (one == other)
            return;
        else
            (pieces[one], pieces[other]) = (pieces[other], pieces[one]);
        AssertRefused([.. pieces.SelectMany(p => p)]);
    }

    [Fact]
    public void Pieces_of_another_backup_are_found()
    {
        var (backup, _, _) = SampleBackup.Write(new SeededRandom(5), 3, 10, 50);
        var (other, _, _) = SampleBackup.Write(new SeededRandom(5), 3, 10, 50, isIncrement: true);
        var (pieces, foreign) = (Split(backup), Split(other));
        // The tenants are the same in both.
        pieces[2] = foreign[2];
        AssertRefused([.. pieces.SelectMany(p => p)]);
    }

    [Fact]
    public void An_encrypted_backup_needs_its_key_and_shows_no_content()
    {
        var (backup, _, _) = SampleBackup.Write(new SeededRandom(5), 3, 10, 50, master: SampleBackup.Master);
        Assert.Equal(-1, backup.AsSpan().IndexOf("tenant-1"u8));
        foreach (var wrong in new[] { null, MasterKey.Parse(new string('b', 64), "the other key") })
        {
            var refusal = Assert.Throws<AggregateException>(() => SampleBackup.Read(backup, wrong)).InnerException;
            Assert.Contains(SampleBackup.Master.Id, Assert.IsType<MasterKeyException>(refusal).Message, StringComparison.Ordinal);
        }
    }

    [SeededProperty(60)]
    public void A_digest_depends_on_content_and_not_on_order_or_partitions(Seed seed)
    {
        var random = new SeededRandom(seed);
        var (_, records, _) = SampleBackup.Write(random, 2, 20, 50);
        var all = records.Values.SelectMany(Encoded).ToList();
        var before = DigestOf(all, 0);
        if (all.Count == 0)
            return;
        var shuffled = all.OrderBy(_ => random.Next()).ToList();
        Assert.Equal(before, DigestOf(shuffled, 0));
        Assert.Equal(before, DigestOf(shuffled.Select(r => Later(r, 5_000)), 5_000));
        Assert.NotEqual(before, DigestOf(shuffled.Skip(1), 0));
        var any = random.Below(shuffled.Count);
        // The first byte of the key, which is behind its length, or the last one of the value.
        shuffled[any][random.Below(2) == 0 || shuffled[any][^1] == 0 ? 1 : ^1] ^= 2;
        Assert.NotEqual(before, DigestOf(shuffled, 0));

        static IEnumerable<byte[]> Encoded(byte[] bytes)
        {
            var list = new List<byte[]>();
            var record = new TransferredRecords(bytes);
            while (record.MoveNext())
                list.Add(record.Encoded.ToArray());
            return list;
        }
    }

    /// <summary>Returns the record with the same time to live at a later time.</summary>
    private static byte[] Later(byte[] encoded, long by)
    {
        var record = new TransferredRecords(encoded);
        Assert.True(record.MoveNext());
        using var later = new PooledBuffer();
        record.WriteWithExpiry(later, record.Header.ExpireAt == 0 ? 0 : record.Header.ExpireAt + by);
        return later.Span.ToArray();
    }

    private static string DigestOf(IEnumerable<byte[]> records, long logTime)
    {
        var digest = default(ContentDigest);
        foreach (var bytes in records)
        {
            var record = new TransferredRecords(bytes);
            Assert.True(record.MoveNext());
            digest.Add(record, logTime);
        }

        return digest.ToString();
    }

    private static void AssertRefused(byte[] backup, MasterKey? master = null)
    {
        var refusal = Record.Exception(() => SampleBackup.Read(backup, master));
        while (refusal is AggregateException { InnerException: { } inner })
            refusal = inner;
        Assert.IsType<InvalidDataException>(refusal);
    }

    /// <summary>Returns the header and the pieces of a backup.</summary>
    internal static List<byte[]> Split(byte[] backup)
    {
        const int LengthAt = 12;
        var header = 16 + BitConverter.ToInt32(backup, LengthAt) + 4;
        var parts = new List<byte[]> { backup[..header] };
        for (var at = header; at < backup.Length;)
        {
            var length = PieceHeader.Size + BitConverter.ToInt32(backup, at + 12) + 4;
            parts.Add(backup[at..(at + length)]);
            at += length;
        }

        return parts;
    }
}
