using System.Text;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using static RaftKv.Hosting.Indexes.RecordProperties;

namespace RaftKv.Hosting.Indexes;

/// <summary>Preserves the properties of other versions of a type when the library stores a record again on its own.</summary>
internal static class UnknownMembers
{
    /// <summary>Returns the written JSON with the stored members that the type lacks. Returns the stored JSON if they have no place in it.</summary>
    public static ReadOnlyMemory<byte> Keep(JsonTypeInfo type, ReadOnlyMemory<byte> stored, ReadOnlyMemory<byte> written)
    {
        var merged = PropertyProbe.Try(() => JsonNode.Parse(written.Span) is { } target && TryCopy(type, JsonNode.Parse(stored.Span), target)
            ? target.ToJsonString() : null);
        return merged is null ? stored : new ReadOnlyMemory<byte>(Encoding.UTF8.GetBytes(merged));
    }

    private static bool TryCopy(JsonTypeInfo? type, JsonNode? source, JsonNode? target)
    {
        if (type is null || type.Kind == JsonTypeInfoKind.None)
            return true;
        // Only the serializer knows which case a value has.
        if (type.Kind == JsonTypeInfoKind.Union)
            return source is null or JsonValue || JsonNode.DeepEquals(source, target);
        if (source is JsonArray before && target is JsonArray after)
            return before.All(element => element is null or JsonValue)
                || (before.Count == after.Count && before.Zip(after).All(pair => TryCopy(ChildOf(type, null), pair.First, pair.Second)));
        if (source is not JsonObject members || target is not JsonObject result)
            return true;
        var comparison = type.Options.PropertyNameCaseInsensitive ? StringComparison.OrdinalIgnoreCase : StringComparison.Ordinal;
        var known = FamilyOf(type).SelectMany(each => each.Properties).Where(each => each.Get is not null || each.Set is not null).ToList();
        foreach (var (name, value) in members)
        {
            var own = known.Find(property => property.Name.Equals(name, comparison))?.Name;
            if (result.TryGetPropertyValue(own ?? name, out var child))
            {
                // A list with preserved references is an object, whose member $values has the elements.
                var inner = type.Kind == JsonTypeInfoKind.Enumerable ? type
                    : type.Kind == JsonTypeInfoKind.Dictionary ? type.Options.GetTypeInfo(type.ElementType!) : ChildOf(type, own ?? name);
                if (!TryCopy(inner, value, child))
                    return false;
            }
            else if (own is null && type.Kind == JsonTypeInfoKind.Object)
            {
                // Metadata, such as $type or $ref, is valid only in its original place.
                if (name.StartsWith('$'))
                    return false;
                result[name] = value?.DeepClone();
            }
        }

        return true;
    }
}
