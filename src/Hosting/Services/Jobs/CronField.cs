using System.Globalization;

namespace RaftKv.Hosting.Jobs;

/// <summary>One of the five fields of a cron expression.</summary>
/// <param name="name">Name of the field in messages.</param>
/// <param name="least">Smallest value.</param>
/// <param name="most">Greatest value.</param>
/// <param name="names">Names of the values, from the smallest on.</param>
internal sealed class CronField(string name, int least, int most, params string[] names)
{
    public static CronField Minute { get; } = new("minute", 0, 59);

    public static CronField Hour { get; } = new("hour", 0, 23);

    public static CronField Day { get; } = new("day of month", 1, 31);

    public static CronField Month { get; } = new("month", 1, 12, "JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC");

    /// <summary>Both 0 and 7 are Sunday.</summary>
    public static CronField Weekday { get; } = new("day of week", 0, 7, "SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT");

    /// <summary>Returns a bit for each value of a list such as <c>1,10-20/5</c>.</summary>
    /// <exception cref="FormatException">The text is wrong. The message names this field.</exception>
    public ulong Parse(string text)
    {
        var bits = 0UL;
        foreach (var item in text.Split(','))
        {
            var parts = item.Split('/', 2);
            var (first, last) = parts[0].Split('-', 2) switch
            {
                ["*"] => (least, most),
                [var from, var to] => (ParseValue(from), ParseValue(to)),
                _ => (ParseValue(parts[0]), parts.Length == 2 ? most : ParseValue(parts[0])),
            };
            // SAT-SUN ends with the Sunday that is 7.
            if (this == Weekday && last == 0 && first > 0)
                last = most;
            if (first > last)
                throw new FormatException($"The {name} has the range '{parts[0]}', which runs backwards; write it as two ranges.");
            var step = 1;
            if (parts.Length == 2 && !TryParseNumber(parts[1], 1, most, out step))
                throw new FormatException($"The {name} has the step '{parts[1]}'; allowed: 1 to {most}.");
            for (var value = first; value <= last; value += step)
                bits |= 1UL << value;
        }

        return bits;
    }

    private static bool TryParseNumber(string text, int from, int to, out int number) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out number) && number >= from && number <= to;

    private int ParseValue(string text)
    {
        if (Array.FindIndex(names, known => known.Equals(text, StringComparison.OrdinalIgnoreCase)) is >= 0 and var index)
            return least + index;
        return TryParseNumber(text, least, most, out var number) ? number : throw new FormatException(
            $"The {name} has the value '{text}'; allowed: {least} to {most}{(names.Length > 0 ? $", or {names[0]} to {names[^1]}" : "")}.");
    }
}
