using System.Globalization;
using Cronos;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Hosting;
using RaftKv.Hosting.Jobs;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Jobs;

public sealed class CronScheduleTests
{
    private static readonly string[] Zones = ["Europe/Berlin", "America/New_York", "America/Havana", "Australia/Lord_Howe", "America/Santiago"];

    [SkippableTheory]
    [InlineData("30 2 * * *", "2027-03-27T12:00+01", "03-28 03:00+02, 03-29 02:30+02")]
    [InlineData("30 2 * * *", "2027-10-30T12:00+02", "10-31 02:30+02, 11-01 02:30+01")]
    [InlineData("30 2 * * *", "2027-10-31T02:10+01", "11-01 02:30+01")]
    [InlineData("*/30 2,3 * * *", "2027-03-28T00:00+01", "03-28 03:00+02, 03-28 03:30+02, 03-29 02:00+02")]
    [InlineData("30 * * * *", "2027-03-28T01:00+01", "03-28 01:30+01, 03-28 03:30+02")]
    [InlineData("30 * * * *", "2027-10-31T02:00+02", "10-31 02:30+02, 10-31 02:30+01, 10-31 03:30+01")]
    [InlineData("* * * * *", "2027-10-31T02:58+02", "10-31 02:59+02, 10-31 02:00+01, 10-31 02:01+01")]
    [InlineData("0 0 13 * fri", "2027-01-02T00:00+01", "01-08 00:00+01, 01-13 00:00+01, 01-15 00:00+01")]
    [InlineData("0 0 */2 * MON", "2027-01-02T00:00+01", "01-11 00:00+01, 01-25 00:00+01")]
    [InlineData(" 0\t0  * * SAT-SUN ", "2027-01-01T00:00+01", "01-02 00:00+01, 01-03 00:00+01, 01-09 00:00+01")]
    [InlineData("0 0 29 FEB */7", "2089-01-01T00:00+01", "02-29 00:00+01")]
    public void An_expression_occurs_in_Berlin(string expression, string after, string expected)
    {
        var cron = new CronSchedule(expression, FindZone("Europe/Berlin"));
        var time = DateTimeOffset.Parse($"{after}:00", CultureInfo.InvariantCulture);
        foreach (var next in expected.Split(", "))
        {
            time = cron.NextAfter(time);
            Assert.Equal(next, TimeZoneInfo.ConvertTime(time, cron.Zone).ToString("MM-dd HH:mmzz", CultureInfo.InvariantCulture));
        }
    }

    [Theory]
    [InlineData("", "5 fields, not 0")]
    [InlineData("0 30 2 * * *", "5 fields, not 6")]
    [InlineData("60 * * * *", "minute has the value '60'; allowed: 0 to 59.")]
    [InlineData("1,,2 * * * *", "minute has the value ''")]
    [InlineData("*/0 * * * *", "minute has the step '0'")]
    [InlineData("*/90 * * * *", "minute has the step '90'")]
    [InlineData("* -1 * * *", "hour has the value ''")]
    [InlineData("* 22-2 * * *", "hour has the range '22-2'")]
    [InlineData("* * 0 * *", "day of month has the value '0'")]
    [InlineData("* * * MON *", "month has the value 'MON'; allowed: 1 to 12, or JAN to DEC.")]
    [InlineData("* * * * 99999999999", "day of week has the value")]
    [InlineData("0 0 30,31 feb *", "never occurs")]
    public void A_wrong_expression_fails_at_registration(string cron, string expected) =>
        Assert.Contains(expected, Assert.Throws<ArgumentException>(nameof(cron), () => Register(cron, "UTC")).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("Europe/Bonn")]
    [InlineData("Europe")]
    [InlineData("")]
    public void A_wrong_zone_fails_at_registration(string timeZone) =>
        Assert.Throws<ArgumentException>(nameof(timeZone), () => Register("* * * * *", timeZone));

    [Fact]
    public void The_last_occurrence_excludes_the_start_and_includes_the_end()
    {
        var (cron, midnight) = (new CronSchedule("0,1 0 * * *", TimeZoneInfo.Utc), DateTimeOffset.UnixEpoch.AddYears(60));
        Assert.Equal(midnight.AddMinutes(1), cron.LastBetween(DateTimeOffset.UnixEpoch, midnight.AddHours(23)));
        Assert.Equal(midnight, cron.LastBetween(DateTimeOffset.UnixEpoch, midnight));
        Assert.Null(cron.LastBetween(midnight.AddMinutes(1), midnight.AddHours(23)));
        Assert.Null(cron.LastBetween(midnight.AddYears(1), midnight));
    }

