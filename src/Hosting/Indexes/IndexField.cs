using System.Buffers;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace RaftKv.Hosting.Indexes;

/// <summary>The meaning of a JSON string in an indexed property. Persisted: numbers never change.</summary>
internal enum FieldKind
{
    Text = 0,
    Number = 1,
    Date = 2,
    Duration = 3,
    Guid = 4,

    /// <summary>The JSON of the type is not known in advance. A string is text.</summary>
    Other = 5,
}

/// <summary>An indexed property. Persisted as JSON.</summary>
/// <param name="Path">Names in JSON, from the record to the property. One of them can be null, for each element of a list.</param>
/// <param name="Kind">Meaning of a string.</param>
/// <param name="AnyCase">True if the serializer reads names in any case.</param>
/// <param name="Omitted">The value of a missing property, unless that is null.</param>
internal sealed record IndexField(string?[] Path, FieldKind Kind, bool AnyCase, JsonElement? Omitted)
{
    private readonly int _listAt = Array.IndexOf(Path ?? [], null);

    [JsonIgnore]
    public bool IsList => _listAt >= 0;

    public override string ToString() => string.Concat(Path.Select((name, i) => name is null ? "[]" : i == 0 ? name : "." + name));

    /// <summary>Returns the property of a record; an undefined element if it is missing. Not for a list.</summary>
    public JsonElement ValueIn(JsonElement record) => Follow(record, 0, out _);

    /// <summary>Returns the one value of a record, or one for each element of its list.</summary>
    public JsonElement[] ValuesIn(JsonElement record) =>
        IsList ? [.. ElementsOf(Follow(record, 0, out _)).Select(element => Follow(element, _listAt + 1, out _))] : [ValueIn(record)];

    /// <summary>True if an object on the path lacks the next name.</summary>
    public bool IsMissingIn(JsonElement record)
    {
        var elements = ElementsOf(Follow(record, 0, out var isMissing));
        for (var i = 0; IsList && !isMissing && i < elements.Length; i++)
            Follow(elements[i], _listAt + 1, out isMissing);
        return isMissing;
    }

    /// <summary>Returns a text that is equal for the values that an index takes as equal.</summary>
    public string Encode(JsonElement value, bool ignoreCase = false)
    {
        var bytes = new ArrayBufferWriter<byte>(32);
        OrderedValues.Write(bytes, value, Kind, ignoreCase);
        return Convert.ToBase64String(bytes.WrittenSpan);
    }

    private static JsonElement[] ElementsOf(JsonElement list) => list.ValueKind == JsonValueKind.Array ? [.. list.EnumerateArray()] : [];

    /// <summary>Follows the path up to its end or its list.</summary>
    private JsonElement Follow(JsonElement value, int from, out bool isMissing)
    {
        isMissing = false;
        for (var i = from; i < Path.Length && Path[i] is { } name; i++)
        {
            if (value.ValueKind != JsonValueKind.Object)
                return default;
            isMissing = !TryGetChild(value, name, out value);
            if (isMissing)
                return i == Path.Length - 1 ? Omitted.GetValueOrDefault() : default;
        }

        return value;
    }

    private bool TryGetChild(JsonElement parent, string name, out JsonElement child)
    {
        if (!AnyCase)
            return parent.TryGetProperty(name, out child);
        child = default;
        // The last match counts, as in the serializer.
        foreach (var property in parent.EnumerateObject())
        {
            // The usual name needs no string.
            var raw = JsonMarshal.GetRawUtf8PropertyName(property);
            if (Ascii.IsValid(raw) && !raw.Contains((byte)'\\') ? Ascii.EqualsIgnoreCase(raw, name)
                : property.Name.Equals(name, StringComparison.OrdinalIgnoreCase))
                child = property.Value;
        }

        return child.ValueKind != JsonValueKind.Undefined;
    }
}
