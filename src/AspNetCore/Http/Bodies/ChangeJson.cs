using System.Buffers;
using System.Text.Json;
using System.Text.Unicode;
using RaftKv.Hosting.Watches;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Writes changes as one line of JSON:
/// <c>{"changes":[{"type":"put","key":"a","kind":"string","value":"1","revision":7,"expiresAt":"..."}]}</c>. Keys and values that are
/// not UTF-8 text are Base64 in <c>keyBase64</c> and <c>valueBase64</c>. The value of a collection is empty.
/// </summary>
internal static class ChangeJson
{
    public static void Write(IBufferWriter<byte> into, ChangeBatch batch)
    {
        using var json = new Utf8JsonWriter(into);
        json.WriteStartObject();
        json.WriteStartArray("changes"u8);
        foreach (var change in batch.Changes)
            Write(json, change);
        json.WriteEndArray();
        json.WriteEndObject();
    }

    private static void Write(Utf8JsonWriter json, in Change change)
    {
        json.WriteStartObject();
        json.WriteString("type"u8, change.Type switch
        {
            ChangeType.Put => "put"u8,
            ChangeType.Deleted => "deleted"u8,
            ChangeType.Expired => "expired"u8,
            _ => "cleared"u8,
        });
        if (change.Type != ChangeType.Cleared)
            WriteBytes(json, "key", "keyBase64", change.Key.Span);
        if (change.Entry is { } entry)
        {
            json.WriteString("kind"u8, KeyKinds.NameOf(entry.Kind));
            WriteBytes(json, "value", "valueBase64", entry.Value.Span);
            json.WriteNumber("revision"u8, entry.Revision);
            if (entry.ExpiresAt is { } expiresAt)
                json.WriteString("expiresAt"u8, expiresAt);
        }

        json.WriteEndObject();
    }

    /// <summary>Writes a field with UTF-8 text, or another field with Base64.</summary>
    public static void WriteBytes(Utf8JsonWriter json, string asText, string asBase64, ReadOnlySpan<byte> bytes)
    {
        if (Utf8.IsValid(bytes))
            json.WriteString(asText, bytes);
        else
            json.WriteBase64String(asBase64, bytes);
    }
}
