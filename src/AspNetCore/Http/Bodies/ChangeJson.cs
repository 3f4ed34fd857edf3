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
    /// <summary>Bytes of a value in one piece: a multiple of 3, so that each piece is valid base64.</summary>
    private const int Piece = 12 << 10;

    public static void Write(IBufferWriter<byte> into, ChangeBatch batch, bool quotesNumbers) =>
        _ = WriteInPieces(into, batch, quotesNumbers).Count();

    /// <summary>Writes a piece in each step, and yields the bytes written so far. The caller may empty the buffer between two steps.</summary>
    public static IEnumerable<long> WriteInPieces(IBufferWriter<byte> into, ChangeBatch batch, bool quotesNumbers)
    {
        using var json = new Utf8JsonWriter(into);
        var yielded = 0L;
        json.WriteStartObject();
        json.WriteStartArray("changes"u8);
        foreach (var change in batch.Changes)
        {
            WriteHead(json, change);
            if (change.Entry is { } entry)
            {
                var isText = Utf8.IsValid(entry.Value.Span);
                json.WriteString("kind"u8, KeyKinds.NameOf(entry.Kind));
                json.WritePropertyName(isText ? "value" : "valueBase64");
                for (var rest = entry.Value; !WritePiece(json, rest.Span, isText); rest = rest[Piece..])
                    yield return Flush();
                json.WriteLongNumber("revision", entry.Revision, quotesNumbers);
                if (entry.ExpiresAt is { } expiresAt)
                    json.WriteString("expiresAt"u8, expiresAt);
            }

            json.WriteEndObject();
            if (json.BytesCommitted + json.BytesPending - yielded > Piece)
                yield return Flush();
        }

        json.WriteEndArray();
        json.WriteEndObject();

        long Flush()
        {
            json.Flush();
            return yielded = json.BytesCommitted;
        }
    }

    /// <summary>Writes the next piece of a value. True if it was the last one.</summary>
    private static bool WritePiece(Utf8JsonWriter json, ReadOnlySpan<byte> rest, bool isText)
    {
        var isLast = rest.Length <= Piece;
        if (isText)
            json.WriteStringValueSegment(isLast ? rest : rest[..Piece], isLast);
        else
            json.WriteBase64StringSegment(isLast ? rest : rest[..Piece], isLast);
        return isLast;
    }

    private static void WriteHead(Utf8JsonWriter json, in Change change)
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
