using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Engine;
using RaftKv.Hosting.Settings;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Reads the JSON of a request, from a body or a file. The serializer's errors name .NET types instead of a cause, and it cannot tell null
/// from a missing field. So this type compares the text with the request's fields itself.
/// Invariant: each field takes effect, or an error or a warning names it. No message contains a value (RequestJsonTests).
/// </summary>
internal ref struct RequestJson
{
    private const int MaxWarnings = 8, MaxNameLength = 64;

    private const string AllDigits = "a whole number of 64 bits with all its digits, with or without quotes; "
        + $"if your client rounds it, ask for it as a text with the header '{LongNumbers.Header}: true'";

    private readonly ReadOnlySpan<byte> _json;
    private readonly Action<string> _warn;
    private Utf8JsonReader _reader;
    private int _warnings;

    private RequestJson(ReadOnlySpan<byte> json, Action<string> warn)
    {
        _json = json.StartsWith("\uFEFF"u8) ? json[3..] : json;
        _reader = new Utf8JsonReader(_json, JsonSyntax.Tolerant);
        _warn = warn;
    }

    /// <summary>Returns the request in a text, and calls <paramref name="warn"/> for the first fields that have no effect.</summary>
    /// <exception cref="JsonException">The text is no such request. The message has the field, the cause and the line.</exception>
    public static T Read<T>(ReadOnlySpan<byte> json, Action<string> warn)
    {
        T request;
        try
        {
            request = ClusterJson.Deserialize<T>(json);
        }
        catch (JsonException)
        {
            new RequestJson(json, warn).Check(typeof(T));
            throw;
        }

        // Most transactions need no second pass.
        if (typeof(T) != typeof(TransactionRequest) || json.IndexOf("null"u8) >= 0)
            new RequestJson(json, warn).Check(typeof(T));
        return request;
    }

    private void Check(Type type)
    {
        try
        {
            if (!_reader.Read() || _reader.TokenType != JsonTokenType.StartObject)
                throw Refuse("it is not a JSON object with the fields of this request");
            CheckValue(type, "");
            // Finds text after the object.
            _reader.Read();
        }
        catch (JsonException e) when (e.LineNumber is { } line)
        {
            throw new JsonException($"not valid JSON: {JsonSyntax.Describe(e)} (line {line + 1})", e);
        }
        catch (InvalidOperationException)
        {
            throw Refuse("a text is not valid UTF-8");
        }
    }

    private void CheckValue(Type type, string path)
    {
        var info = ClusterJson.Default.GetTypeInfo(type)!;
        if (info.Kind == JsonTypeInfoKind.Object && _reader.TokenType == JsonTokenType.StartObject)
            CheckObject(info, path);
        else if (info.Kind == JsonTypeInfoKind.Enumerable && _reader.TokenType == JsonTokenType.StartArray)
        {
            for (var i = 0; _reader.Read() && _reader.TokenType != JsonTokenType.EndArray; i++)
            {
                // The route refuses null with the forms that an item can have.
                if (_reader.TokenType != JsonTokenType.Null)
                    CheckValue(info.ElementType!, $"{path}[{i}]");
            }
        }
        else if (FindExpected(info) is { } expected)
            throw Refuse($"{path} {(_reader.TokenType == JsonTokenType.Null ? "is null, but " : "")}must be {expected}");
    }

    private void CheckObject(JsonTypeInfo type, string path)
    {
        var isNull = new Dictionary<string, bool>(StringComparer.Ordinal);
        while (_reader.Read() && _reader.TokenType == JsonTokenType.PropertyName)
        {
            var name = _reader.GetString()!;
            var place = $"{path}{(path.Length == 0 ? "" : ".")}{PrintableText.Of(name[..Math.Min(name.Length, MaxNameLength)])}";
            var field = type.Properties.FirstOrDefault(p => p.Name == name);
            if (field is null && type.UnmappedMemberHandling == JsonUnmappedMemberHandling.Disallow)
                throw Refuse($"{place} is unknown; {Suggest(name, type)}");
            _reader.Read();
            if (field?.AssociatedParameter is not { } parameter)
            {
                Warn($"{place} is unknown, and is ignored");
                _reader.Skip();
            }
            else if (!isNull.TryAdd(name, _reader.TokenType == JsonTokenType.Null))
                throw Refuse($"{place} occurs twice");
            else if (isNull[name] && parameter.IsNullable)
                Warn($"{place} is null, and counts as missing");
            else
                CheckValue(field.PropertyType, place);
        }

        var missing = type.Properties.Where(p => p.AssociatedParameter is { HasDefaultValue: false } && !isNull.ContainsKey(p.Name)).ToList();
        if (missing.Count > 0)
            throw Refuse($"{string.Join(", ", missing.Select(p => p.Name))} {(missing.Count == 1 ? "is" : "are")} missing");
        // JavaScript writes null for NaN. A client that writes null for each unused field, as raftkv does, means the default.
        if (isNull.GetValueOrDefault("by") && !isNull.GetValueOrDefault("increment", true) && !isNull.GetValueOrDefault("put"))
            throw Refuse($"{path}.by is null, but must be a whole number; leave it out to add 1");
    }

    /// <summary>Describes the values of a type; null if the reader is at such a value.</summary>
    private string? FindExpected(JsonTypeInfo info)
    {
        var type = Type.GetTypeCode(Nullable.GetUnderlyingType(info.Type) ?? info.Type);
        return type switch
        {
            TypeCode.Object => info.Kind == JsonTypeInfoKind.Enumerable ? "a list" : "an object",
            TypeCode.String => _reader.TokenType == JsonTokenType.String && _reader.GetString() is not null ? null : "a text in quotes",
            TypeCode.Boolean => _reader.TokenType is JsonTokenType.True or JsonTokenType.False ? null : "true or false, without quotes",
            // Revisions and fencing tokens.
            TypeCode.UInt64 when _reader.TokenType == JsonTokenType.String =>
                ulong.TryParse(_reader.GetString(), NumberStyles.None, CultureInfo.InvariantCulture, out _) ? null : AllDigits,
            TypeCode.UInt64 when _reader.TokenType == JsonTokenType.Number && _reader.ValueSpan.ContainsAny(".eE"u8) => AllDigits,
            _ when _reader.TokenType == JsonTokenType.String => "a whole number, without quotes or a unit",
            _ when _reader.TokenType != JsonTokenType.Number => "a whole number",
            _ when _reader.ValueSpan.ContainsAny(".eE"u8) => "a whole number, without a point or an exponent",
            TypeCode.Int32 => _reader.TryGetInt32(out _) ? null : "a whole number of 32 bits",
            TypeCode.UInt64 => _reader.TryGetUInt64(out _) ? null : $"0 to {ulong.MaxValue}",
            _ => _reader.TryGetInt64(out _) ? null : "a whole number of 64 bits",
        };
    }

    private static string Suggest(string name, JsonTypeInfo type)
    {
        var names = type.Properties.Where(p => p.AssociatedParameter is not null).Select(p => p.Name).ToList();
        return name.Length <= MaxNameLength && NearestName.Of(name, names) is { } near
            ? $"the nearest field is '{near}'"
            : $"allowed: {string.Join(", ", names)}";
    }

    private void Warn(string warning)
    {
        if (_warnings++ < MaxWarnings)
            _warn(warning);
    }

    private readonly JsonException Refuse(string problem) => new($"{problem} (line {1 + _json[..(int)_reader.TokenStartIndex].Count((byte)'\n')})");
}
