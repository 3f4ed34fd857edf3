using System.Buffers;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace RaftKv.Hosting.Indexes;

/// <summary>The rule that gives each record its entries, without the application's types. Persisted as JSON.</summary>
internal sealed record IndexDefinition(uint Id, string Name, IndexField[] Fields, bool Unique, bool IgnoreCase, bool IsReady)
{
    /// <summary>The comparisons of the records with types. Null if version 0.5 has stored the definition, which drops this member.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public IndexCheck[]? Checks { get; init; }

    /// <summary>True if the entries follow <see cref="CaseFolding"/>. Version 0.5 uses the tables of its runtime, and drops this member.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsFolded { get; init; }

    /// <summary>Set if an index that is not unique refuses new duplicates. Version 0.6 ignores this member, and drops it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public UniqueRule? Rule { get; init; }

    /// <summary>Position of the field that is a list; -1 if there is none.</summary>
    [JsonIgnore]
    public int ListField => Array.FindIndex(Fields, static each => each.IsList);

    /// <summary>Returns the definition that an application asks for.</summary>
    /// <exception cref="ArgumentException">The name or the properties are not allowed.</exception>
    public static IndexDefinition Create(string name, IndexField[] properties, IndexOptions options)
    {
        ArgumentNullException.ThrowIfNull(name);
        if (name.Length is 0 or > IndexBuilder.MaxNameLength || !StrictText.IsValid(name))
            throw new ArgumentException($"The name of an index has 1 to {IndexBuilder.MaxNameLength} valid characters.", nameof(name));
        if (properties.Length is 0 or > IndexBuilder.MaxFields)
            throw new ArgumentException($"An index has 1 to {IndexBuilder.MaxFields} properties.", nameof(properties));
        var index = new IndexDefinition(0, name, properties, options.Unique, options.IgnoreCase, IsReady: false);
        return index.CountLists() <= 1 ? index : throw new ArgumentException("An index can have only one list.", nameof(properties));
    }

    public int CountLists() => Fields.Sum(field => field.Path.Count(name => name is null));

    /// <summary>True if the application has asked for this index. Its type can have other defaults or converters by now.</summary>
    public bool Matches(IndexDefinition wanted)
    {
        var matches = Unique == wanted.Unique && IgnoreCase == wanted.IgnoreCase && Fields.Length == wanted.Fields.Length;
        for (var i = 0; matches && i < Fields.Length; i++)
        {
            var (own, other) = (Fields[i], wanted.Fields[i]);
            matches = own.Path.AsSpan().SequenceEqual(other.Path) && (own.Kind == other.Kind
                || (own.Kind, other.Kind) is (FieldKind.Number, FieldKind.Other) or (FieldKind.Other, FieldKind.Number));
        }

        return matches;
    }

    /// <summary>
    /// True if the rules of a matching definition may replace these without an order. They must add knowledge, or no type may rely on these.
    /// Otherwise two versions of an application would take the index from each other.
    /// </summary>
    public bool CanYieldTo(IndexDefinition wanted)
    {
        var isUnused = Checks?.Any(check => check.State == CheckState.Passed) != true;
        return Fields.Index().Any(pair => pair.Item.Omitted is null && wanted.Fields[pair.Index].Omitted is not null && !ReadsAsNull(pair.Index))
            || Fields.Zip(wanted.Fields, Yields).Contains(true);

        bool ReadsAsNull(int field) => Checks?.Any(check => check.Forms[field] is { MayBeMissing: true, Changes: not FieldForm.Absent }) == true;

        bool Yields(IndexField own, IndexField other) => (!own.AnyCase && other.AnyCase)
            || (own.Kind, other.Kind) is (FieldKind.Number, FieldKind.Other)
            || (isUnused && (own.Kind, own.AnyCase, own.Omitted?.GetRawText()) != (other.Kind, other.AnyCase, other.Omitted?.GetRawText()));
    }

    /// <summary>Writes the values of a record, with one element for its list. Returns true if no other record may have them.</summary>
    public bool WriteValues(IBufferWriter<byte> into, JsonElement record, JsonElement element)
    {
        var isUnique = Unique;
        foreach (var field in Fields)
            isUnique &= OrderedValues.Write(into, field.IsList ? element : field.ValueIn(record), field.Kind, IgnoreCase) != ValueTag.Null;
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
