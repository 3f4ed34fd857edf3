using System.Text.Json;
using System.Text.Unicode;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;

namespace RaftKv.AspNetCore.Http;

/// <summary>Sends a JSON response in pieces. Large values would otherwise be in memory several times.</summary>
internal static class JsonPieces
{
    /// <summary>Bytes of a value in one piece: a multiple of 3, so that each piece is valid base64.</summary>
    private const int Piece = 48 << 10;

    /// <summary>Minimum rate. A slower client is disconnected, because other requests wait for the memory.</summary>
    public static readonly MinDataRate Slowest = new(bytesPerSecond: 128 << 10, gracePeriod: TimeSpan.FromSeconds(5));

    /// <summary>Sets the content type, and returns the writer of the body.</summary>
    public static Utf8JsonWriter Begin(HttpContext context)
    {
        ConnectionWait.SetWaitsForClient(context);
        if (context.Features.Get<IHttpMinResponseDataRateFeature>() is { } rate)
            rate.MinDataRate = Slowest;
        context.Response.ContentType = HttpBody.Json;
        return new Utf8JsonWriter(context.Response.BodyWriter);
    }

    /// <summary>Writes bytes as a property, whose name tells whether they are text.</summary>
    public static Task WriteBytesAsync(HttpContext context, Utf8JsonWriter json, string asText, string asBase64, ReadOnlyMemory<byte> bytes)
    {
        var isText = Utf8.IsValid(bytes.Span);
        json.WritePropertyName(isText ? asText : asBase64);
        return WriteValueAsync(context, json, bytes, isText);
    }

    /// <summary>Writes bytes as one string: as text, or in Base64.</summary>
    public static async Task WriteValueAsync(HttpContext context, Utf8JsonWriter json, ReadOnlyMemory<byte> value, bool isText)
    {
        for (var rest = value; ; rest = rest[Piece..])
        {
            var isLast = rest.Length <= Piece;
            var piece = isLast ? rest : rest[..Piece];
            if (isText)
                json.WriteStringValueSegment(piece.Span, isLast);
            else
                json.WriteBase64StringSegment(piece.Span, isLast);
            if (isLast)
                return;
            await SendAsync(context, json);
        }
    }

    /// <summary>Sends the written JSON if it fills a piece.</summary>
    public static async Task SendAsync(HttpContext context, Utf8JsonWriter json)
    {
        var bytes = json.BytesPending + context.Response.BodyWriter.UnflushedBytes;
        if (bytes < Piece)
            return;
        await json.FlushAsync(context.RequestAborted);
        await SlowClientGuard.WaitAsync(context, context.Response.BodyWriter.FlushAsync(context.RequestAborted).AsTask());
    }
}
