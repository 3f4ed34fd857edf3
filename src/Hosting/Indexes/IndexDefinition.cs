using System.Buffers;
using System.Text.Json;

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
/// <param name="Path">Names in JSON, from the record to the property.</param>
/// <param name="Kind">Meaning of a string.</param>
/// <param name="AnyCase">True if the serializer reads names in any case.</param>
/// <param name="Omitted">The value that the serializer leaves out, unless that is null.</param>
internal sealed record IndexField(string[] Path, FieldKind Kind, bool AnyCase, JsonElement? Omitted)
{
    public override string ToString() => string.Join('.', Path);

    /// <summary>Returns the property of a record; an undefined element if it is missing.</summary>
    public JsonElement ValueIn(JsonElement record)
    {
        for (var i = 0; i < Path.Length; i++)
        {
            if (record.ValueKind != JsonValueKind.Object)
                return default;
            if (!TryGetChild(record, Path[i], out record))
                return i == Path.Length - 1 ? Omitted.GetValueOrDefault() : default;
        }

        return record;
    }

    private bool TryGetChild(JsonElement parent, string name, out JsonElement child)
    {
        if (!AnyCase)
            return parent.TryGetProperty(name, out child);
        child = default;
        // The last match counts, as in the serializer.
        foreach (var property in parent.EnumerateObject())
        {
            if (property.Name.Equals(name, StringComparison.OrdinalIgnoreCase))
                child = property.Value;
        }

        return child.ValueKind != JsonValueKind.Undefined;
    }
}

/// <summary>The rule that gives each record its entry, without the application's types. Persisted as JSON.</summary>
internal sealed record IndexDefinition(uint Id, string Name, IndexField[] Fields, bool Unique, bool IgnoreCase, bool IsReady)
{
    /// <summary>True if the application has asked for the same index. Later options of its serializer do not change a stored index.</summary>
    public bool Matches(IndexDefinition other) => Unique == other.Unique && IgnoreCase == other.IgnoreCase && Fields.Length == other.Fields.Length
        && Fields.Zip(other.Fields).All(pair => pair.First.Kind == pair.Second.Kind && pair.First.Path.SequenceEqual(pair.Second.Path)
            && (pair.First.Omitted is not null || pair.Second.Omitted is null));

    /// <summary>Writes the values of a record. Returns true if no other record may have them.</summary>
    public bool WriteValues(IBufferWriter<byte> into, JsonElement record)
    {
        var isUnique = Unique;
        foreach (var field in Fields)
            isUnique &= OrderedValues.Write(into, field.ValueIn(record), field.Kind, IgnoreCase) != ValueTag.Null;
        return isUnique;
    }

    public IndexDescription Describe(string prefix, BuildState build) => new()
    {
        Prefix = prefix,
        Name = Name,
        Properties = [.. Fields.Select(field => field.ToString())],
        Unique = Unique,
        IgnoreCase = IgnoreCase,
        IsReady = IsReady,
        IndexedRecords = build.Records,
        Duplicates = build.Duplicates,
    };
}
