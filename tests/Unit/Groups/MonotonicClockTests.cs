using RaftKv.Consensus.Groups.Clock;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

[Trait(Tier.Name, Tier.Gate)]
public sealed class MonotonicClockTests
{
    [Fact]
    public void Time_never_goes_backwards_and_advances()
    {
        var clock = MonotonicClock.Instance;
        var first = clock.Now;
        var last = first;
        for (var i = 0; i < 100_000; i++)
        {
            var now = clock.Now;
            Assert.True(now >= last, $"{now} after {last}");
            last = now;
        }

        Assert.True(last > first);
    }

    [SkippableFact]
    public void The_clock_counts_nanoseconds_since_boot_where_the_system_provides_that()
    {
        Skip.IfNot(File.Exists("/proc/uptime"), "the system has no /proc/uptime");
        var uptime = double.Parse(File.ReadAllText("/proc/uptime").Split(' ')[0], System.Globalization.CultureInfo.InvariantCulture);
        Assert.InRange(MonotonicClock.Instance.Now / 1e9, uptime - 1, uptime + 60);
    }

    [Fact]
    public void Wall_time_is_in_milliseconds() =>
        Assert.InRange(MonotonicClock.Instance.UnixMilliseconds, 1_700_000_000_000, 10_000_000_000_000);
}
