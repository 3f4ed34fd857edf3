using System.Text;
using System.Text.Unicode;
using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>Reads the keys under a prefix, and converts them to settings.</summary>
internal static class SettingsScan
{
    public const int MaxKeys = 5_000, MaxBytes = 1 << 20;

    private const int MaxScans = 4;

    /// <summary>Returns the keys in byte order; null if they exceed a limit.</summary>
    /// <remarks>
    /// A transaction can take effect between two pages or partitions of a scan. Two equal scans in a row show the keys as of one moment.
    /// If the keys keep changing, the last scan counts.
    /// </remarks>
    public static async Task<List<KeyEntry>?> ReadAsync(Func<ScanOptions, IAsyncEnumerable<KeyEntry>> scan, ReadConsistency consistency)
    {
        // Collections count for the limit, so that it also bounds the time of a scan.
        var options = new ScanOptions { Consistency = consistency, IncludeCollections = true, PageSize = ScanOptions.DefaultPageSize };
        List<KeyEntry>? earlier = null;
        for (var scans = 1; ; scans++)
        {
            var (keys, bytes) = (new List<KeyEntry>(), 0L);
            await foreach (var key in scan(options).ConfigureAwait(false))
            {
                keys.Add(key);
                bytes += key.Key.Length + key.Entry.Value.Length;
                if (keys.Count > MaxKeys || bytes > MaxBytes)
                    return null;
            }

            if (scans == MaxScans || AreSame(earlier, keys))
                return keys;
            earlier = keys;
        }
    }

    /// <summary>Returns the settings among the keys.</summary>
    /// <param name="keys">Keys in byte order.</param>
    /// <param name="prefixLength">Bytes before the name of a setting.</param>
    /// <param name="skipped">Each key that is no setting, with the reason and without its value.</param>
    public static Dictionary<string, string?> ToSettings(List<KeyEntry> keys, int prefixLength, out List<string> skipped)
    {
        var settings = new Dictionary<string, string?>(keys.Count, StringComparer.OrdinalIgnoreCase);
        skipped = [];
        foreach (var (key, entry) in keys)
        {
            var name = key.Span[prefixLength..];
            var reason = name.IsEmpty ? "has no name after the prefix"
                : entry.Kind != KeyKind.Value ? "is a collection"
                : !Utf8.IsValid(name) || !Utf8.IsValid(entry.Value.Span) ? "or its value is not UTF-8"
                : !settings.TryAdd(Encoding.UTF8.GetString(name), entry.Text) ? "differs from another key only in case"
                : null;
            if (reason is not null)
                skipped.Add($"'{PrintableText.OfKey(key.Span)}' {reason}");
        }

        return settings;
    }

    /// <summary>True if two scans have found the same keys at the same revisions.</summary>
    private static bool AreSame(List<KeyEntry>? a, List<KeyEntry> b) => a?.Count == b.Count && a.Zip(b, IsSame).All(static isSame => isSame);

    private static bool IsSame(KeyEntry a, KeyEntry b) => a.Entry.Revision == b.Entry.Revision && a.Key.Span.SequenceEqual(b.Key.Span);
}
