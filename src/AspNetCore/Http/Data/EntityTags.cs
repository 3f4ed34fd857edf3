using System.Globalization;
using Microsoft.Extensions.Primitives;
using Microsoft.Net.Http.Headers;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// The value of <c>If-Match</c> or <c>If-None-Match</c>: * or a list of tags (RFC 9110, section 8.8.3). The tag of a key is its revision.
/// </summary>
/// <remarks>
/// A proxy that compresses changes "17" to W/"17" or "17-gzip". Both stand for revision 17. RFC 9110 lets no weak tag match in
/// <c>If-Match</c>, because its content may have changed. But a node sends only strong tags, and each change has a new revision.
/// </remarks>
/// <param name="IsAny">True for *.</param>
/// <param name="Revisions">The revisions in the list. Other tags match no key.</param>
internal sealed record EntityTags(bool IsAny, IReadOnlyList<ulong> Revisions)
{
    private static readonly string[] Codings = ["gzip", "br", "zstd", "deflate"];

    // Each tag of If-Match is looked up in If-None-Match.
    private readonly ulong[] _sorted = [.. Revisions.Order()];

    /// <summary>Returns null for a header that is missing, empty or malformed. The quotes around a single revision can be omitted.</summary>
    public static EntityTags? Parse(StringValues header)
    {
        if (header.Count == 0)
            return null;
        if (ParseRevision(header.ToString().Trim()) is > 0 and var revision)
            return new EntityTags(false, [revision]);
        if (!EntityTagHeaderValue.TryParseStrictList(header, out var tags) || tags.Count == 0)
            return null;
        if (tags.Contains(EntityTagHeaderValue.Any))
            return tags.Count == 1 ? new EntityTags(true, []) : null;
        // The client means *. As a tag it would match no key, so a write with If-None-Match would overwrite any value.
        if (tags.Any(tag => tag.Tag.ToString() == "\"*\""))
            return null;
        return new EntityTags(false, [.. tags.Select(RevisionOf).Where(r => r > 0)]);
    }

    /// <summary>True if a key with this revision matches. An absent key, with revision 0, never does.</summary>
    public bool Matches(ulong revision) => revision > 0 && (IsAny || Array.BinarySearch(_sorted, revision) >= 0);

    private static ulong RevisionOf(EntityTagHeaderValue tag) => tag.Tag.ToString().Trim('"').Split('-') switch
    {
        [var digits] => ParseRevision(digits),
        [var digits, var coding] when Codings.Contains(coding) => ParseRevision(digits),
        _ => 0,
    };

    private static ulong ParseRevision(string digits) =>
        ulong.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out var revision) ? revision : 0;
}
