using System.Text.Json.Serialization;
using System.Text.Unicode;
using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Http;

/// <summary>A part of the keys of a tenant.</summary>
/// <param name="Keys">The keys in the requested order.</param>
/// <param name="HasMore">True if more keys follow.</param>
/// <param name="Continuation">Parameter of the request for the next page; null on the last one.</param>
internal sealed record KeyList(
    IReadOnlyList<KeyDescription> Keys,
    bool HasMore,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Continuation = null);

/// <summary>The number of keys that a request has counted or deleted.</summary>
internal sealed record KeyCount(long Count);

/// <summary>The keys whose values a request reads.</summary>
/// <param name="Base64">True if the keys are in Base64.</param>
internal sealed record KeysRequest(IReadOnlyList<string?>? Keys = null, bool Base64 = false);

/// <summary>A listed key. Either <paramref name="Key"/> or <paramref name="KeyBase64"/> is set.</summary>
/// <param name="Key">The key, if it is UTF-8 text.</param>
/// <param name="KeyBase64">Bytes of a key that is not text.</param>
/// <param name="Kind">Kind of the key: <see cref="KeyKinds"/>. Nodes of earlier versions leave it out.</param>
/// <param name="Revision">Revision of the write that created the record.</param>
/// <param name="ExpiresAt">Time at which the key expires; null for never.</param>
/// <param name="Value">The value, if it was requested and is UTF-8 text.</param>
/// <param name="ValueBase64">Bytes of a requested value that is not text.</param>
internal sealed record KeyDescription(
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Key = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] byte[]? KeyBase64 = null,
    string Kind = KeyKinds.Value,
    ulong Revision = 0,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] DateTimeOffset? ExpiresAt = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Value = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] byte[]? ValueBase64 = null)
{
    public static KeyDescription Of(KeyEntry entry)
    {
        var isText = Utf8.IsValid(entry.Key.Span);
        return new KeyDescription(isText ? entry.Name : null, isText ? null : entry.Key.ToArray(),
            KeyKinds.NameOf(entry.Entry.Kind), entry.Entry.Revision, entry.Entry.ExpiresAt);
    }
}
