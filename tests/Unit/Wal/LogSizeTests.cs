using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Log;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Wal;

/// <summary>The files, the memory and the start of a log follow its live records.</summary>
public class LogSizeTests : WalFixture
{
    private const int Smallest = 16 << 10, Largest = 128 << 10;

    private static readonly WalOptions Following = new() { MinSegmentSize = Smallest, SegmentSize = Largest, StepBytes = 4096 };
    private static readonly WalOptions Large = new() { SegmentSize = 1 << 20, StepBytes = 16 << 10 };

    private ulong _last;
    private long _now;

    [Fact]
    public void The_vote_of_an_idle_group_does_not_keep_the_segments_of_a_busy_one()
    {
        var log = Open(Following);
        log.Write(HardState(2, 5, 1));
        WriteAndDrop(log, 100);
        Assert.InRange(log.Statistics.Segments, 1, 2);
        Assert.InRange(Files.Used, 0, 6 * Smallest);
        Assert.Equal(5UL, Open(Following).Recovery.Groups[2].Term);
    }

    [Fact]
    public void Segments_grow_and_shrink_with_the_live_records()
    {
        var log = Open(Following);
        for (var i = 0; i < 300; i++)
            Write(log, 5000);
        Assert.Equal(Largest, log.Index.Segments[^1].Size);
        WriteAndDrop(log, 1500);
        Assert.InRange(Files.Used, 0, 8 * Smallest);
    }

    [Theory]
    [InlineData(9, false)]
    [InlineData(20, true)]
    public void A_quiet_log_returns_the_space_of_a_load(int seconds, bool isReturned)
    {
        Rest(OpenAfterLoad(), seconds);
        Assert.Equal(isReturned, Files.Used < 4 * Smallest);
    }

    [Fact]
    public void A_quiet_log_keeps_a_reserve_for_copies_of_its_live_records()
    {
        var log = OpenAfterLoad(kept: 10);
        Rest(log, 20);
        Assert.InRange(Files.ReadAll(SegmentPath(log.Index.Segments[^1].Number + 2)).Length, log.Index.LiveBytes, Largest / 2);
        Assert.InRange(log.Index.Segments[^1].Size, 0, Largest / 2);
    }

    [Fact]
    public void Segments_double_one_by_one_after_a_quiet_time()
    {
        var log = OpenAfterLoad();
        Rest(log, 20);
        for (var i = 0; i < 100; i++)
        {
            var size = log.Index.Segments[^1].Size;
            Write(log, 5000);
            Assert.InRange(log.Index.Segments[^1].Size, 0, 2 * size);
        }
    }

    [Fact]
    public void A_stop_returns_the_space_of_a_load_at_once()
    {
        Stop(OpenAfterLoad());
        Assert.InRange(Files.Used, 0, 4 * Smallest);
    }

    [Fact]
    public void A_stop_leaves_the_segment_of_a_long_dropped_entry()
    {
        var log = Open(Following with { FirstSegmentSize = Smallest });
        WriteAndDrop(log, 1);
        Write(log, 4 * Largest);
        log.Write(Start(1, _last, 1));
        Stop(log);
        Assert.InRange(Files.Used, 0, 4 * Smallest);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_log_survives_a_power_cut_at_each_step_of_shrinking(bool isStop)
    {
        for (var step = 1; ; step++)
        {
            (Files, _last) = (new SimulatedFileSystem("/node"), 0);
            var log = OpenAfterLoad();
            Files.CrashAtOperation(Files.Operations + step);
            if (Record.Exception(isStop ? () => Stop(log) : () => Rest(log, 20)) is not { } crash)
            {
                Assert.InRange(step, 10, 100);
                return;
            }

            Assert.IsType<SimulatedCrashException>(crash);
            Files = Files.Crash((ulong)step);
            log = Open(Following);
            Assert.Equal((5UL, _last), (log.Recovery.Groups[2].Term, log.Recovery.Groups[1].StartIndex));
            Write(log, 2 * Smallest);
            Assert.Equal(Payload(1, _last, 1, 2 * Smallest), Read(Open(Following), 1, _last, _last)[0].Payload.ToArray());
        }
    }

    [Fact]
    public void An_entry_that_is_longer_than_a_segment_is_recovered_and_leaves_no_long_file()
    {
        Write(Open(Following), 4 * Smallest);
        var log = Open(Following);
        Assert.Equal(Payload(1, 1, 1, 4 * Smallest), Read(log, 1, 1, 1)[0].Payload.ToArray());
        WriteAndDrop(log, 20);
        Assert.All(Files.List(Home), name => Assert.InRange(Files.ReadAll(Path.Combine(Home, name)).Length, 0, Smallest));
    }

    [Fact]
    public void The_peaks_of_groups_do_not_add_up_in_memory()
    {
        var log = Open(Large);
        for (uint group = 1; group <= 6; group++)
        {
            log.Write(Entries(group, 1, 10_000, size: 0));
            Assert.InRange(log.MemoryBytes, 100_000, 160_000);
            log.Write(Start(group, 9_999 + (group % 2), 1));
        }
    }

    [Fact]
    public void A_start_reads_in_small_parts_and_skips_the_zeros_of_the_last_spare_segment()
    {
        Write(Open(Large), 100);
        var reads = new List<string>();
        WriteAheadLog.Open(new InterposedFileSystem(Files) { BeforeRead = reads.Add }, Home, Large, Identity);
        Assert.Equal(64, reads.Count(path => path == SegmentPath(2)));
        Assert.Equal(3, reads.Count(path => path == SegmentPath(3)));
    }

    /// <summary>After a failed sync, the kernel can drop pages that never reached the disk.</summary>
    [Fact]
    public void A_start_fails_if_the_last_frame_vanishes_before_it_is_written_again()
    {
        Write(Open(Large), 100);
        var files = new InterposedFileSystem(Files)
        {
            BeforeRead = path =>
            {
                if (path == SegmentPath(3))
                    Files.Corrupt(SegmentPath(1), WalSegmentHeader.Size + 512, _ => 0);
            },
        };
        Assert.Throws<IOException>(() => WriteAheadLog.Open(files, Home, Large, Identity));
    }

    private WriteAheadLog OpenAfterLoad(ulong kept = 0)
    {
        var log = Open(Following with { Clock = () => _now });
        log.Write(HardState(2, 5, 1));
        for (var i = 0; i < 300; i++)
            Write(log, 5000);
        log.Write(Start(1, _last - kept, 1));
        Tend(log);
        return log;
    }

    private void Rest(WriteAheadLog log, int seconds)
    {
        for (var i = 0; i < seconds; i++)
        {
            _now += 1_000_000_000;
            Tend(log);
        }
    }

    private void WriteAndDrop(WriteAheadLog log, int entries)
    {
        for (var i = 0; i < entries; i++)
        {
            Write(log, 5000);
            log.Write(Start(1, _last, 1));
        }
    }

    private void Write(WriteAheadLog log, int size)
    {
        _last++;
        log.Write(Entries(1, _last, _last, size: size));
        Tend(log);
    }

    private static void Stop(WriteAheadLog log)
    {
        using var writer = new WalWriter(log) { ShrinksAtFinish = true };
        writer.Finish();
    }

    private static void Tend(WriteAheadLog log)
    {
        while (log.RunBackgroundStep() || log.Compact() || log.Seal())
        {
        }
    }
}
