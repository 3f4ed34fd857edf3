using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;
using Xunit;

namespace RaftKv.Tests.Unit.Wal;

public class WriteAheadLogTests : WalFixture
{
    [Fact]
    public void Entries_hard_state_and_start_are_recovered()
    {
        var log = Open();
        log.Write(Entries(3, 1, 5));
        log.Write(HardState(3, 7, 2));
        log.Write(Entries(3, 6, 8, term: 7));
        log.Write(Start(3, 2, 1));
        var group = Open().Recovery.Groups[3];
        Assert.Equal((7UL, 2UL, 2UL, 1UL, 8UL), (group.Term, group.Vote, group.StartIndex, group.StartTerm, group.LastIndex));
        Assert.Equal([new WalTermRun(3, 1), new WalTermRun(6, 7)], group.Terms);
    }

    [Fact]
    public void An_entry_replaces_everything_at_or_after_its_index()
    {
        var log = Open();
        log.Write(Entries(1, 1, 9));
        log.Write(Entries(1, 4, 5, term: 2));
        var again = Open();
        Assert.Equal(5UL, again.Recovery.Groups[1].LastIndex);
        Assert.Equal([1UL, 1UL, 1UL, 2UL, 2UL], Read(again, 1, 1, 5).Select(e => e.Term));
        Assert.Equal(Payload(1, 4, 2, 10), Read(again, 1, 4, 4)[0].Payload.ToArray());
    }

    [Fact]
    public void A_start_keeps_later_entries_unless_its_term_conflicts_or_lies_beyond_the_end()
    {
        var log = Open();
        log.Write(Entries(1, 1, 5));
        log.Write(Entries(2, 1, 5));
        log.Write(Entries(3, 1, 5));
        log.Write(Start(1, 3, 1));
        log.Write(Start(2, 3, 9));
        log.Write(Start(3, 30, 1));
        var groups = Open().Recovery.Groups;
        Assert.Equal((3UL, 5UL), (groups[1].StartIndex, groups[1].LastIndex));
        Assert.Equal((3UL, 3UL), (groups[2].StartIndex, groups[2].LastIndex));
        Assert.Equal((30UL, 30UL), (groups[3].StartIndex, groups[3].LastIndex));
    }

    [Fact]
    public void A_start_applies_to_earlier_entries_of_its_batch()
    {
        var log = Open();
        var batch = Entries(1, 1, 5);
        batch.SetStart(1, 4, 1);
        batch.AppendEntry(1, 6, 2, 0, 0, [1]);
        log.Write(batch);
        var group = Open().Recovery.Groups[1];
        Assert.Equal((4UL, 6UL), (group.StartIndex, group.LastIndex));
    }

    [Fact]
    public void A_removed_group_can_be_created_again()
    {
        var log = Open();
        log.Write(Entries(1, 1, 5));
        var batch = new WalBatch();
        batch.RemoveGroup(1);
        log.Write(batch);
        Assert.Empty(Open().Recovery.Groups);
        log = Open();
        log.Write(Entries(1, 1, 2, term: 4));
        Assert.Equal([new WalTermRun(1, 4)], Open().Recovery.Groups[1].Terms);
    }

    [Fact]
    public void Batches_in_one_frame_need_one_sync()
    {
        var log = Open();
        var syncs = Files.Syncs;
        Assert.Equal(3, log.Write([Entries(1, 1, 2), Entries(2, 1, 2), HardState(3, 1, 1)]));
        Assert.Equal(syncs + 1, Files.Syncs);
        Assert.Equal(3, Open().Recovery.Groups.Count);
    }

    [Fact]
    public void A_large_batch_gets_a_segment_of_its_own_size()
    {
        var log = Open();
        log.Write(Entries(1, 1, 2));
        log.Write(Entries(1, 3, 3, size: 100_000));
        log.Write(Entries(1, 4, 4));
        log = Open();
        Assert.Equal(Payload(1, 3, 1, 100_000), Read(log, 1, 3, 3)[0].Payload.ToArray());
        Assert.Equal(4UL, log.Recovery.Groups[1].LastIndex);
    }

    /// <summary>The thread that writes the frame may have heartbeats to send, so it must not zero the additional space.</summary>
    [Fact]
    public void A_frame_longer_than_a_segment_is_written_once()
    {
        var log = Open();
        while (log.RunBackgroundStep())
        {
        }

        var operations = Files.Operations;
        log.Write(Entries(1, 1, 1, size: 100_000));
        var parts = (WalFrameHeader.FrameSizeOf(100_000) + Options.StepBytes - 1) / Options.StepBytes;
        // A write and a sync for each part, and before them an allocation and a sync for the space.
        Assert.Equal(2 * (parts + 1), Files.Operations - operations);
        Assert.Equal(Payload(1, 1, 1, 100_000), Read(Open(), 1, 1, 1)[0].Payload.ToArray());
    }

    [Fact]
    public void A_read_stops_at_the_byte_limit_but_returns_at_least_one_entry()
    {
        var log = Open();
        log.Write(Entries(1, 1, 9, size: 100));
        Assert.Equal([1UL], Read(log, 1, 1, 9, maxBytes: 1).Select(e => e.Index));
        Assert.Equal([2UL, 3UL, 4UL], Read(log, 1, 2, 9, maxBytes: 300).Select(e => e.Index));
        Assert.Throws<ArgumentOutOfRangeException>(() => Read(log, 1, 9, 10));
        Assert.Throws<ArgumentOutOfRangeException>(() => Read(log, 5, 1, 1));
    }

