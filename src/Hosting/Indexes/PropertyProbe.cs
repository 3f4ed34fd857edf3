using System.Collections;
using System.Globalization;
using System.IO.Hashing;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using static RaftKv.Hosting.Indexes.RecordProperties;

namespace RaftKv.Hosting.Indexes;

/// <summary>Learns how a type reads one property, by letting it read sample objects. Immutable.</summary>
/// <remarks>Metadata does not show initializers, setters and converters. A sample that the application's code refuses is left out.</remarks>
internal sealed class PropertyProbe
{
    private const int SampleDepth = 2, MaxEnumValues = 256;

    private readonly string _changes;
    private readonly bool _hasFixedDefault, _isDirect, _canOmit;

    public PropertyProbe(PropertyPath path)
    {
        Path = path;
        var (steps, leaf) = (path.Steps, path.Steps[^1]);
        var anyCase = leaf.Owner.Options.PropertyNameCaseInsensitive && steps.All(step => step.Owner.Kind != JsonTypeInfoKind.Dictionary);
        Field = new([.. steps.Select(step => step.Name)], WritesNumberAsText(leaf.Type) ? FieldKind.Other : KindOf(leaf.Type), anyCase, null);
        var defaults = Array.ConvertAll(steps, ReadDefault);
        if ((defaults[^1].Json == "null" ? OmittedZeroOf(leaf) : defaults[^1].Json) is not "null" and var json)
            Field = Field with { Omitted = JsonElement.Parse(json) };
        _hasFixedDefault = defaults.All(each => each.IsFixed) && defaults[..^1].All(each => each.Json == "null");
        var changes = string.Join('\n', FindChanges(leaf).Distinct().Order(StringComparer.Ordinal));
        _changes = changes.Length == 0 ? "" : Convert.ToHexStringLower(XxHash32.Hash(Encoding.UTF8.GetBytes(changes)));
        _isDirect = (leaf.Type.Type.IsEnum || (changes.Length == 0 && !HasConverter(leaf.Type))) && steps.All(step => !IsComputed(step)
            && step.Owner is { PolymorphismOptions: null, Options.ReferenceHandler: null, OnDeserialized: null });
        _canOmit = leaf.Owner.Options.DefaultIgnoreCondition != JsonIgnoreCondition.Never
            || steps.SelectMany(step => step.Properties).Any(pair => pair.Property.ShouldSerialize is not null);
        SafeValues = changes.Length == 0 || steps.Any(step => IsComputed(step) || OwnersOf(step).Any(owner => owner.OnDeserialized is not null))
            ? [] : [.. FindSafeValues(leaf)];
    }

    public PropertyPath Path { get; }

    /// <summary>The field that a new index gets.</summary>
    public IndexField Field { get; }

    /// <summary>The values of an enum that read as they are stored. Empty unless other values do not, as with an enum as text.</summary>
    public JsonElement[] SafeValues { get; }

    /// <summary>Returns how the type reads the values of a stored field.</summary>
    public FieldForm FormOf(IndexField stored)
    {
        var isSame = stored.AnyCase == Field.AnyCase && stored.Encode(stored.Omitted ?? default) == stored.Encode(Field.Omitted ?? default);
        return new(Misreads(stored) ? "kind" : _changes, _hasFixedDefault && isSame)
        {
            HasOtherDefault = !isSame,
            HasUnknownDefault = stored.AnyCase == Field.AnyCase && FindUnknownDefault(stored) is not null,
        };
    }

    /// <summary>Returns the value of a missing property, if it is always the same and a stored field takes it for null.</summary>
    public JsonElement? FindUnknownDefault(IndexField stored) => _hasFixedDefault && stored.Omitted is null ? Field.Omitted : null;

    /// <summary>True if a stored field takes this property's texts for numbers, such as the hexadecimal 1e0 for 1.</summary>
    public bool Misreads(IndexField stored) => stored.Kind == FieldKind.Number && Field.Kind != KindOf(Path.Steps[^1].Type);

    /// <summary>True if each record that the type writes reads as the value that a stored field gives it.</summary>
    public bool AlwaysFits(IndexField stored) => _isDirect && (!_canOmit || FormOf(stored).MayBeMissing);

    /// <summary>Runs code of the application. Returns the default if it throws.</summary>
    public static T? Try<T>(Func<T> call)
    {
        try
        {
            return call();
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return default;
        }
    }

