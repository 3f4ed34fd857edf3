using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Json;
using RaftKv.Engine;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Hosting.Export;

/// <summary>The fields of a JSON object in an import. A null counts as absent. Wrong fields throw an <see cref="InvalidDataException"/>.</summary>
internal sealed class LineFields
{
    private readonly Dictionary<string, ReadOnlyMemory<byte>> _fields = new(StringComparer.OrdinalIgnoreCase);
    private readonly HashSet<string> _known = new(StringComparer.OrdinalIgnoreCase);

    public LineFields(ReadOnlyMemory<byte> json)
    {
        for (var reader = Open(json); reader.Read() && reader.TokenType == JsonTokenType.PropertyName;)
        {
            var name = reader.GetString()!;
            reader.Read();
            if (reader.TokenType != JsonTokenType.Null && !_fields.TryAdd(name, Take(ref reader, json)))
                throw new InvalidDataException($"The field '{Shown(name)}' occurs twice.");
        }
    }

    public static InvalidDataException Missing(string name) => new($"The field '{name}' is missing.");

    public InvalidDataException Wrong(string name, string allowed) => new($"The field '{name}' is '{Shown(Text(name))}'; allowed: {allowed}.");

    public byte[] Bytes(string name) => FindBytes(name) ?? throw Missing(name);

    public byte[]? FindBytes(string name)
    {
        var (plain, other) = (FindPlain(name), name + LineKind.Base64);
        if (!TryGet(other, out var json))
            return plain;
        var reader = Open(json);
        return plain is not null ? throw new InvalidDataException($"The fields '{name}' and '{other}' exclude each other.")
            : reader.TokenType == JsonTokenType.String && reader.TryGetBytesFromBase64(out var bytes) ? bytes : throw Wrong(other, "Base64");
    }

    public string? Text(string name) => FindPlain(name) is { } bytes ? Encoding.UTF8.GetString(bytes) : null;

    public bool IsTrue(string name) => bool.TryParse(Text(name) ?? "false", out var isTrue) ? isTrue : throw Wrong(name, "true or false");

    public long? Number(string name, long max = long.MaxValue) => Text(name) is not { } text ? null
        : long.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var number) && number >= 0 && number <= max ? number
        : throw Wrong(name, $"a whole number from 0 to {max}");

    public double Score(string name) =>
        double.TryParse(Text(name) ?? throw Missing(name), NumberStyles.Float, CultureInfo.InvariantCulture, out var score) && !double.IsNaN(score)
            ? score : throw Wrong(name, "a number, Infinity or -Infinity");

    public StreamId Id(string name) =>
        StreamId.TryParse(FindPlain(name) ?? throw Missing(name), 0, out var id) ? id : throw Wrong(name, "an id such as 1700000000000-0");

    /// <summary>Returns milliseconds since the Unix epoch. A date needs its zone, because the node's zone need not be the user's.</summary>
    public long? Date(string name) => Text(name) is not { } text ? null
        : text is [_, _, _, _, '-', ..] && DateTime.TryParse(text, CultureInfo.InvariantCulture, DateTimeStyles.AdjustToUniversal, out var date)
            && date.Kind == DateTimeKind.Utc ? Math.Max(0, new DateTimeOffset(date).ToUnixTimeMilliseconds())
        : throw Wrong(name, "a time with its zone, such as 2031-01-05T18:00:00Z");

    /// <summary>Returns the objects of an array, at least one.</summary>
    public List<ReadOnlyMemory<byte>> Objects(string name)
    {
        var objects = new List<ReadOnlyMemory<byte>>();
        var reader = Open(TryGet(name, out var json) ? json : throw Missing(name));
        while (reader.Read() && reader.TokenType == JsonTokenType.StartObject)
            objects.Add(Take(ref reader, json));
        return objects.Count > 0 && reader.TokenType == JsonTokenType.EndArray ? objects : throw Wrong(name, "an array of objects");
    }

    /// <summary>Refuses a field that no call has asked for, so that a misspelled one is not lost.</summary>
    public void RefuseOthers()
    {
        if (_fields.Keys.FirstOrDefault(name => !_known.Contains(name)) is { } other)
            throw new InvalidDataException($"The field '{Shown(other)}' is unknown; allowed for this kind: {string.Join(", ", _known)}.");
    }

    private static string Shown(string? text) => PrintableText.OfKey(Encoding.UTF8.GetBytes(text ?? ""));

    private static Utf8JsonReader Open(ReadOnlyMemory<byte> json)
    {
        var reader = new Utf8JsonReader(json.Span, LineReader.Syntax);
        reader.Read();
        return reader;
    }

    private static ReadOnlyMemory<byte> Take(ref Utf8JsonReader reader, ReadOnlyMemory<byte> json)
    {
        var start = (int)reader.TokenStartIndex;
        reader.Skip();
        return json[start..(int)reader.BytesConsumed];
    }

    private bool TryGet(string name, out ReadOnlyMemory<byte> json)
    {
        _known.Add(name);
        return _fields.TryGetValue(name, out json);
    }

    /// <summary>Returns the text of a string, and other JSON as it is written. JSON that an editor has indented or commented is compacted.</summary>
    private byte[]? FindPlain(string name)
    {
        if (!TryGet(name, out var json))
            return null;
        var reader = Open(json);
        if (reader.TokenType == JsonTokenType.String)
        {
            var text = new byte[reader.ValueSpan.Length];
            Array.Resize(ref text, reader.CopyString(text));
            return text;
        }

        if (reader.TokenType == JsonTokenType.Number || LineWriter.IsJson(json.Span))
            return json.ToArray();
        var compact = new ArrayBufferWriter<byte>();
        using (var writer = new Utf8JsonWriter(compact, LineWriter.Options))
            JsonElement.ParseValue(ref reader).WriteTo(writer);
        return compact.WrittenSpan.ToArray();
    }
}
