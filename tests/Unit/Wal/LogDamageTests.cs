using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Wal;

public class LogDamageTests : WalFixture
{
    private const long FirstFrame = WalSegmentHeader.Size;

    [Fact]
    public void A_torn_frame_is_zeroed_and_never_returns()
    {
        var log = Open();
        log.Write(Entries(1, 1, 2));
        // Only the second and third sector of frame 2 remain. Its header is missing.
        log.Write(Entries(1, 3, 3, size: 1400));
        Erase(FirstFrame + 512, 512);
        var again = Open();
        Assert.Equal(2UL, again.Recovery.Groups[1].LastIndex);
        Assert.Equal(3 * 512, again.Recovery.TornBytes);
        again.Write(Entries(1, 3, 3, term: 5));
        var last = Open().Recovery;
        Assert.Equal([new WalTermRun(1, 1), new WalTermRun(3, 5)], last.Groups[1].Terms);
        Assert.Equal(0, last.TornBytes);
    }

    [Fact]
    public void Damage_before_the_last_frame_is_refused_and_changes_nothing()
    {
        var log = Open();
        log.Write(Entries(1, 1, 2));
        log.Write(Entries(1, 3, 4));
        log.Write(Entries(2, 1, 1));
        Erase(FirstFrame + 512, 512);
        var before = Files.ReadAll(SegmentPath(1));
        var e = Assert.Throws<WalDamagedException>(() => Open());
        Assert.Contains($"batch 2 at offset {FirstFrame + 512} of segment 1", e.Message, StringComparison.Ordinal);
        Assert.Equal(before, Files.ReadAll(SegmentPath(1)));
    }

    [Fact]
    public void A_completely_written_last_frame_with_a_wrong_checksum_is_damage()
    {
        var log = Open();
        log.Write(Entries(1, 1, 2));
        log.Write(Entries(1, 3, 3, size: 1400));
        Files.FlipBit(SegmentPath(1), (FirstFrame + 512 + 700) * 8);
        Assert.Throws<WalDamagedException>(() => Open());
    }

    [Fact]
    public void After_a_seal_any_loss_of_the_last_batch_is_found()
    {
        var log = Open();
        log.Write(Entries(1, 1, 2));
        Assert.True(log.Seal());
        Assert.False(log.Seal());
        Erase(FirstFrame, 512);
        Assert.Throws<WalDamagedException>(() => Open());
    }

