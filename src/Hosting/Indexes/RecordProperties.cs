using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace RaftKv.Hosting.Indexes;

/// <summary>Translates the application's properties and values to JSON, by the metadata of its serializer.</summary>
internal static class RecordProperties
{
    private static readonly object[] Numbers =
        [(byte)0, (sbyte)0, (short)0, (ushort)0, 0, 0u, 0L, 0UL, Int128.Zero, UInt128.Zero, Half.Zero, 0f, 0d, 0m];

    private static readonly Dictionary<Type, (FieldKind Kind, object Default)> KnownTypes = Numbers
        .Select(zero => (Kind: FieldKind.Number, Default: zero))
        .Concat<(FieldKind Kind, object Default)>([
            (FieldKind.Text, ""), (FieldKind.Text, '\0'), (FieldKind.Guid, Guid.Empty), (FieldKind.Other, false),
            (FieldKind.Date, DateTime.MinValue), (FieldKind.Date, DateTimeOffset.MinValue), (FieldKind.Date, DateOnly.MinValue),
            (FieldKind.Duration, TimeSpan.Zero), (FieldKind.Duration, TimeOnly.MinValue)])
        .ToDictionary(known => known.Default.GetType());

    private static readonly ConditionalWeakTable<JsonPropertyInfo, JsonTypeInfo> Types = [];

    public static FieldKind KindOf(JsonTypeInfo type) => KnownTypes.TryGetValue(Plain(type.Type), out var known) ? known.Kind : FieldKind.Other;

    /// <summary>Returns the default of an enum or a known struct; otherwise null.</summary>
    public static object? ZeroOf(Type type) =>
        type.IsEnum ? Enum.ToObject(type, 0) : type.IsValueType && KnownTypes.TryGetValue(type, out var known) ? known.Default : null;

    /// <summary>Returns the type of a property, of a dictionary's value, or for null of a list's elements; null if there is none.</summary>
    public static JsonTypeInfo? ChildOf(JsonTypeInfo type, string? jsonName)
    {
        if (jsonName is null ? type.Kind == JsonTypeInfoKind.Enumerable : type.KeyType == typeof(string))
            return type.Options.GetTypeInfo(type.Options.GetTypeInfo(Plain(type.Type)).ElementType!);
        return (FindByJsonName(type, jsonName) ?? FindInDerived(type, jsonName)) is { } property ? TypeOf(property) : null;
    }

    /// <summary>Returns a type and its declared derived types.</summary>
    public static IEnumerable<JsonTypeInfo> FamilyOf(JsonTypeInfo type) => (type.PolymorphismOptions?.DerivedTypes ?? [])
        .Select(derived => type.Options.GetTypeInfo(derived.DerivedType))
        .Prepend(Plain(type.Type) == type.Type ? type : type.Options.GetTypeInfo(Plain(type.Type)));

    /// <summary>Returns a value as a record would store it; null if its type does not fit.</summary>
    /// <param name="record">Type of the records; null for the console, whose values are text.</param>
    /// <param name="field">The property.</param>
    /// <param name="value">The value.</param>
    /// <param name="isExact">True if the property's own converter has written the value.</param>
    public static JsonElement? ToJson(JsonTypeInfo? record, IndexField field, object value, out bool isExact)
    {
        var type = TypeAt(record, field);
        isExact = type is not null && Plain(type.Type).IsInstanceOfType(value) && IsFinite(value);
        if (isExact)
            return JsonSerializer.SerializeToElement(value, type!);
        // A value of a related type would bypass the converter, and be compared with JSON of another form.
        if (type is not null && (field.Kind == FieldKind.Other || (HasConverter(type) && IsFinite(value))))
            return null;
        if (value is string text)
            return (field.Kind == FieldKind.Other ? TryParse(text) : null) ?? Quote(text);
        if (!KnownTypes.TryGetValue(value.GetType(), out var known) || known.Kind != field.Kind)
            return null;
        return value is IFormattable formattable
            ? Quote(formattable.ToString(known.Kind == FieldKind.Date || value is TimeOnly ? "O" : null, CultureInfo.InvariantCulture))
            : JsonSerializer.SerializeToElement((bool)value, IndexJson.Default.Boolean);
    }

    /// <summary>True if the JSON of a property is its text, so that a lookup needs no serializer.</summary>
    public static bool IsPlainText(JsonTypeInfo? record, IndexField field) =>
        field.Kind == FieldKind.Text && TypeAt(record, field) is { } type && type.Type == typeof(string) && !HasConverter(type);

    public static JsonElement Quote(string text) => JsonSerializer.SerializeToElement(text, IndexJson.Default.String);

    private static JsonTypeInfo? TypeAt(JsonTypeInfo? type, IndexField field)
    {
        foreach (var name in field.Path)
            type = type is null ? null : ChildOf(type, name);
        return type;
    }

    private static JsonElement? TryParse(string text)
    {
        using var json = RecordKeys.TryParse(Encoding.UTF8.GetBytes(text));
        return json?.RootElement is { ValueKind: JsonValueKind.Number or JsonValueKind.True or JsonValueKind.False } root ? root.Clone() : null;
    }

    // The serializer refuses infinity by default, but it is a usual bound.
    private static bool IsFinite(object value) =>
        value is not (double.PositiveInfinity or double.NegativeInfinity or float.PositiveInfinity or float.NegativeInfinity);

    public static bool HasConverter(JsonTypeInfo type) =>
        type.Options.Converters.Any(converter => converter.CanConvert(type.Type) || converter.CanConvert(Plain(type.Type)));

    public static Type Plain(Type type) => Nullable.GetUnderlyingType(type) ?? type;

    public static bool IsStored(JsonPropertyInfo property) => property is { Get: not null, IsExtensionData: false };

    public static JsonPropertyInfo? FindByJsonName(JsonTypeInfo type, string? name)
    {
        if (type.Kind != JsonTypeInfoKind.Object)
            return null;
        var properties = (type.ElementType is { } inNullable ? type.Options.GetTypeInfo(inNullable) : type).Properties;
        for (var i = 0; i < properties.Count; i++)
        {
            if (properties[i].Name == name && IsStored(properties[i]))
                return properties[i];
        }

        return null;
    }

    public static JsonTypeInfo TypeOf(JsonPropertyInfo property) => Types.GetOrAdd(property, static p =>
    {
        if (p.CustomConverter is not { } converter)
            return p.Options.GetTypeInfo(p.PropertyType);
        var options = new JsonSerializerOptions(p.Options);
        options.Converters.Insert(0, converter);
        return options.GetTypeInfo(p.PropertyType);
    });

    private static JsonPropertyInfo? FindInDerived(JsonTypeInfo type, string? name) =>
        FamilyOf(type).Select(derived => FindByJsonName(derived, name)).FirstOrDefault(property => property is not null);
}
