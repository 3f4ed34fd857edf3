using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Text.Json.Serialization.Metadata;

namespace RaftKv.Hosting.Indexes;

/// <summary>Caches what is known about a type of records, for all tenants. Thread-safe.</summary>
internal sealed class RecordShape(JsonTypeInfo type)
{
    private static readonly ConditionalWeakTable<JsonTypeInfo, RecordShape> ByType = [];

    private readonly ConcurrentDictionary<string, PropertyProbe> _probes = [];
    private readonly ConditionalWeakTable<IndexDefinition, TypedIndex> _indexes = [];

    public JsonTypeInfo Type => type;

    public static RecordShape Of(JsonTypeInfo type)
    {
        ArgumentNullException.ThrowIfNull(type);
        return ByType.GetOrAdd(type, static each =>
        {
            // Options that can still change return new metadata at each call. The first serialization would freeze them too.
            if (each.Options.TypeInfoResolver is not null)
                each.Options.MakeReadOnly();
            return new(each);
        });
    }

    /// <summary>Returns null if the type lacks the property.</summary>
    public PropertyProbe? FindProperty(string?[] jsonNames)
    {
        var key = string.Join('\0', jsonNames);
        return _probes.GetValueOrDefault(key) ?? (PropertyPath.Find(type, jsonNames) is { } path ? _probes[key] = new(path) : null);
    }

    /// <summary>Returns the field for a path that <see cref="PropertyPath"/> has parsed.</summary>
    public IndexField FieldOf(string?[] jsonNames) => FindProperty(jsonNames)!.Field;

    public TypedIndex ViewOf(IndexDefinition index) => _indexes.GetOrAdd(index, static (each, shape) => new(shape, each), this);
}
