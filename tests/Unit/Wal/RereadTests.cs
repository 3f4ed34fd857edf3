using RaftKv.Engine.Wal.Format;
using Xunit;

namespace RaftKv.Tests.Unit.Wal;

/// <summary>Reading the log again finds changed frames, whatever the state of the segment.</summary>
public sealed class RereadTests : WalFixture
{
    [Fact]
    public void A_changed_frame_is_found_and_the_others_are_not_reported()
    {
        var log = Open();
        log.Write(Entries(1, 1, 2));
        log.Write(Entries(1, 3, 4));
        log.Write(Entries(1, 5, 6));
        Assert.DoesNotContain(log.Reread(), part => part.Damage is not null);
        Files.FlipBit(SegmentPath(1), (WalSegmentHeader.Size + 512 + 60) * 8);
        var damage = Assert.Single(log.Reread(), part => part.Damage is not null).Damage;
        Assert.Contains($"offset {WalSegmentHeader.Size + 512}", damage, StringComparison.Ordinal);
    }

    [Fact]
    public void A_pass_ends_although_the_log_grows_faster_than_it_is_read()
    {
        var log = Open();
        log.Write(Entries(1, 1, 1));
        var last = 1UL;
        foreach (var part in log.Reread())
        {
            Assert.Null(part.Damage);
            Assert.InRange(++last, 2UL, 10UL);
            log.Write(Entries(1, last, last, size: 12_000));
        }
    }

    [Fact]
    public void A_segment_that_leaves_the_log_meanwhile_is_skipped()
    {
        var log = Open();
        for (ulong i = 1; log.Statistics.Segments < 3; i++)
            log.Write(Entries(1, i, i, size: 1400));
        using var parts = log.Reread().GetEnumerator();
        Assert.True(parts.MoveNext());
        var last = log.Index.Segments[^1].Number;
        lock (log.Index.Gate)
            Assert.All(log.Index.Segments, s => Assert.Equal(0, s.Pins));
        while (parts.MoveNext())
            Assert.Null(parts.Current.Damage);
        Assert.Equal(last, log.Index.Segments[^1].Number);
    }
}
