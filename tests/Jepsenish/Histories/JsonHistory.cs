using System.Text;
using System.Text.Json;
using RaftKv.Tests.Jepsenish.Checkers;

namespace RaftKv.Tests.Jepsenish.Histories;

/// <summary>Writes histories as JSON objects, one per line, which <c>tools/HistoryCheck</c> reads.</summary>
public static class JsonHistory
{
    /// <summary>Returns an event as one line, without a line end.</summary>
    public static string Write(HistoryEvent item)
    {
        using var stream = new MemoryStream();
        using (var json = new Utf8JsonWriter(stream))
        {
            json.WriteStartObject();
            json.WriteNumber("process", item.Process);
            json.WriteString("type", item.Type switch { EventType.Invoke => "invoke", EventType.Ok => "ok", EventType.Fail => "fail", _ => "info" });
            json.WriteString("f", item.Function switch
            {
                Function.Read =>
                "read",
                Function.Write => "write",
                Function.Append => "append",
                _ => "cas"
            });
            json.WriteString("key", item.Key);
            json.WritePropertyName("value");
            if (item.Function == Function.CompareAndSet)
            {
                json.WriteStartArray();
                json.WriteRawValue(item.Expected ?? "null");
                json.WriteRawValue(item.Value ?? "null");
                json.WriteEndArray();
            }
            else
            {
                json.WriteRawValue(item.Value ?? "null");
            }
            if (item.Time is { } time)
                json.WriteNumber("time", time);
            json.WriteEndObject();
        }
        return Encoding.UTF8.GetString(stream.ToArray());
    }

    /// <summary>Returns a value as JSON text; null for absent.</summary>
    public static string? Value(string? text) => text is null ? null : JsonSerializer.Serialize(text);
}
