using System.Text.Json.Serialization;

namespace RaftKv.Server.Http;

/// <summary>One page of a collection. <see cref="ElementApi"/> writes it in pieces.</summary>
/// <param name="Kind">Kind of the key: <see cref="KeyKinds"/>.</param>
/// <param name="Revision">Revision of the last write of the collection.</param>
/// <param name="Count">Number of elements in the whole collection.</param>
/// <param name="Bytes">Bytes that the whole collection counts against a quota.</param>
/// <param name="Elements">Elements of the page.</param>
/// <param name="HasMore">True if more elements follow.</param>
/// <param name="ExpiresAt">Time at which the key expires; null for never.</param>
internal sealed record ElementResponse(
    string Kind,
    ulong Revision,
    long Count,
    long Bytes,
    IReadOnlyList<ElementDescription> Elements,
    bool HasMore,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] DateTimeOffset? ExpiresAt = null);

/// <summary>An element of a collection, such as a field of a hash. Its name and its value are each UTF-8 text, or else Base64.</summary>
internal sealed record ElementDescription(
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Name = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] byte[]? NameBase64 = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Value = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] byte[]? ValueBase64 = null);