    [Fact]
    public void A_gap_between_entries_is_refused_before_the_write()
    {
        var log = Open();
        log.Write(Entries(1, 1, 3));
        Assert.Throws<InvariantViolationException>(() => log.Write(Entries(1, 5, 5)));
        Assert.Equal(3UL, Open().Recovery.Groups[1].LastIndex);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_failed_write_or_sync_ends_the_log(bool sync)
    {
        var log = Open();
        log.Write(Entries(1, 1, 3));
        if (sync)
            Files.FailSync(1);
        else
            Files.FailWrite(1, new DiskFullException("No space for an overwrite: a disk that copies on write."));
        Assert.Throws<WalFailedException>(() => log.Write(Entries(1, 4, 4)));
        Assert.Throws<WalFailedException>(() => log.Write(Entries(1, 4, 4)));
        Assert.Throws<WalFailedException>(() => log.Seal());
        Assert.Equal(3, Read(log, 1, 1, 3).Count);
    }

    [Fact]
    public void A_full_disk_refuses_entries_and_accepts_votes()
    {
        var log = Open();
        while (log.RunBackgroundStep())
        {
        }

        Files.Capacity = Files.Used;
        ulong last = 0;
        Assert.Throws<DiskFullException>(() =>
        {
            while (last < 10_000)
            {
                log.Write(Entries(1, last + 1, last + 1, size: 3000));
                last++;
            }
        });
        Assert.Equal(1, log.Statistics.SpareSegments);
        for (ulong term = 1; term < 20; term++)
            log.Write(HardState(1, term, 1));
        Assert.Throws<DiskFullException>(() => log.Write(Entries(1, last + 1, last + 1, size: 14000)));
        // The start of the log moves, and the dropped segments make room.
        log.Write(Start(1, last, 1));
        log.Seal();
        while (log.RunBackgroundStep())
        {
        }

        log.Write(Entries(1, last + 1, last + 1, size: 3000));
        var group = Open().Recovery.Groups[1];
        Assert.Equal((19UL, last, last + 1), (group.Term, group.StartIndex, group.LastIndex));
    }

    [Fact]
    public void An_error_while_the_disk_is_full_is_reported_instead_of_endless_refusals()
    {
        var log = Open();
        while (log.RunBackgroundStep())
        {
        }

        Files.Capacity = Files.Used;
        for (ulong term = 1; log.Statistics.SpareSegments > 0; term++)
            log.Write(HardState(1, term, 1));
        Assert.Throws<DiskFullException>(() => log.Write(Entries(1, 1, 1)));
        log.FailSegments(new IOException("the device has failed"));
        Files.Capacity = long.MaxValue;
        Assert.Throws<WalFailedException>(() =>
        {
            for (ulong index = 1; index < 10_000; index++)
                log.Write(Entries(1, index, index, size: 3000));
        });
    }

    [Fact]
    public void Data_of_another_cluster_node_or_format_is_refused()
    {
        Open().Write(Entries(1, 1, 1));
        var foreignCluster = Assert.Throws<WalForeignDataException>(() => Open(identity: Identity with { Cluster = Guid.Empty }));
        Assert.Contains("cluster", foreignCluster.Message, StringComparison.Ordinal);
        var foreignNode = Assert.Throws<WalForeignDataException>(() => Open(identity: Identity with { Node = 9 }));
        Assert.Contains("node", foreignNode.Message, StringComparison.Ordinal);

        // Position and checksum of the version are the same in every format.
        var head = Files.ReadAll(SegmentPath(1))[..WalSegmentHeader.Size];
        head[8] = 3;
        BitConverter.TryWriteBytes(head.AsSpan(48), Crc32C.Compute(head.AsSpan(0, 48)));
        for (var i = 0; i < 64; i++)
            Files.Corrupt(SegmentPath(1), i, _ => head[i]);
        Assert.Throws<UnsupportedFormatException>(() => Open());
    }

    [Fact]
    public void An_empty_directory_is_refused_unless_a_log_may_be_created()
    {
        Assert.Throws<WalDamagedException>(() => Open(Options with { CreateIfMissing = false }));
        Files.CreateDirectory(Home);
        Assert.Throws<WalDamagedException>(() => Open(Options with { CreateIfMissing = false }));
        Assert.Empty(Open().Recovery.Groups);
    }

    [Fact]
    public void Writes_do_not_allocate()
    {
        var home = Directory.CreateTempSubdirectory("raftkv-wal-");
        try
        {
            var directory = Path.Combine(home.FullName, "wal");
            using var log = WriteAheadLog.Open(new PhysicalFileSystem(), directory, new WalOptions { FirstSegmentSize = 4 << 20 }, Identity);
            var payload = new byte[100];
            var batch = new WalBatch();
            var batches = new[] { batch };
            void Round(ulong index)
            {
                batch.Clear();
                batch.AppendEntry(1, 1 + (index % 8), 1 + (index / 8), 0, 0, payload);
                log.Write(batches);
            }

            for (ulong i = 0; i < 40; i++)
                Round(i);
            for (ulong i = 40, measured = 0; measured < 100; i++)
            {
                var paused = GC.GetTotalPauseDuration();
                var before = GC.GetAllocatedBytesForCurrentThread();
                Round(i);
                var bytes = GC.GetAllocatedBytesForCurrentThread() - before;
                // A collection for another test can count the unused rest of this thread's allocation buffer.
                if (GC.GetTotalPauseDuration() != paused)
                    continue;
                Assert.Equal(0, bytes);
                measured++;
            }
        }
        finally
        {
            home.Delete(recursive: true);
        }
    }
}
