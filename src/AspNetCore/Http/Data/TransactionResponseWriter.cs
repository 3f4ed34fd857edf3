using System.Text.Unicode;
using RaftKv.Hosting.Transactions;

namespace RaftKv.AspNetCore.Http;

/// <summary>Writes a <see cref="TransactionResponse"/> in pieces.</summary>
internal static class TransactionResponseWriter
{
    public static async Task WriteAsync(HttpContext context, TransactionResult result, IReadOnlyList<OperationRequest?> operations, bool isBase64)
    {
        var isQuoted = LongNumbers.AreQuoted(context);
        await using var json = JsonPieces.Begin(context);
        json.WriteStartObject();
        json.WriteBoolean("succeeded", result.Succeeded);
        if (result.Succeeded)
            json.WriteNull("failedCondition");
        else
            json.WriteNumber("failedCondition", result.FailedCondition);
        json.WriteStartArray("results");
        for (var i = 0; i < result.Items.Count; i++)
        {
            var item = result.Items[i];
            json.WriteStartObject();
            json.WriteLongNumber("revision", item.Revision, isQuoted);
            if (item.Entry is { } entry)
            {
                var isText = !isBase64 && Utf8.IsValid(entry.Value.Span);
                json.WritePropertyName(isText || isBase64 ? "value" : "base64");
                await JsonPieces.WriteValueAsync(context, json, entry.Value, isText);
                if (entry.ExpiresAt is { } expiresAt)
                    json.WriteString("expiresAt", expiresAt);
            }

            if (operations[i]!.Increment is not null)
                json.WriteLongNumber("number", item.Number, isQuoted);
            if (operations[i]!.Delete is not null)
                json.WriteBoolean("deleted", item.Number > 0);
            json.WriteEndObject();
            await JsonPieces.SendAsync(context, json);
        }

        json.WriteEndArray();
        json.WriteEndObject();
        await json.FlushAsync(context.RequestAborted);
    }
}
