using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Write;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Wal;

public sealed class EncryptedLogTests : WalFixture
{
    private KeyRing? _keys = TestKeys.Ring;

    protected override KeyRing? Keys => _keys;

    [Fact]
    public void Entries_of_long_and_short_frames_are_read_in_any_range()
    {
        int[] sizes = [10, 200_000, 0, 65_536, 3, 65_400, 131_072, 9];
        var log = Open();
        for (var i = 0; i < sizes.Length; i++)
            log.Write(Entries(1, (ulong)i + 1, (ulong)i + 1, size: sizes[i]));
        log.Write([Entries(1, 9, 40, size: 5_000), Entries(2, 1, 2)]);
        foreach (var opened in new[] { log, Open() })
        {
            for (ulong first = 1; first <= 40; first++)
            {
                var read = Read(opened, 1, first, 40);
                Assert.Equal(41 - first, (ulong)read.Count);
                Assert.All(read, e => Assert.Equal(Payload(1, e.Index, 1, e.Index <= 8 ? sizes[(int)e.Index - 1] : 5_000), e.Payload.ToArray()));
            }
        }
    }

    [Fact]
    public void No_file_of_the_log_contains_a_value()
    {
        var log = Open();
        var value = "a value that nobody else may read"u8.ToArray();
        // Compaction copies the entry of an idle group.
        var idle = new WalBatch();
        idle.AppendEntry(2, 1, 1, 0, 0, value);
        log.Write(idle);
        for (ulong i = 1; i <= 300; i++)
        {
            var batch = new WalBatch();
            batch.AppendEntry(1, i, 1, 0, 0, [.. value, .. new byte[300]]);
            log.Write(batch);
            if (i % 50 == 0)
                log.Write(Start(1, i - 20, 1));
            while (log.RunBackgroundStep() || (log.NeedsCompaction && log.Compact()))
            {
            }
        }

        Assert.True(log.Statistics.RewrittenBytes > 0);
        foreach (var name in Files.List(Home))
            Assert.True(Files.ReadAll(Path.Combine(Home, name)).AsSpan().IndexOf(value.AsSpan(0, 8)) < 0, name);
    }

    [Fact]
    public void A_written_frame_says_nothing_about_its_zeros()
    {
        var log = Open();
        log.Write(Entries(1, 1, 1));
        var zeros = new WalBatch();
        zeros.AppendEntry(1, 2, 1, 0, 0, new byte[4000]);
        log.Write(zeros);

        var segment = log.Index.Segments[0];
        var frame = Files.ReadAll(segment.Path).AsSpan(WalSegmentHeader.Size + WalFrameHeader.Sector);
        Assert.True(WalFrameHeader.TryDecode(frame, segment.Seed, 1, out var header));
        Assert.Equal((0, 0u), (header.ZeroSectors, header.BodyChecksum));
    }

    /// <summary>No frame of an encrypted log has such a length. Its header is plain, so a file can claim it.</summary>
    [Fact]
    public void A_frame_without_room_for_a_seal_is_damage()
    {
        var log = Open();
        log.Write(Entries(1, 1, 1));
        var segment = log.Index.Segments[0];
        var frame = new byte[WalFrameHeader.Sector];
        frame.AsSpan().Fill(1);
        new WalFrameHeader(2, segment.Number, segment.Number, BodyLength: 10, Records: 1, 0, 0).Encode(frame, segment.Seed);
        using (var file = Files.Open(segment.Path, OpenMode.Existing))
            file.Write(segment.End, frame);
        Assert.Throws<WalDamagedException>(() => Open());
    }

    [Theory]
    [InlineData(true, "is encrypted, and the file 'keys' of its data directory is missing")]
    [InlineData(false, "is not encrypted, although its data directory is")]
    public void A_log_of_the_other_form_is_refused_and_not_changed(bool isEncrypted, string message)
    {
        _keys = isEncrypted ? TestKeys.Ring : null;
        Open().Write(Entries(1, 1, 1));
        var before = Files.ReadAll(SegmentPath(1));
        _keys = isEncrypted ? null : TestKeys.Ring;

        Assert.Contains(message, Assert.Throws<MasterKeyException>(() => Open()).Message, StringComparison.Ordinal);
        Assert.Equal(before, Files.ReadAll(SegmentPath(1)));
    }
}

/// <summary>The tests of a plain log, with encryption.</summary>
public sealed class EncryptedLogDamageTests : LogDamageTests
{
    protected override KeyRing? Keys => TestKeys.Ring;
}

/// <inheritdoc cref="EncryptedLogDamageTests"/>
public sealed class EncryptedLogCompactionTests : LogCompactionTests
{
    protected override KeyRing? Keys => TestKeys.Ring;
}

/// <inheritdoc cref="EncryptedLogDamageTests"/>
public sealed class EncryptedWriteAheadLogTests : WriteAheadLogTests
{
    protected override KeyRing? Keys => TestKeys.Ring;
}

/// <inheritdoc cref="EncryptedLogDamageTests"/>
public sealed class EncryptedKilledLogTests : KilledLogTests
{
    protected override KeyRing? Keys => TestKeys.Ring;
}

/// <summary>Damaged headers of encrypted segments.</summary>
public sealed class EncryptedSegmentHeaderTests : SegmentHeaderTests
{
    protected override KeyRing? Keys => TestKeys.Ring;
}