    /// <summary>
    /// No entry is missing in this case. Only the last frame shows the loss, because it names the first segment that is
    /// needed.
    /// </summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_missing_first_segment_is_damage_even_if_it_held_only_a_vote_or_a_start(bool vote)
    {
        var log = Open();
        log.Write(vote ? HardState(1, 5, 2) : Start(1, 10, 3));
        log.Seal();
        for (ulong i = 1; i <= 8; i++)
        {
            log.Write(Entries(2, i, i, size: 6000));
            while (log.RunBackgroundStep())
            {
            }
        }

        log.Write(Start(2, 7, 1));
        log.Seal();
        Assert.Contains(WalSegmentHeader.FileName(1), Files.List(Home));
        Assert.Contains(WalSegmentHeader.FileName(3), Files.List(Home));
        Assert.Equal((5UL, 2UL), (vote ? Open().Recovery.Groups[1].Term : 5, vote ? Open().Recovery.Groups[1].Vote : 2));
        // The first segment also has entries of the other group, which are no longer needed.
        Files.Drop(SegmentPath(1));
        var e = Assert.Throws<WalDamagedException>(() => Open());
        Assert.Contains("segments 1 to 1 are missing", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_missing_segment_is_damage_and_a_missing_spare_is_not()
    {
        Fill();
        var segments = Files.List(Home).Count(WriteAheadLog.Format.IsOf);
        Assert.True(segments >= 6);
        for (var i = 1; i <= segments; i++)
        {
            Files.Drop(SegmentPath((ulong)i));
            if (i == segments)
                Assert.Equal(19UL, Open().Recovery.Groups[1].LastIndex);
            else
                Assert.Throws<WalDamagedException>(() => Open());
            Fill();
        }
        void Fill()
        {
            Files = new SimulatedFileSystem();
            var fresh = Open();
            for (ulong i = 1; i < 20; i++)
                fresh.Write(Entries(1, i, i, size: 3000));
            while (fresh.RunBackgroundStep())
            {
            }
        }
    }

    [Fact]
    public void A_damaged_entry_is_reported_and_the_others_stay_readable()
    {
        var log = Open();
        log.Write(Entries(7, 1, 3));
        Files.FlipBit(SegmentPath(1), (FirstFrame + WalFrameHeader.Size + WalRecord.SizeOf(10) + WalRecord.HeadSize + 3) * 8);
        var e = Assert.Throws<WalDamagedException>(() => Read(log, 7, 1, 3));
        Assert.Contains($"Entry {(Keys is null ? 2 : 1)} of group 7", e.Message, StringComparison.Ordinal);
        // Encrypted entries share a tag.
        if (Keys is not null)
            return;
        Assert.Single(Read(log, 7, 1, 1));
        Assert.Single(Read(log, 7, 3, 3));
    }

    [Fact]
    public void Old_frames_in_a_reused_file_are_not_recovered()
    {
        var log = Open();
        for (ulong i = 1; i < 6; i++)
            log.Write(Entries(1, i, i));
        // Intact frames of segment 1, as segment 2 would still have them without zeroing, and as a client's value.
        var stale = Files.ReadAll(SegmentPath(1)).AsSpan((int)FirstFrame, 5 * 512).ToArray();
        while (log.RunBackgroundStep())
        {
        }

        for (var i = 0; i < stale.Length; i++)
            Files.Corrupt(SegmentPath(2), FirstFrame + 512 + i, _ => stale[i]);
        var value = new WalBatch();
        value.AppendEntry(1, 6, 1, 0, 0, stale);
        log.Write(value);
        var again = Open();
        Assert.Equal(6UL, again.Recovery.Groups[1].LastIndex);
        Assert.Equal(512 + stale.Length, again.Recovery.TornBytes);
        Assert.DoesNotContain(Files.ReadAll(SegmentPath(2))[(int)FirstFrame..], b => b != 0);
    }

    /// <summary>The checkpoints may contain the entries. Terms, votes and last entries are known from the saved groups.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void A_start_goes_on_without_a_frame_that_was_damaged_before_the_groups_were_saved(int damaged)
    {
        var log = Open();
        log.Write(HardState(1, 5, 2));
        log.Write(Entries(1, 1, 2, term: 5));
        log.Write(HardState(2, 7, 3));
        log.Write(Entries(1, 3, 4, term: 5));
        log.Write(Entries(1, 5, 6, term: 5));
        log.SaveGroups();
        log.Write(Entries(1, 7, 7, term: 6));
        log.Seal();
        Files.FlipBit(SegmentPath(1), (FirstFrame + (damaged * 512) + WalFrameHeader.Size + 3) * 8);
        var before = Files.ReadAll(SegmentPath(1));
        Check(Open());
        Assert.Equal(before, Files.ReadAll(SegmentPath(1)));

        // The first write also writes what the damaged frames had.
        var again = Open();
        again.Write(Entries(1, 8, 8, term: 6));
        again.Write(Entries(1, 9, 9, term: 6));
        Files.Drop(Path.Combine(Home, "wal-groups"));
        again.SaveGroups();
        Check(Open());

        void Check(WriteAheadLog log)
        {
            var (one, two) = (log.ResolveStart(1, 0, 0), log.Recovery.Groups[2]);
            Assert.Equal((5UL, 2UL, 3UL), (one.Term, one.Vote, one.Replica));
            Assert.Equal((7UL, 3UL), (two.Term, two.Vote));
            Assert.InRange(one.StartIndex, 0UL, 5UL);
            Assert.Equal(one.StartIndex == 0 ? 0UL : 5UL, one.StartTerm);
            Assert.InRange(one.LastIndex, 7UL, 9UL);
            var entries = Read(log, 1, one.StartIndex + 1, one.LastIndex);
            Assert.All(entries, e => Assert.Equal(Payload(1, e.Index, e.Term, 10), e.Payload.ToArray()));
        }
    }

    /// <summary>A checkpoint keeps some entries, so the start that it writes is before the last entry that the saved groups name.</summary>
    [Fact]
    public void A_checkpoint_after_the_groups_were_saved_does_not_hide_that_entries_were_left_out()
    {
        var log = Open();
        log.Write(Entries(1, 1, 6, term: 5));
        log.SaveGroups();
        log.Write(Start(1, 3, 5));
        log.Seal();
        Files.FlipBit(SegmentPath(1), (FirstFrame + WalFrameHeader.Size + 3) * 8);
        var group = Open().Recovery.Groups[1];
        Assert.Equal((6UL, 5UL, 6UL), (group.StartIndex, group.StartTerm, group.LastIndex));
    }

    [Fact]
    public void Entries_that_were_left_out_can_be_replaced_after_the_groups_were_saved()
    {
        var log = Open();
        log.Write(Entries(1, 1, 6, term: 5));
        log.SaveGroups();
        log.Write(Entries(1, 4, 5, term: 7));
        log.Seal();
        Files.FlipBit(SegmentPath(1), (FirstFrame + WalFrameHeader.Size + 3) * 8);
        var group = Open().ResolveStart(1, 0, 0);
        Assert.Equal((4UL, 7UL, 5UL), (group.StartIndex, group.StartTerm, group.LastIndex));
    }

    [Fact]
    public void Entries_that_were_left_out_can_be_copied_after_the_groups_were_saved()
    {
        var log = Open();
        log.Write(Entries(1, 1, 6, term: 5));
        for (ulong i = 1; i <= 8; i++)
            log.Write(Entries(2, i, i, size: 3000));
        log.SaveGroups();
        log.Write(log.CollectCopies()!);
        log.Seal();
        Files.FlipBit(SegmentPath(2), (FirstFrame + WalFrameHeader.Size + 3) * 8);
        var groups = Open().Recovery.Groups;
        Assert.Equal((0UL, 0UL, 6UL), (groups[1].StartIndex, groups[1].StartTerm, groups[1].LastIndex));
        Assert.Equal(8UL, groups[2].LastIndex);
    }

    [Theory]
    [InlineData(12, 5, 12, 5)]
    [InlineData(11, 5, 13, 6)]
    [InlineData(13, 6, 13, 6)]
    // A snapshot has replaced the log.
    [InlineData(12, 7, 13, 6)]
    public void The_first_entry_behind_damage_stays_if_it_continues_the_checkpoint(ulong index, ulong term, ulong start, ulong startTerm)
    {
        var log = Open();
        log.Write(Entries(1, 1, 12, term: 5));
        log.Write(Entries(1, 13, 13, term: 6));
        log.SaveGroups();
        Files.FlipBit(SegmentPath(1), (FirstFrame + WalFrameHeader.Size + 3) * 8);
        log = Open();
        Check(log.ResolveStart(1, index, term));
        log.Write(HardState(1, 7, 1));
        Check(Open().Recovery.Groups[1]);

        void Check(WalRecoveredGroup g) => Assert.Equal((start, startTerm, 13UL, false), (g.StartIndex, g.StartTerm, g.LastIndex, g.IsStartTermLost));
    }

    /// <summary>The shard of a quiet group takes no checkpoints. Each start begins a term, and saves the groups again.</summary>
    [Fact]
    public void Entries_before_damage_to_another_group_stay_at_every_start()
    {
        var log = Open();
        log.Write(Entries(1, 1, 2, term: 5));
        log.Write(Entries(2, 1, 2, term: 5));
        log.Seal();
        Files.FlipBit(SegmentPath(1), (FirstFrame + 512 + WalFrameHeader.Size + 3) * 8);
        for (ulong last = 2; last < 5; last++)
        {
            log.SaveGroups();
            log = Open();
            Assert.Equal((int)last, Read(log, 1, 1, last).Count);
            log.Write(Entries(1, last + 1, last + 1, term: last + 4));
        }
    }

    [Fact]
    public void An_entry_that_a_damaged_frame_has_replaced_does_not_return()
    {
        var log = Open();
        log.Write(Entries(1, 1, 2, term: 5));
        log.Write(Entries(1, 2, 2, term: 6));
        log.Write(Entries(1, 3, 3, term: 6));
        log.SaveGroups();
        Files.FlipBit(SegmentPath(1), (FirstFrame + 512 + WalFrameHeader.Size + 3) * 8);
        Assert.Equal(3UL, Open().ResolveStart(1, 1, 5).StartIndex);
    }

    [Fact]
    public void Damage_after_the_groups_were_saved_is_refused()
    {
        var log = Open();
        log.Write(Entries(1, 1, 2));
        log.SaveGroups();
        log.Write(HardState(1, 5, 2));
        log.Seal();
        Files.FlipBit(SegmentPath(1), (FirstFrame + 512 + WalFrameHeader.Size + 3) * 8);
        Assert.Throws<WalDamagedException>(() => Open());
    }

    /// <summary>The entry is still needed, so its segment stays, and everything else continues.</summary>
    [Fact]
    public void Compaction_does_not_stop_the_log_at_a_damaged_entry()
    {
        var log = Open();
        log.Write(Entries(1, 1, 3));
        Files.FlipBit(SegmentPath(1), (FirstFrame + WalFrameHeader.Size + WalRecord.HeadSize + 3) * 8);
        for (ulong i = 1; i <= 40; i++)
        {
            log.Write(Entries(2, i, i, size: 3000));
            log.Write(Start(2, i, 1));
            while (log.RunBackgroundStep() || log.Compact())
            {
            }
        }

        Assert.True(log.IsDamaged);
        Assert.Equal(1UL, log.Index.Segments[0].Number);
        // A checkpoint contains the entries.
        log.Write(Start(1, 3, 1));
        while (log.RunBackgroundStep() || log.Compact() || log.Seal())
        {
        }

        Assert.False(log.IsDamaged);
        Assert.Equal(3UL, Open().Recovery.Groups[1].StartIndex);
    }

    /// <summary>Otherwise the next start would read the damage again.</summary>
    [Fact]
    public void The_log_leaves_a_damaged_segment_although_it_is_the_only_one()
    {
        var log = Open();
        while (log.RunBackgroundStep())
        {
        }

        log.Write(HardState(1, 5, 2));
        log.Write(Entries(1, 1, 3, term: 5));
        log.Seal();
        Files.FlipBit(SegmentPath(1), (FirstFrame + 512 + WalFrameHeader.Size + WalRecord.HeadSize + 3) * 8);
        var reports = 0;
        log.OnDamaged = () => reports++;
        Assert.Contains(log.Reread(), part => part.Damage is not null);
        Assert.Equal(1, reports);
        log.Write(Start(1, 3, 5));
        while (log.RunBackgroundStep() || log.Compact() || log.Seal())
        {
        }

        Assert.False(log.IsDamaged);
        Assert.DoesNotContain(log.Reread(), part => part.Damage is not null);
        Assert.Equal((5UL, 2UL, 3UL), Open().Recovery.Groups[1] is var group ? (group.Term, group.Vote, group.StartIndex) : default);
    }

    private void Erase(long offset, int count)
    {
        for (var i = 0; i < count; i++)
            Files.Corrupt(SegmentPath(1), offset + i, _ => 0);
    }
}
