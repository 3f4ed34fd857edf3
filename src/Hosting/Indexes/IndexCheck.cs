using System.Text.Json;
using System.Text.Json.Serialization;

namespace RaftKv.Hosting.Indexes;

/// <summary>Persisted: numbers never change.</summary>
internal enum CheckState
{
    /// <summary>The comparison is under way, or has found a mismatch.</summary>
    Pending = 0,

    /// <summary>An index of version 0.5, or a result that was not stored, awaits a comparison. The index answers until a mismatch is found.</summary>
    Presumed = 1,
    Passed = 2,

    /// <summary>Some records lack a property and are indexed as null, but read as its default. The index answers for the other values.</summary>
    Partial = 3,
}

/// <summary>How a type reads an indexed property. Persisted as JSON.</summary>
/// <param name="Changes">Hash of the sample values that the type would write back differently; empty if there are none.</param>
/// <param name="MayBeMissing">True if a missing property always reads as the value that the index gives it.</param>
internal sealed record FieldForm(string Changes, bool MayBeMissing)
{
    /// <summary>The changes of a type that lacks the property.</summary>
    public const string Absent = "absent";

    /// <summary>True if the type has another default than the index.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool HasOtherDefault { get; init; }

    /// <summary>True if a missing property always reads as one value, which the index takes for null.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool HasUnknownDefault { get; init; }

    /// <summary>True if no record can read as another value than the index gives it.</summary>
    public bool TakesAll() => MayBeMissing && Changes is "" or Absent;
}

/// <summary>States that the types with these forms read each record as the index has it. Persisted as JSON.</summary>
/// <param name="Forms">One form for each field.</param>
/// <param name="Since">Revision of the definitions before the comparison. It distinguishes a later comparison with the same forms.</param>
/// <param name="State">State of the comparison.</param>
internal sealed record IndexCheck(FieldForm[] Forms, ulong Since, CheckState State)
{
    /// <summary>For each field, the encoded values that are known to read as they are stored. Null if no field has any.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string[][]? SafeValues { get; init; }

    /// <summary>True if a write since <see cref="ResetAt"/> has relied on an unknown default, so that the check is at best partial.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool HasMetDefault { get; init; }

    /// <summary>Revision of the definitions at which a comparison has last cleared <see cref="HasMetDefault"/>.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public ulong ResetAt { get; init; }

    public IndexCheck AfterDefault() => this with { HasMetDefault = true, State = State == CheckState.Passed ? CheckState.Partial : State };

    public IndexCheck BeforeComparison(ulong revision) => HasMetDefault ? this with { HasMetDefault = false, ResetAt = revision } : this;

    /// <summary>Takes the result of a comparison, which can have missed the writes since it began.</summary>
    public IndexCheck AfterComparison(IndexCheck begun, CheckState result) => Since != begun.Since || State == CheckState.Passed ? this
        : this with { State = result == CheckState.Passed && (HasMetDefault || ResetAt != begun.ResetAt) ? CheckState.Partial : result };

    /// <summary>True if the statement also holds for a record from a writer with other forms, or without a type.</summary>
    public bool HoldsFor(IndexField[] fields, JsonElement record, FieldForm[]? writer, bool allowsDefaults) => fields.Index().All(pair =>
    {
        var (field, form, other) = (pair.Item, Forms[pair.Index], writer?[pair.Index]);
        var isMissing = field.IsMissingIn(record);
        return form == other || form.TakesAll() || ((form.MayBeMissing || !isMissing || (allowsDefaults && form.HasUnknownDefault))
            && (form.Changes.Length == 0 || form.Changes == other?.Changes || (field.IsList ? field.ValuesIn(record).Length == 0 : isMissing)
                || HasSafeValues(field, record, SafeValues?.ElementAtOrDefault(pair.Index))));
    });

    private static bool HasSafeValues(IndexField field, JsonElement record, string[]? safe) => safe is [_, ..] && PropertyProbe.Try(() =>
        field.ValuesIn(record).All(value => value.ValueKind is not (JsonValueKind.Object or JsonValueKind.Array)
            && Array.IndexOf(safe, field.Encode(value)) >= 0));
}
