using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>The entries that a read asks for.</summary>
/// <param name="Index">The index.</param>
/// <param name="Range">Keys of the entries.</param>
/// <param name="IsSingle">True if the start of the range is its only possible key, so that a get replaces the scan.</param>
internal readonly record struct EntryRange(IndexDefinition Index, KeyRange Range, bool IsSingle);

/// <summary>A read of an index, as its caller has given it.</summary>
/// <param name="Name">Name of the index.</param>
/// <param name="Range">The values.</param>
/// <param name="Type">Type of the records; null if the values are text.</param>
internal readonly record struct IndexQuery(string Name, IndexRange Range, JsonTypeInfo? Type)
{
    /// <summary>Translates the values by the stored definition.</summary>
    /// <exception cref="IndexNotReadyException">The index is missing or half-built.</exception>
    /// <exception cref="ArgumentException">The values or the continuation do not fit the index.</exception>
    public EntryRange Resolve(RecordStore store, StoredIndexes stored, ScanOptions options, TenantTransaction? transaction)
    {
        var (keys, index) = (store.Keys, store.Require(stored, Name, transaction));
        var values = Range.Values ?? [];
        if (values.Length + (Range.HasBound ? 1 : 0) > index.Fields.Length)
            throw new ArgumentException($"The range limits more properties than the {index.Fields.Length} of the index {Name}.");
        var head = keys.HeadOf(index.Id);
        if (!string.IsNullOrEmpty(options.Continuation) && !Continuations.Decode(options.Continuation).StartsWith(head))
            throw new ArgumentException($"Continuation is not one that a page of the index {Name} has returned, or the index was dropped since.");
        using var equal = new PooledBuffer();
        equal.Write(head);
        var isSingle = index.Unique && values.Length == index.Fields.Length && string.IsNullOrEmpty(options.Continuation);
        for (var i = 0; i < values.Length; i++)
            isSingle &= Write(equal, index, index.Fields[i], values[i], isBound: false) != ValueTag.Null;
        var range = Range.HasBound ? Bounds(index, index.Fields[values.Length]).Under(equal.Span)
            : values.Length == 0 ? keys.EntriesOf(index.Id) : KeyRange.Prefix(equal.Memory);
        return new EntryRange(index, range.After(options), isSingle);
    }

    private KeyRange Bounds(IndexDefinition index, IndexField field)
    {
        ReadOnlyMemory<byte> from = new[] { (byte)ValueTag.False }, end = default;
        if (Range.Lower is { } lower)
            from = Edge(Encode(index, field, lower.Value), isBehind: !lower.IsIncluded);
        if (Range.Upper is { } upper)
            end = Edge(Encode(index, field, upper.Value), isBehind: upper.IsIncluded);
        if (Range.Start is null)
            return KeyRange.Between(from, end);
        if (field.Kind is not (FieldKind.Text or FieldKind.Other))
            throw new ArgumentException($"StartingWith needs a text, but the property {field} of the index {Name} is a {field.Kind}.");
        var terminated = Encode(index, field with { Kind = FieldKind.Text }, Range.Start);
        return KeyRange.Between(from, end).Intersect(KeyRange.Prefix(terminated[..^1]));

        static ReadOnlyMemory<byte> Edge(ReadOnlyMemory<byte> value, bool isBehind) => isBehind ? KeyRange.Prefix(value).End : value;
    }

    private ReadOnlyMemory<byte> Encode(IndexDefinition index, IndexField field, object bound)
    {
        using var bytes = new PooledBuffer();
        Write(bytes, index, field, bound, isBound: true);
        return bytes.Span.ToArray();
    }

    private ValueTag Write(PooledBuffer into, IndexDefinition index, IndexField field, object? value, bool isBound)
    {
        if (value is null)
            return OrderedValues.Write(into, default, field.Kind, index.IgnoreCase);
        var json = RecordProperties.ToJson(Type, field, value, out var isExact) ?? throw Misfit(field, value);
        var tag = OrderedValues.Write(into, json, field.Kind, index.IgnoreCase);
        if (json.ValueKind is JsonValueKind.Object or JsonValueKind.Array
            || (tag == ValueTag.Text && !isExact && field.Kind is not (FieldKind.Text or FieldKind.Other)))
            throw Misfit(field, value);
        if (isBound && tag == ValueTag.Text && OrderedValues.Fold(json.ToString(), index.IgnoreCase).Length > OrderedValues.OrderedBytes)
            throw new ArgumentException($"A bound for the property {field} is longer than the limit of {OrderedValues.OrderedBytes} bytes.");
        return tag;
    }

    private ArgumentException Misfit(IndexField field, object value) => new(
        $"The given {value.GetType().Name} is no value of the property {field} in the index {Name}"
        + (field.Kind == FieldKind.Other ? "." : $", which is a {field.Kind}."));
}
