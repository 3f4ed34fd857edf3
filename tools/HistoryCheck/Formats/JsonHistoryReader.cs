using System.Text.Json;
using RaftKv.Tests.Jepsenish.Checkers;
using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tools.HistoryCheck.Formats;

/// <summary>
/// Reads histories as JSON objects, one per line or in an array:
/// <c>{"process":0,"type":"invoke|ok|fail|info","f":"read|write|cas|append","key":"k","value":...,"time":ns}</c>. The value of a
/// compare-and-set is <c>[old,new]</c>; a read of an absent key has the value null. Objects without a key share one key. Other fields and
/// the process "nemesis" are ignored. Values are compared as JSON: 1 differs from "1".
/// </summary>
public static class JsonHistoryReader
{
    /// <summary>Parses events.</summary>
    /// <exception cref="InvalidDataException">A line is invalid. The message names it and the reason.</exception>
    public static List<HistoryEvent> Read(IEnumerable<HistoryLine> records)
    {
        var events = new List<HistoryEvent>();
        foreach (var (text, number) in records)
        {
            if (Parse(text, number) is { } item)
                events.Add(item);
        }
        return events;
    }

    private static HistoryEvent? Parse(string line, int number)
    {
        try
        {
            using var document = JsonDocument.Parse(line);
            return Parse(document.RootElement, number);
        }
        catch (JsonException e)
        {
            throw new InvalidDataException($"line {number}: not JSON: {e.Message}", e);
        }
    }

    private static HistoryEvent? Parse(JsonElement root, int number)
    {
        if (root.ValueKind != JsonValueKind.Object)
            throw new InvalidDataException($"line {number}: a JSON object is expected, it is {Kind(root)}");
        if (!root.TryGetProperty("process", out var process))
            throw new InvalidDataException($"line {number}: there is no \"process\"");
        if (process.ValueKind == JsonValueKind.String && process.GetString()!.TrimStart(':') == "nemesis")
            return null;
        if (process.ValueKind != JsonValueKind.Number || !process.TryGetInt64(out var id))
            throw new InvalidDataException($"line {number}: \"process\" must be a whole number, it is {process.GetRawText()}");
        var type = Text(root, "type", number) switch
        {
            "invoke" => EventType.Invoke,
            "ok" => EventType.Ok,
            "fail" => EventType.Fail,
            "info" => EventType.Info,
            var other => throw new InvalidDataException($"line {number}: \"type\" must be invoke, ok, fail or info, it is \"{other}\""),
        };
        var function = Text(root, "f", number) switch
        {
            "read" or "get" => Function.Read,
            "write" or "put" => Function.Write,
            "cas" => Function.CompareAndSet,
            "append" => Function.Append,
            var other => throw new InvalidDataException($"line {number}: \"f\" must be read, write, cas or append, it is \"{other}\""),
        };
        var key = root.TryGetProperty("key", out var keyElement) && keyElement.ValueKind != JsonValueKind.Null
            ? keyElement.ValueKind == JsonValueKind.String ? keyElement.GetString()! : keyElement.GetRawText()
            : "";
        var hasValue = root.TryGetProperty("value", out var value);
        string? written = null, expected = null;
        if (function == Function.CompareAndSet
            && (type == EventType.Invoke || (hasValue && type == EventType.Ok && value.ValueKind != JsonValueKind.Null)))
        {
            if (!hasValue || value.ValueKind != JsonValueKind.Array || value.GetArrayLength() != 2)
                throw new InvalidDataException(
                    $"line {number}: the \"value\" of a cas must be [old,new], it is {(hasValue ? value.GetRawText() : "missing")}");
            (expected, written) = (Canonical(value[0]), Canonical(value[1]));
        }
        else if (function != Function.CompareAndSet)
        {
            if (!hasValue && function != Function.Read && type == EventType.Invoke)
                throw new InvalidDataException($"line {number}: a {(function == Function.Write ? "write" : "append")} needs a \"value\"");
            written = hasValue ? Canonical(value) : null;
        }
        // A null in a completion is a value only for reads.
        hasValue = hasValue && (function == Function.Read || value.ValueKind != JsonValueKind.Null);
        return new HistoryEvent(type, id, function, key, written, expected, Time(root, number)) { HasValue = hasValue, Line = number };
    }

    private static long? Time(JsonElement root, int number)
    {
        if (!root.TryGetProperty("time", out var time) || time.ValueKind == JsonValueKind.Null)
            return null;
        if (time.ValueKind == JsonValueKind.Number && time.TryGetInt64(out var whole))
            return whole;
        if (time.ValueKind == JsonValueKind.Number && time.TryGetDouble(out var real) && Math.Abs(real) < long.MaxValue)
            return (long)real;
        throw new InvalidDataException($"line {number}: \"time\" must be a number of nanoseconds, it is {time.GetRawText()}");
    }

    private static string Text(JsonElement root, string name, int number)
    {
        if (!root.TryGetProperty(name, out var element) || element.ValueKind != JsonValueKind.String)
            throw new InvalidDataException($"line {number}: \"{name}\" is missing or not a string");
        return element.GetString()!.TrimStart(':');
    }

    private static string? Canonical(JsonElement value) => value.ValueKind switch
    {
        JsonValueKind.Null => null,
        JsonValueKind.String => JsonSerializer.Serialize(value.GetString()),
        _ => JsonSerializer.Serialize(value),
    };

    private static string Kind(JsonElement element) => element.ValueKind.ToString().ToLowerInvariant();
}
