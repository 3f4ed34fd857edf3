using System.Globalization;

namespace RaftKv.Hosting.Settings;

/// <summary>Reads and writes points in time as operators write them. A time without a zone is local time.</summary>
internal static class TimeText
{
    public const string Examples = "'2026-12-22 18:00' (local time), 2026-12-22T18:00Z or '10m ago'";

    private static readonly string[] Formats =
    [
        .. from date in new[] { "yyyy-MM-dd", "yyyy/MM/dd" }
           from between in new[] { " ", "'T'", "'t'" }
           from time in new[] { "H:mm", "H:mm:ss", "H:mm:ss.FFFFFFF" }
           from zone in new[] { "", "K", " K", "zzz", " zzz" }
           select date + between + time + zone,
    ];

    /// <summary>Returns the time in a text; null if the text is no time.</summary>
    public static DateTimeOffset? TryRead(string text, DateTimeOffset now)
    {
        text = text.Trim();
        if (text.EndsWith("ago", StringComparison.OrdinalIgnoreCase))
            return Quantity.TryReadTime(text[..^3], TimeSpan.Zero, out var ago) && ago < now - DateTimeOffset.UnixEpoch ? now - ago : null;
        if (text.EndsWith("UTC", StringComparison.OrdinalIgnoreCase) || text.EndsWith("GMT", StringComparison.OrdinalIgnoreCase))
            text = text[..^3].TrimEnd() + "Z";
        if (text.EndsWith('z'))
            text = text[..^1] + "Z";
        return DateTimeOffset.TryParseExact(text, Formats, CultureInfo.InvariantCulture, DateTimeStyles.AssumeLocal, out var time) ? time : null;
    }

    /// <summary>Returns the local time in whole seconds.</summary>
    public static string Of(DateTimeOffset time) => time.ToLocalTime().ToString("yyyy-MM-dd HH:mm:ss zzz", CultureInfo.InvariantCulture);

    /// <summary>Returns a text from which <see cref="TryRead"/> reads the same time.</summary>
    public static string Exact(DateTimeOffset time) => time.ToLocalTime().ToString("yyyy-MM-dd HH:mm:ss.FFFFFFF zzz", CultureInfo.InvariantCulture);
}
