namespace RaftKv.Hosting.Settings;

/// <summary>A place in an object store, such as s3://bucket/prefix. A URL has no credentials, so logs can show it.</summary>
/// <param name="Scheme">Names the kind of store, in lower case.</param>
/// <param name="Bucket">The bucket, or Azure's container.</param>
/// <param name="Key">The rest, without slashes at its ends. It is taken literally, as the tools of the stores do.</param>
internal sealed record BackupUrl(string Scheme, string Bucket, string Key)
{
    private const string Separator = "://";

    /// <summary>True if a text begins with a scheme. A single letter is a drive of Windows.</summary>
    public static bool IsUrl(string text) =>
        text.IndexOf(Separator, StringComparison.Ordinal) is > 1 and var end && text[..end].TrimStart().All(char.IsAsciiLetterOrDigit);

    /// <summary>Returns a checked URL, or a path as <see cref="HomePath"/> does.</summary>
    /// <exception cref="ArgumentException">The text is neither.</exception>
    public static string Resolve(string text, string option) => IsUrl(text) ? Parse(text, option).ToString() : HomePath.Resolve(text, option);

    /// <summary>Reads a text for which <see cref="IsUrl"/> is true.</summary>
    /// <exception cref="ArgumentException">The URL is not allowed. The message does not repeat it, because it can have a secret.</exception>
    public static BackupUrl Parse(string text, string option)
    {
        var halves = text.Trim().Split(Separator, 2);
        var names = halves[1].TrimEnd('/').Split('/');
        var isAllowed = names[0].All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.' or '_')
            && names.All(name => name is not ("" or "." or "..") && !name.Any(c => char.IsControl(c) || c is '?' or '#' or '\\' or '$' or '%'));
        return isAllowed ? new(halves[0].ToLowerInvariant(), names[0], string.Join('/', names[1..])) : throw new ArgumentException(
            $"{option} is a wrong URL; allowed: s3://BUCKET/PREFIX or azblob://CONTAINER/PREFIX, without credentials, port, query or variables.");
    }

    public override string ToString() => $"{Scheme}{Separator}{Bucket}/{Key}".TrimEnd('/');
}
