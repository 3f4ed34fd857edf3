using System.Text.Json.Serialization;

namespace RaftKv.AspNetCore.Http;

/// <summary>One page of a collection. <see cref="ElementApi"/> writes it in pieces.</summary>
/// <param name="Kind">Kind of the key: <see cref="KeyKinds"/>.</param>
/// <param name="Revision">Revision of the last write of the collection.</param>
/// <param name="Count">Number of elements in the whole collection.</param>
/// <param name="Bytes">Bytes that the whole collection counts against a quota.</param>
/// <param name="Elements">Elements of the page.</param>
/// <param name="Next">The parameter <c>after</c> for the next page; null if no more elements follow.</param>
/// <param name="ExpiresAt">Time at which the key expires; null for never.</param>
internal sealed record ElementResponse(
    string Kind,
    ulong Revision,
    long Count,
    long Bytes,
    IReadOnlyList<ElementDescription> Elements,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Next = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] DateTimeOffset? ExpiresAt = null);

/// <summary>
/// An element with the parts that its kind has: see <c>ListedElement</c>. Names and values are each UTF-8 text, or else Base64. A score is
/// text, because a number of JSON cannot be <c>Infinity</c>.
/// </summary>
internal sealed record ElementDescription(
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] long? Index = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Name = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] byte[]? NameBase64 = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Score = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Value = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] byte[]? ValueBase64 = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] IReadOnlyList<FieldDescription>? Fields = null);

/// <summary>A field of a stream's entry. Its name and its value are each UTF-8 text, or else Base64.</summary>
internal sealed record FieldDescription(
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Name = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] byte[]? NameBase64 = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Value = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] byte[]? ValueBase64 = null);
