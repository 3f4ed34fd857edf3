using System.Globalization;
using Microsoft.Net.Http.Headers;
using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Condition of a request in the headers <c>If-Match</c> and <c>If-None-Match</c> (RFC 9110, section 13.1). Revision 0 stands for a
/// key that does not exist.
/// </summary>
/// <param name="Required">Tags of <c>If-Match</c>; null without the header.</param>
/// <param name="Excluded">Tags of <c>If-None-Match</c>; null without the header.</param>
internal readonly record struct KeyCondition(EntityTags? Required, EntityTags? Excluded)
{
    public static readonly RouteParameter Match =
        new(HeaderNames.IfMatch, typeof(string), "ETags of which the key must have one, or * for any key that exists.") { IsHeader = true };

    public static readonly RouteParameter NoneMatch =
        new(HeaderNames.IfNoneMatch, typeof(string), "ETags that the key must not have, or * for a key that must not exist.") { IsHeader = true };

    /// <summary>No key has this revision.</summary>
    private const ulong NoRevision = long.MaxValue;

    /// <summary>The condition, if it does not depend on the revision of the key; otherwise null.</summary>
    public WriteCondition? Presence => (Required, Excluded) switch
    {
        (null, null) => WriteCondition.None,
        ({ IsAny: true }, null) => WriteCondition.IfPresent,
        (null, { IsAny: true }) => WriteCondition.IfAbsent,
        _ => null,
    };

    /// <summary>Reads the condition of a write.</summary>
    /// <exception cref="ArgumentException">A header is malformed.</exception>
    public static KeyCondition Read(HttpContext context) => new(Read(context, HeaderNames.IfMatch), Read(context, HeaderNames.IfNoneMatch));

    /// <summary>Reads the condition of a GET, which ignores a malformed header.</summary>
    public static KeyCondition ReadForGet(HttpContext context) =>
        new(EntityTags.Parse(context.Request.Headers.IfMatch), EntityTags.Parse(context.Request.Headers.IfNoneMatch));

    public bool HasRequired(ulong revision) => Required?.Matches(revision) is not false;

    public bool Holds(ulong revision) => HasRequired(revision) && Excluded?.Matches(revision) is not true;

    /// <summary>
    /// Returns the revision that a write expects first: one for which the condition holds, or one that no key has. If the key has
    /// another one, the refused write returns it.
    /// </summary>
    public ulong GuessRevision(bool canBeAbsent) =>
        canBeAbsent && Holds(0) ? 0 : (Required?.Revisions ?? []).FirstOrDefault(Holds, NoRevision);

    /// <summary>Returns the error for a condition that does not hold.</summary>
    /// <param name="current">Revision of the key, if this condition depends on it.</param>
    public ProblemException Refuse(ulong current = 0)
    {
        var state = Presence == WriteCondition.IfAbsent ? "exists" : current == 0 ? "does not exist"
            : HasRequired(current) ? string.Create(CultureInfo.InvariantCulture, $"has revision {current}, which 'If-None-Match' excludes")
            : Required!.Revisions is [var only] ? string.Create(CultureInfo.InvariantCulture, $"has revision {current}, not {only}")
            : string.Create(CultureInfo.InvariantCulture, $"has revision {current}, which is not in 'If-Match'");
        return new ProblemException(ProblemCode.ConditionFailed, $"The key {state}; nothing was changed.");
    }

    // An empty header is an error of the client: without its condition, the write would overwrite any value.
    private static EntityTags? Read(HttpContext context, string name) => context.Request.Headers[name] is { Count: > 0 } header
        ? EntityTags.Parse(header) ?? throw new ArgumentException(
            $"The header '{name}' is '{header.ToString().Trim()}'; it must be the ETag of an earlier response, such as \"17\", or *.")
        : null;
}
