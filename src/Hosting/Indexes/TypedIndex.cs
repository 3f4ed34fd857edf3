using System.Text.Json;

namespace RaftKv.Hosting.Indexes;

/// <summary>A stored index as one type of the application sees it. Thread-safe.</summary>
internal sealed class TypedIndex
{
    /// <summary>A type without the property reads no value that could differ.</summary>
    private static readonly FieldForm Unknown = new(FieldForm.Absent, MayBeMissing: true);

    private readonly RecordShape _shape;
    private readonly bool _ignoresCase;
    private readonly IndexField[] _fields;
    private readonly (IndexField Field, PropertyProbe Property)[] _known;

    public TypedIndex(RecordShape shape, IndexDefinition index)
    {
        (_shape, _ignoresCase, _fields) = (shape, index.IgnoreCase, index.Fields);
        var all = Array.ConvertAll(index.Fields, field => (Field: field, Property: shape.FindProperty(field.Path)));
        _known = [.. all.Where(pair => pair.Property is not null).Select(pair => (pair.Field, pair.Property!))];
        Forms = Array.ConvertAll(all, pair => pair.Property?.FormOf(pair.Field) ?? Unknown);
        UnknownDefaults = Array.ConvertAll(all, pair => pair.Property?.FindUnknownDefault(pair.Field));
        Check = index.Checks?.FirstOrDefault(check => check.Forms.SequenceEqual(Forms));
        State = _known.Length == 0 && Check is null ? CheckState.Passed
            : index.Checks is null ? CheckState.Presumed : Check?.State ?? CheckState.Pending;
        AlwaysFits = _known.All(pair => pair.Property.AlwaysFits(pair.Field));
        CanRevoke = index.Checks?.Any(check => check.Forms.Where((form, i) => form != Forms[i] && !form.TakesAll()).Any()) == true;
        MisreadField = Array.Find(_known, pair => pair.Property.Misreads(pair.Field)).Field;
    }

    public FieldForm[] Forms { get; }

    /// <summary>For each field, the default that the index takes for null; null if there is none.</summary>
    public JsonElement?[] UnknownDefaults { get; }

    /// <summary>The stored comparison for this type; null if there is none.</summary>
    public IndexCheck? Check { get; }

    /// <summary>Set only for a result that cannot be stored. It lasts at most until the definitions change.</summary>
    public CheckState State { get; set; }

    /// <summary>True if such a result needs another comparison.</summary>
    public bool IsOutdated { get; set; }

    /// <summary>True if a record that this type has written needs no comparison.</summary>
    public bool AlwaysFits { get; }

    /// <summary>True if a record that this type writes can end the check of another type.</summary>
    public bool CanRevoke { get; }

    /// <summary>A field whose kind does not fit the converter of its property; null if there is none.</summary>
    public IndexField? MisreadField { get; }

    public IndexCheck CreateCheck(ulong since, CheckState state)
    {
        var safe = Array.ConvertAll(_fields, each => Array.ConvertAll(_shape.FindProperty(each.Path)?.SafeValues ?? [], value => each.Encode(value)));
        return new(Forms, since, state) { SafeValues = safe.Any(values => values.Length > 0) ? safe : null };
    }

    /// <summary>Returns a field that reads as another value than the index gives it. A record that cannot be read has none.</summary>
    public IndexField? FindMismatch(ReadOnlyMemory<byte> record, bool allowsDefaults = false) => PropertyProbe.Try(() =>
    {
        var value = JsonSerializer.Deserialize(record.Span, _shape.Type);
        using var json = RecordKeys.TryParse(record)!;
        return Array.Find(_known, pair => !Encode(pair.Field, Complete(pair.Field, pair.Property).ValuesIn(json.RootElement)).ToHashSet()
            .SetEquals(Encode(pair.Field, pair.Property.Path.ValuesIn(value)))).Field;

        IndexField Complete(IndexField field, PropertyProbe property) =>
            allowsDefaults && property.FindUnknownDefault(field) is { } omitted ? field with { Omitted = omitted } : field;
    });

    private IEnumerable<string> Encode(IndexField field, IEnumerable<JsonElement> values) =>
        values.Select(value => field.Encode(value, _ignoresCase));
}
