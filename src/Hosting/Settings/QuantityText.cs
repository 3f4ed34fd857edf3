using System.Globalization;

namespace RaftKv.Hosting.Settings;

/// <summary>Writes sizes and times with their units: 64 MiB, 1 GB, 300 ms, 10 min.</summary>
internal static class QuantityText
{
    /// <summary>Units of sizes, in bytes.</summary>
    public static readonly (string Name, long Size)[] ByteUnits =
    [
        ("TiB", 1L << 40), ("GiB", 1L << 30), ("MiB", 1L << 20), ("KiB", 1L << 10),
        ("TB", 1_000_000_000_000), ("GB", 1_000_000_000), ("MB", 1_000_000), ("kB", 1_000), ("bytes", 1),
    ];

    /// <summary>Units of times, in ticks.</summary>
    public static readonly (string Name, long Size)[] TimeUnits =
    [
        ("days", TimeSpan.TicksPerDay), ("h", TimeSpan.TicksPerHour), ("min", TimeSpan.TicksPerMinute),
        ("s", TimeSpan.TicksPerSecond), ("ms", TimeSpan.TicksPerMillisecond),
    ];

    /// <summary>Returns a size in the largest unit of which it is a whole number.</summary>
    public static string OfBytes(long bytes) => bytes == 1 ? "1 byte" : Write(bytes, ByteUnits);

    /// <summary>
    /// Returns a time in the largest unit of which it is a whole number; in milliseconds with a fraction if there is
    /// none.
    /// </summary>
    public static string OfTime(TimeSpan time) => time.Ticks % TimeSpan.TicksPerMillisecond == 0
        ? Write(time.Ticks, TimeUnits) : string.Create(CultureInfo.InvariantCulture, $"{time.TotalMilliseconds} ms");

    /// <summary>Describes an estimated time, rounded up: 40 s, 12 min, 2 h 5 min, 9 days.</summary>
    public static string RoundTime(TimeSpan time) => (long)Math.Ceiling(time.TotalMinutes) switch
    {
        <= 2 => $"{(long)Math.Ceiling(time.TotalSeconds)} s",
        <= 120 and var minutes => $"{minutes} min",
        <= 72 * 60 and var minutes => $"{minutes / 60} h {minutes % 60} min",
        _ => $"{(long)Math.Ceiling(time.TotalDays)} days",
    };

    private static string Write(long number, (string Name, long Size)[] units)
    {
        if (number == 0)
            return "0";
        var (name, size) = units.Where(u => number % u.Size == 0).MaxBy(u => u.Size);
        return string.Create(CultureInfo.InvariantCulture, $"{number / size} {name}");
    }
}
