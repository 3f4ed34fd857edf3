using System.Text.Json.Serialization;
using System.Text.Unicode;
using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Http;

/// <summary>A part of the keys of a tenant.</summary>
/// <param name="Keys">Keys in byte order.</param>
/// <param name="HasMore">True if more keys follow.</param>
internal sealed record KeyList(IReadOnlyList<KeyDescription> Keys, bool HasMore);

/// <summary>A key without its value. Either <paramref name="Key"/> or <paramref name="KeyBase64"/> is set.</summary>
/// <param name="Key">The key, if it is UTF-8 text.</param>
/// <param name="KeyBase64">Bytes of a key that is not text.</param>
/// <param name="Kind">Kind of the key: <see cref="KeyKinds"/>. Nodes of earlier versions leave it out.</param>
/// <param name="Revision">Revision of the write that created the record.</param>
/// <param name="ExpiresAt">Time at which the key expires; null for never.</param>
internal sealed record KeyDescription(
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Key = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] byte[]? KeyBase64 = null,
    string Kind = KeyKinds.Value,
    ulong Revision = 0,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] DateTimeOffset? ExpiresAt = null)
{
    public static KeyDescription Of(KeyEntry entry)
    {
        var isText = Utf8.IsValid(entry.Key.Span);
        return new KeyDescription(isText ? entry.Name : null, isText ? null : entry.Key.ToArray(),
            KeyKinds.NameOf(entry.Entry.Kind), entry.Entry.Revision, entry.Entry.ExpiresAt);
    }
}
