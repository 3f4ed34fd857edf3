namespace RaftKv.Hosting.Jobs;

/// <summary>The occurrences of a cron expression in a time zone. Immutable.</summary>
/// <remarks>
/// Invariant: a local time that a change of the zone's offset skips or repeats occurs once. Only an expression for all 24 hours follows the
/// clock as it is, and so keeps its intervals (<c>CronScheduleTests</c>).
/// </remarks>
internal sealed class CronSchedule
{
    private const ulong AllHours = (1 << 24) - 1;

    /// <summary>Each date falls on each day of the week within these years.</summary>
    private const int SearchedYears = 40;

    private static readonly TimeSpan Minute = TimeSpan.FromMinutes(1);

    private readonly ulong _minutes, _hours, _days, _months, _weekdays;

    /// <summary>True if both day fields name days. As in crontab, either of them is then enough.</summary>
    private readonly bool _isEitherDay;

    /// <exception cref="FormatException">The expression is wrong, or never occurs.</exception>
    public CronSchedule(string expression, TimeZoneInfo zone)
    {
        var fields = expression.Split(default(char[]), StringSplitOptions.RemoveEmptyEntries);
        if (fields is not [var minute, var hour, var day, var month, var weekday])
            throw new FormatException($"It needs 5 fields, not {fields.Length}: minute, hour, day of month, month and day of week.");
        (_minutes, _hours, _days) = (CronField.Minute.Parse(minute), CronField.Hour.Parse(hour), CronField.Day.Parse(day));
        (_months, _weekdays) = (CronField.Month.Parse(month), CronField.Weekday.Parse(weekday));
        _weekdays |= _weekdays >> 7;
        _isEitherDay = day[0] != '*' && weekday[0] != '*';
        (Expression, Zone) = (string.Join(' ', fields), zone);
        if (!LocalTimesFrom(DateTime.UnixEpoch).Any())
            throw new FormatException($"It never occurs: the month '{month}' has no day of month '{day}'.");
    }

    public string Expression { get; }

    public TimeZoneInfo Zone { get; }

    /// <summary>Returns the first occurrence after a time, in UTC.</summary>
    public DateTimeOffset NextAfter(DateTimeOffset time)
    {
        var (after, repeated) = (time.UtcDateTime, DateTime.MaxValue);
        // If the clocks are about to go back, earlier local times come again.
        var from = after.AddTicks(Math.Min(OffsetAt(after).Ticks, OffsetAt(after.AddDays(1)).Ticks));
        foreach (var local in LocalTimesFrom(from))
        {
            var (first, last) = ToUtc(local);
            if (first > after)
                return new DateTimeOffset(first < repeated ? first.Value : repeated, TimeSpan.Zero);
            if (_hours == AllHours && last > after && last < repeated)
                repeated = last.Value;
        }

        throw new InvalidOperationException($"'{Expression}' does not occur within {SearchedYears} years.");
    }

    /// <summary>Returns the last occurrence after one time and up to another; null if there is none.</summary>
    public DateTimeOffset? LastBetween(DateTimeOffset after, DateTimeOffset until)
    {
        // Looks back in growing steps, because a year can have half a million occurrences.
        for (var span = Minute; ; span *= 2)
        {
            var from = span < until - after ? until - span : after;
            DateTimeOffset? last = null;
            while (NextAfter(last ?? from) is var next && next <= until)
                last = next;
            if (last is not null || from == after)
                return last;
        }
    }

    private static bool Has(ulong bits, int value) => ((bits >> value) & 1) != 0;

    private IEnumerable<DateTime> LocalTimesFrom(DateTime from)
    {
        for (var day = from.Date; day.Year <= from.Year + SearchedYears; day = day.AddDays(1))
        {
            var (isDay, isWeekday) = (Has(_days, day.Day), Has(_weekdays, (int)day.DayOfWeek));
            if (!Has(_months, day.Month) || !(_isEitherDay ? isDay || isWeekday : isDay && isWeekday))
                continue;
            for (var minute = day == from.Date ? (from.Hour * 60) + from.Minute : 0; minute < 24 * 60; minute++)
            {
                if (Has(_hours, minute / 60) && Has(_minutes, minute % 60))
                    yield return day.AddMinutes(minute);
            }
        }
    }

    /// <summary>Returns the first and the last moment at which the zone has a local time. A skipped time has the end of its gap, or none.</summary>
    private (DateTime? First, DateTime? Last) ToUtc(DateTime local)
    {
        var (before, after) = (OffsetAt(local.AddDays(-1)), OffsetAt(local.AddDays(1)));
        var (first, last) = (MomentWith(before), MomentWith(after));
        if ((first ?? last) is not null || _hours == AllHours)
            return (first ?? last, last ?? first);
        var end = local - after;
        while (end < local - before && OffsetAt(end) != after)
            end += Minute;
        return (end, end);

        DateTime? MomentWith(TimeSpan offset) => OffsetAt(local - offset) == offset ? local - offset : null;
    }

    private TimeSpan OffsetAt(DateTime utc) => Zone.GetUtcOffset(new DateTimeOffset(utc.Ticks, TimeSpan.Zero));
}
