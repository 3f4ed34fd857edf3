using System.Globalization;
using System.Text.RegularExpressions;

namespace RaftKv.Hosting.Backup;

/// <summary>The parts of a name from <see cref="Of"/>. They are all that is known of a file without a readable header.</summary>
/// <param name="Time">The moment, in whole seconds.</param>
/// <param name="Id">The first digits of the backup's id.</param>
internal sealed partial record BackupName(DateTimeOffset Time, string Id)
{
    /// <summary>Returns the name of a backup's file. Names sort by time and are legal on all operating systems.</summary>
    public static string Of(BackupHeader header) => string.Create(CultureInfo.InvariantCulture,
        $"{header.Time.UtcDateTime:yyyy-MM-dd'T'HH-mm-ss'Z'}-{(header.Previous is null ? "full" : "changes")}-{header.Id.ToString("N")[..8]}")
        + BackupFormat.Extension;

    /// <summary>Returns the beginning that the names have in the ten minutes of a time, such as those from 10:20 to 10:29.</summary>
    public static string StartAt(DateTimeOffset time) => time.UtcDateTime.ToString("yyyy-MM-dd'T'HH-mm", CultureInfo.InvariantCulture)[..^1];

    /// <summary>Returns null for a file that was renamed.</summary>
    public static BackupName? TryRead(string name) => Form().Match(name) is { Success: true } match && DateTimeOffset.TryParseExact(
        match.Groups["time"].Value, "yyyy-MM-dd'T'HH-mm-ss", CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out var time)
        ? new(time, match.Groups["id"].Value) : null;

    public bool HasId(Guid? id) => id?.ToString("N").StartsWith(Id, StringComparison.Ordinal) == true;

    [GeneratedRegex("(?<time>[0-9T-]{19})Z-(?:full|changes)-(?<id>[0-9a-f]{8})")]
    private static partial Regex Form();
}