    /// <summary>Cronos needs both day fields to match, so it gets an expression for each.</summary>
    [Fact]
    public void Fields_mean_the_same_as_in_Cronos()
    {
        foreach (var seed in CaseCount.Seeds(500))
        {
            var random = new Random((int)seed);
            var (time, day) = ($"{Field(random, 0, 59)} {Field(random, 0, 23)}", Field(random, 1, 28));
            var month = Field(random, 1, 12, "jan FEB Mar APR MAY JUN JUL AUG SEP OCT NOV DEC");
            var weekday = Field(random, 0, 6, "sun MON Tue WED THU FRI SAT");
            var expression = $"{time} {day} {month} {weekday}";
            string[] parts = day[0] == '*' || weekday[0] == '*' ? [expression] : [$"{time} {day} {month} *", $"{time} * {month} {weekday}"];
            var after = DateTimeOffset.UnixEpoch.AddYears(55).AddSeconds(random.Next(300_000_000));
            Compare(seed, new CronSchedule(expression, TimeZoneInfo.Utc), after,
                from => parts.Min(part => CronExpression.Parse(part).GetNextOccurrence(from, TimeZoneInfo.Utc)));
        }
    }

    /// <summary>
    /// Cronos repeats an hour for every range or step, so it gets lists. It also makes up for a skipped time of an hourly expression.
    /// </summary>
    [SkippableFact]
    public void Daylight_saving_is_the_same_as_in_Cronos()
    {
        foreach (var seed in CaseCount.Seeds(500))
        {
            var random = new Random((int)seed);
            var zone = FindZone(Zones[random.Next(Zones.Length)]);
            int[] minutes = [random.Next(4) * 15, random.Next(60)];
            var hours = random.Next(3) == 0 ? "*" : $"{random.Next(4)},{(random.Next(5) + 23) % 24}";
            var cron = new CronSchedule($"{minutes[0]},{minutes[1]} {hours} * * *", zone);
            var other = CronExpression.Parse(cron.Expression);
            var change = DateTimeOffset.UnixEpoch.AddYears(55).AddDays(random.Next(3000));
            foreach (var step in new[] { TimeSpan.FromDays(7), TimeSpan.FromHours(1) })
            {
                while (zone.GetUtcOffset(change) == zone.GetUtcOffset(change + step))
                    change += step;
            }

            Compare(seed, cron, change.AddSeconds(random.Next(-10_000, 7_000)), from =>
            {
                var next = other.GetNextOccurrence(from, zone)!.Value;
                return hours == "*" && !minutes.Contains(next.Minute) ? other.GetNextOccurrence(next, zone) : next;
            });
        }
    }

    private static void Compare(ulong seed, CronSchedule cron, DateTimeOffset after, Func<DateTimeOffset, DateTimeOffset?> expected)
    {
        for (var i = 0; i < 6; i++)
        {
            var next = cron.NextAfter(after);
            if (next != expected(after))
                Assert.Fail($"Seed {seed}: '{cron.Expression}' in {cron.Zone.Id} after {after:u} is {next:u}, not {expected(after):u}.");
            after = next;
        }
    }

    private static string Field(Random random, int least, int most, string? names = null)
    {
        return random.Next(4) switch
        {
            0 => "*",
            1 => $"*/{random.Next(1, most)}",
            _ => string.Join(',', Enumerable.Range(0, random.Next(1, 4)).Select(_ => Item(random.Next(least, most + 1)))),
        };

        string Item(int first) => random.Next(4) switch
        {
            0 => Value(first),
            1 => $"{Value(first)}/{random.Next(1, most)}",
            2 => $"{Value(first)}-{Value(random.Next(first, most + 1))}",
            _ => $"{Value(first)}-{Value(random.Next(first, most + 1))}/{random.Next(1, most)}",
        };

        string Value(int value) => names is not null && random.Next(2) == 0 ? names.Split(' ')[value - least] : $"{value}";
    }

    private static void Register(string cron, string zone) =>
        new ServiceCollection().AddRaftKvSchedule("job", cron, zone, (_, _, _) => Task.CompletedTask);

    private static TimeZoneInfo FindZone(string id) =>
        TimeZoneInfo.TryFindSystemTimeZoneById(id, out var zone) ? zone : throw new SkipException($"the system has no time zone {id}");
}
