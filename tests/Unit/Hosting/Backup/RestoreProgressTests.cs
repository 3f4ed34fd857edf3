using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>The percentage and the time left of a restore that loads records of 1,000 bytes.</summary>
public sealed class RestoreProgressTests
{
    private readonly SteppedTime _clock = new(DateTimeOffset.UnixEpoch);

    /// <summary>Backups of earlier versions lack a number, and the first file of a chain can be far smaller than its last moment.</summary>
    [Theory]
    [InlineData(850_000, 850_000_000)]
    [InlineData(850_000, 0)]
    [InlineData(0, 850_000_000)]
    [InlineData(850_000, 100)]
    public void The_time_left_ignores_the_wait_for_the_first_record(long records, long bytes)
    {
        var reporter = new RestoreReporter(null, new(records, bytes), _clock);
        Load(reporter, pieces: 20, records: 0);
        Assert.Equal("reading the backup", reporter.Latest.ToString());
        Load(reporter, pieces: 25);
        Assert.Equal(825, reporter.Latest.TimeLeft!.Value.TotalSeconds, tolerance: 1);
        Assert.Equal("2 %, about 14 min left: 25 MB of about 850 MB are loaded", RestoreStatus.Of(reporter.Latest).ToProgress().ToString());
    }

    [Fact]
    public void The_time_left_follows_the_present_rate_and_is_unknown_during_an_obstacle()
    {
        var reporter = new RestoreReporter(null, new(850_000, 850_000_000), _clock);
        Load(reporter, pieces: 500);
        Load(reporter, pieces: 100, records: 50);
        Assert.Equal(6_900, reporter.Latest.TimeLeft!.Value.TotalSeconds, tolerance: 1);
        reporter.ReportObstacle("the disk is full");
        Assert.Equal(("59 %: waiting: the disk is full", "59 %: waiting"), (reporter.Latest.ToString(), reporter.Latest.Summarize()));
    }

    [Fact]
    public void The_percentage_stays_when_the_total_grows_and_reaches_100_after_the_comparison()
    {
        var reporter = new RestoreReporter(null, new(4_000, 0), _clock);
        Load(reporter, pieces: 2);
        reporter.AddLoaded(new(2_000, 8_000_000), 2_000, 8_000_000);
        Assert.Equal(99, reporter.Latest.Percent);
        reporter.BeginComparing();
        Assert.Equal("99 %: comparing 10 MB with the backup", RestoreStatus.Of(reporter.Latest).ToProgress().ToString());
        reporter.BeginCompleting();
        Assert.Equal("100 %: completing", reporter.Latest.ToString());

        reporter = new RestoreReporter(null, new(10_000, 2_000_000), _clock);
        Load(reporter, pieces: 2);
        var before = reporter.Latest.Percent;
        Load(reporter, pieces: 1);
        Assert.Equal((before, 10_000_000), (reporter.Latest.Percent, reporter.Latest.TotalBytes));
    }

    [Fact]
    public void A_backup_without_any_size_gets_no_estimate()
    {
        var reporter = new RestoreReporter(null, default, _clock);
        Load(reporter, pieces: 5);
        Assert.Equal("5 MB are loaded", reporter.Latest.ToString());
    }

    /// <summary>Loads one piece a second.</summary>
    private void Load(RestoreReporter reporter, int pieces, int records = 1_000)
    {
        for (var i = 0; i < pieces; i++)
        {
            _clock.Advance(TimeSpan.FromSeconds(1));
            reporter.AddLoaded(new(records, records * 1_000L), records, records * 1_000L);
        }
    }
}
