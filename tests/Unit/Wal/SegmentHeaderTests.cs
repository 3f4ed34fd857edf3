using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Log;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Wal;

/// <summary>Damaged headers. Segment 1 has entries, segment 2 is the current one and has the vote, and segments 3 and 4 are spare.</summary>
public class SegmentHeaderTests : WalFixture
{
    private const int InIdentity = 20, InKey = 60;

    [Theory]
    [InlineData(1, InIdentity)]
    [InlineData(2, InIdentity)]
    [InlineData(3, InIdentity)]
    [InlineData(4, InIdentity)]
    [InlineData(3, InKey)]
    [InlineData(3, WalSegmentHeader.Size + 9)]
    public void A_start_repairs_a_changed_bit_and_loses_nothing(ulong segment, int offset)
    {
        Fill();
        Files.FlipBit(SegmentPath(segment), offset * 8);
        var log = Open();
        Assert.Equal(offset == InIdentity || (offset == InKey && Keys is not null), log.Recovery.RepairedDamage is not null);
        Continue(log, start: 0);
        Assert.Null(Open().Recovery.RepairedDamage);
    }

    [Theory]
    [InlineData(1, InIdentity)]
    [InlineData(2, InKey)]
    [InlineData(3, InKey)]
    [InlineData(4, InIdentity)]
    [InlineData(3, WalSegmentHeader.Size + 9)]
    public void A_running_log_finds_the_damage_and_gets_rid_of_it(ulong segment, int offset)
    {
        var log = Fill();
        Files.FlipBit(SegmentPath(segment), offset * 8);
        Assert.Contains(SegmentPath(segment), Assert.Single(log.Reread(), part => part.Damage is not null).Damage, StringComparison.Ordinal);
        log.Write(Start(1, 1, 1));
        Settle(log);
        Assert.DoesNotContain(log.Reread(), part => part.Damage is not null);
        Assert.Null(Open().Recovery.RepairedDamage);
        Continue(Open(), start: 1);
    }

    [Fact]
    public void A_damaged_spare_segment_is_repaired_before_the_log_takes_it()
    {
        var log = Fill();
        Files.FlipBit(SegmentPath(3), InKey * 8);
        Assert.Single(log.Reread(), part => part.Damage is not null);
        Continue(log, start: 0);
    }

    /// <summary>An encrypted segment loses its key, and so all its records.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void An_unreadable_header_of_the_current_segment_never_loses_the_vote(bool areGroupsSaved)
    {
        var log = Fill();
        if (areGroupsSaved)
            log.SaveGroups();
        Files.SpoilSector(SegmentPath(2), 0);
        Assert.Equal(Keys is not null, WriteAheadLog.IsEncrypted(Files, Home));
        if (Keys is not null && !areGroupsSaved)
            Assert.Throws<WalDamagedException>(() => Open());
        else
            Continue(Open(), start: Keys is null ? 0UL : 2);
    }

    [Theory]
    [InlineData("zeros")]
    [InlineData("ones")]
    [InlineData("spare")]
    [InlineData("nothing")]
    public void A_current_segment_whose_content_was_replaced_is_not_taken_for_a_spare_one(string content)
    {
        Fill();
        using var file = Files.Open(SegmentPath(2), RaftKv.Engine.Io.OpenMode.Existing);
        var bytes = Files.ReadAll(SegmentPath(3));
        if (content != "spare")
            Array.Fill(bytes, content == "ones" ? byte.MaxValue : (byte)0);
        file.Write(0, bytes);
        if (content == "nothing")
            file.SetLength(0);
        Assert.Throws<WalDamagedException>(() => Open());
    }

    [Fact]
    public void An_erased_segment_behind_a_spare_one_is_prepared_again()
    {
        Fill();
        for (var i = 0; i < WalSegmentHeader.Size; i++)
            Files.Corrupt(SegmentPath(4), i, _ => 0);
        Continue(Open(), start: 0);
    }

    [Fact]
    public void A_new_header_becomes_durable_although_a_sync_of_the_repair_has_failed()
    {
        for (var sync = 1; sync <= 8; sync++)
        {
            Files = new SimulatedFileSystem("/node");
            Fill();
            Files.FlipBit(SegmentPath(3), InIdentity * 8);
            Files.FlipBit(SegmentPath(3), InKey * 8);
            Files.FailSync(sync);
            Assert.Throws<IOException>(() => Open());
            Files = Files.Kill((ulong)sync);
            Continue(Open(), start: 0);
        }
    }

    private WriteAheadLog Fill()
    {
        var log = Open();
        log.Write(Entries(1, 1, 1, size: 7000));
        log.Write(Entries(1, 2, 2, size: 7000));
        log.Write(HardState(1, 5, 2));
        Settle(log);
        Assert.Equal(2UL, log.Index.Segments[^1].Number);
        return log;
    }

    /// <summary>Writes to both spare segments, and checks the log after a power cut.</summary>
    private void Continue(WriteAheadLog log, ulong start)
    {
        for (ulong i = 3; i <= 5; i++)
            log.Write(Entries(1, i, i, size: 7000));
        Files = Files.Crash(1);
        log = Open();
        Assert.Equal((5UL, 2UL, start), log.Recovery.Groups[1] is var group ? (group.Term, group.Vote, group.StartIndex) : default);
        Assert.All(Read(log, 1, start + 1, 5), e => Assert.Equal(Payload(1, e.Index, 1, 7000), e.Payload.ToArray()));
    }

    private static void Settle(WriteAheadLog log)
    {
        while (log.RunBackgroundStep() || log.Compact() || log.Seal())
        {
        }
    }
}