    private static bool WritesNumberAsText(JsonTypeInfo type) => KindOf(type) == FieldKind.Number && HasConverter(type)
        && Try(() => JsonSerializer.SerializeToElement(Convert.ChangeType(123, Plain(type.Type), CultureInfo.InvariantCulture), type))
            is { ValueKind: JsonValueKind.String } json
        && !double.TryParse(json.GetString(), NumberStyles.Float, CultureInfo.InvariantCulture, out _);

    /// <summary>Returns the zero that the serializer can leave out. <c>AddIndexAsync</c> of version 0.5 requires a stored default then.</summary>
    private static string OmittedZeroOf(PathStep step) => FindByJsonName(step.Owner, step.Name) is { } property
        && (property.ShouldSerialize is not null || property.Options.DefaultIgnoreCondition == JsonIgnoreCondition.WhenWritingDefault)
            ? Try(() => Write(step, ZeroOf(step.Type.Type))) ?? "null" : "null";

    private static IEnumerable<JsonTypeInfo> OwnersOf(PathStep step) => FamilyOf(step.Owner).Where(type => !type.Type.IsAbstract);

    private static bool IsSettable(JsonPropertyInfo property) => property.Set is not null || property.AssociatedParameter is not null;

    private static bool IsComputed(PathStep step) => step.Properties.Any(pair => !pair.Type.Type.IsAbstract && !IsSettable(pair.Property));

    /// <summary>Returns the value of a missing property. It is fixed unless it depends on the time, the derived type or other properties.</summary>
    private static (string Json, bool IsFixed) ReadDefault(PathStep step)
    {
        if (step.Properties is not [var (_, property), ..] || property.IsRequired)
            return ("null", true);
        var values = OwnersOf(step).SelectMany(owner => new[] { Read(step, owner, null), Read(step, owner, null) }).Distinct().ToList();
        var zero = Try(() => Write(step, ZeroOf(step.Type.Type))) ?? "null";
        if (values is [] or [null])
            return (property.AssociatedParameter?.DefaultValue is { } given ? Try(() => Write(step, given)) ?? zero : zero, false);
        if (values is not [{ } value] || (KindOf(step.Type) == FieldKind.Date && value != zero && !IsDistantDate(value)))
            return ("null", false);
        return (value, !IsComputed(step) && !FindInfluences(step).Any() && OwnersOf(step).All(owner => owner.OnDeserialized is null));

        // Two reads of the clock can be equal.
        static bool IsDistantDate(string json) => Try(() => JsonElement.Parse(json).GetDateTime().Year is < 2020 or > 2099);
    }

    /// <summary>Lists the values that other properties give to a missing one, as the old name of a renamed property does.</summary>
    private static IEnumerable<string> FindInfluences(PathStep step) =>
        from owner in OwnersOf(step)
        let usual = Read(step, owner, null)
        from member in MembersOf(owner, other => other.Name != step.Name, SampleDepth)
        let value = Read(step, owner, member)
        where value is not null && value != usual && value == Read(step, owner, member)
        select value;

    /// <summary>Reads an object with a member and as few others as possible. Returns the JSON of the step's value; null after a refusal.</summary>
    private static string? Read(PathStep step, JsonTypeInfo owner, string? member)
    {
        return ReadWith(other => other.IsRequired) ?? ReadWith(_ => true);

        string? ReadWith(Func<JsonPropertyInfo, bool> isWanted) => Try(() =>
        {
            var members = MembersOf(owner, other => other.Name != step.Name && isWanted(other), SampleDepth).Append(member).OfType<string>();
            return step.TryGet(JsonSerializer.Deserialize($"{{{string.Join(',', members)}}}", owner), out var value) ? Write(step, value) : "null";
        });
    }

    private static string Write(PathStep step, object? value) =>
        value is null || (step.Type.Kind != JsonTypeInfoKind.None && value is IEnumerable list && !list.Cast<object>().Any())
            ? "null" : JsonSerializer.Serialize(value, step.Type);

    private static string Member(string name, string json) => $"{Quote(name).GetRawText()}:{json}";

    private static IEnumerable<string> MembersOf(JsonTypeInfo type, Func<JsonPropertyInfo, bool> isWanted, int depth) =>
        from property in type.Properties
        where IsSettable(property) && !property.IsExtensionData && isWanted(property)
        let sample = Try(() => SampleOf(TypeOf(property), depth))
        where sample is not null || property.IsRequired
        select Member(property.Name, sample ?? "null");

    private static string? SampleOf(JsonTypeInfo type, int depth) => type.Kind switch
    {
        JsonTypeInfoKind.None => SamplesOf(type, ^1).Concat(SamplesOf(FieldKind.Other))
            .FirstOrDefault(json => Try(() => JsonSerializer.Deserialize(json, type)) is not null),
        JsonTypeInfoKind.Dictionary => "{}",
        JsonTypeInfoKind.Enumerable => $"[{(depth > 0 ? SampleOf(ChildOf(type, null)!, depth - 1) : null)}]",
        _ when depth == 0 || type.Type.IsAbstract => null,
        _ => $"{{{string.Join(',', MembersOf(FamilyOf(type).First(), _ => true, depth - 1))}}}",
    };

    /// <summary>Of an enum, the first member is the same in most versions, and the last one is seldom the default.</summary>
    private static string[] SamplesOf(JsonTypeInfo type, Index member)
    {
        if (Plain(type.Type) is not { IsEnum: true } values || Enum.GetNames(values) is not [_, ..] names)
            return SamplesOf(KindOf(type));
        var name = names[member];
        return [((Enum)Enum.Parse(values, name)).ToString("D"), $"\"{name}\"", $"\"{JsonNamingPolicy.CamelCase.ConvertName(name)}\""];
    }

    private static string[] SamplesOf(FieldKind kind) => kind switch
    {
        FieldKind.Text => ["\" Ab-1@c.de \"", "\"Ab@c.de\"", "123"],
        FieldKind.Number => ["123", "1"],
        FieldKind.Date => ["\"2001-02-03T04:05:06.789Z\"", "123"],
        FieldKind.Duration => ["\"04:05:06\"", "123"],
        FieldKind.Guid => ["\"0a0b0c0d-0001-0002-0003-000000000004\""],
        _ => ["true", "1", "\"A\"", "\"1\"", "\"2001-02-03\"", .. SamplesOf(FieldKind.Text), .. SamplesOf(FieldKind.Guid)],
    };

    /// <summary>Returns a stored value as each owner of the step would write it back; null for a refusal.</summary>
    private static IEnumerable<string?> ReadBack(PathStep step, string json) => step.Properties.Length == 0
        ? [Try(() => Write(step, JsonSerializer.Deserialize(json, step.Type)))]
        : step.Properties.Select(pair => Read(step, pair.Type, Member(step.Name!, json)));

    private static IEnumerable<JsonElement> FindSafeValues(PathStep step) =>
        from value in Plain(step.Type.Type) is { IsEnum: true } type ? ValuesOfEnum(type).Append(null) : []
        let json = Try(() => Write(step, value))
        where json is not null && ReadBack(step, json).OfType<string>().Distinct().SequenceEqual([json])
        select JsonElement.Parse(json);

    /// <summary>Lists zero and the members, and then the combinations of flags.</summary>
    private static IEnumerable<object?> ValuesOfEnum(Type type)
    {
        long[] members = [.. Enum.GetValuesAsUnderlyingType(type).Cast<object>()
            .Select(member => member is ulong large ? unchecked((long)large) : Convert.ToInt64(member, CultureInfo.InvariantCulture))];
        long[] values = [.. members.Prepend(0).Distinct().Take(MaxEnumValues)];
        foreach (var flag in type.IsDefined(typeof(FlagsAttribute), inherit: false) ? members : [])
            values = [.. values.Union(values.Select(value => value | flag)).Take(MaxEnumValues)];
        return values.Select(value => Enum.ToObject(type, value));
    }

    /// <summary>Lists the samples that read as other values. An enum's values are left out, so that a new member changes nothing.</summary>
    private IEnumerable<string> FindChanges(PathStep step) => IsComputed(step) ? FindInfluences(step).Append("computed") :
        from sample in SamplesOf(step.Type, 0).Index()
        from value in ReadBack(step, sample.Item)
        let encoded = Field.Encode(JsonElement.Parse(value ?? sample.Item))
        where encoded != Field.Encode(JsonElement.Parse(sample.Item))
        select $"{sample.Index} {(Plain(step.Type.Type).IsEnum ? null : encoded)}";
}
