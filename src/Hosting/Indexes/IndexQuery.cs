using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>A read of an index, as its caller has given it.</summary>
/// <param name="Name">Name of the index.</param>
/// <param name="Range">The values.</param>
/// <param name="Type">Type of the records; null if the values are text.</param>
internal readonly record struct IndexQuery(string Name, IndexRange Range, JsonTypeInfo? Type)
{
    /// <summary>Translates the values by the stored definition.</summary>
    /// <exception cref="IndexNotReadyException">The index is missing or half-built.</exception>
    /// <exception cref="ArgumentException">The values or the continuation do not fit the index.</exception>
    public EntryRanges Resolve(RecordStore store, StoredIndexes stored, ScanOptions options, TenantTransaction? transaction)
    {
        var (keys, index) = (store.Keys, store.Require(stored, this, transaction));
        var values = Range.Values ?? [];
        if (values.Length + (Range.HasBound ? 1 : 0) > index.Fields.Length)
            throw new ArgumentException($"The range limits more properties than the {index.Fields.Length} of the index {Name}. "
                + "For several values of one property, use AnyOf.");
        var (head, branches) = (keys.HeadOf(index.Id), new List<EntryBranch>(1));
        using var equal = new PooledBuffer();
        equal.Write(head);
        var hasNull = AddBranches(branches, equal, index, 0);
        var isFirstPage = string.IsNullOrEmpty(options.Continuation);
        var ranges = new EntryRanges(index, hasNull && index.Unique && Range.IsLookup ? [] : [.. branches], options.Reverse)
        {
            IsSingle = index.Unique && values.Length == index.Fields.Length && branches.Count == 1 && !hasNull && isFirstPage,
            MayRepeat = index.ListField is >= 0 and var list && (list >= values.Length || values[list] is IndexRange.Choice { Values.Length: > 1 }),
        };
        if (!isFirstPage && !(Continuations.Decode(options.Continuation!) is var last && last.StartsWith(head) && ranges.TryContinueAfter(last)))
            throw BadInput.Create($"Continuation is not one that a page of the index {Name} has returned, or the index was dropped since.");
        return ranges;
    }

    /// <summary>Translates the values by cached definitions. Returns null if they do not fit: only current definitions can refuse a read.</summary>
    public EntryRanges? TryResolve(RecordStore store, StoredIndexes cached, ScanOptions options)
    {
        try
        {
            return Resolve(store, cached, options, null);
        }
        catch (Exception e) when (e is ArgumentException or IndexNotReadyException)
        {
            return null;
        }
    }

    /// <summary>True if it does not matter that some records are indexed as null in place of these values of the fields.</summary>
    public bool Avoids(IndexDefinition index, JsonElement?[] defaults)
    {
        var avoids = Array.Exists(defaults, value => value is not null);
        for (var field = 0; avoids && field < defaults.Length; field++)
            avoids = defaults[field] is not { } value || Avoids(index, field, value);
        return avoids;
    }

    private bool Avoids(IndexDefinition index, int at, JsonElement avoided)
    {
        var (values, field) = (Range.Values ?? [], index.Fields[at]);
        using PooledBuffer encoded = new(), given = new();
        OrderedValues.Write(encoded, avoided, field.Kind, index.IgnoreCase);
        // Without a limit, the records are only listed first. A unique index has no other place for them.
        if (at >= values.Length)
            return at == values.Length && Range.HasBound ? !Bounds(index, field).Contains(encoded.Span) : index.Unique;
        foreach (var value in values[at] is IndexRange.Choice choice ? choice.Values : values.AsSpan(at, 1))
        {
            given.Clear();
            if (Write(given, index, field, value, isBound: false) == ValueTag.Null ? !(index.Unique && Range.IsLookup)
                : given.Span.SequenceEqual(encoded.Span))
                return false;
        }

        return true;
    }

    /// <summary>Adds a branch for each combination of the values from a property on. Returns true if one of the values is null.</summary>
    private bool AddBranches(List<EntryBranch> branches, PooledBuffer equal, IndexDefinition index, int field)
    {
        var (values, length, hasNull) = (Range.Values ?? [], equal.Length, false);
        if (field == values.Length)
        {
            // The head itself holds the state of the build.
            var range = Range.HasBound ? Bounds(index, index.Fields[field]).Under(equal.Span)
                : field == 0 ? KeyRange.Prefix(equal.Memory).After(equal.Span, isReverse: false) : KeyRange.Prefix(equal.Memory);
            var branch = new EntryBranch(range, range, length);
            if (!branches.Contains(branch))
                branches.Add(branch);
            return false;
        }

        foreach (var value in values[field] is IndexRange.Choice choice ? choice.Values : values.AsSpan(field, 1))
        {
            equal.SetLength(length);
            hasNull |= Write(equal, index, index.Fields[field], value, isBound: false) == ValueTag.Null;
            hasNull |= AddBranches(branches, equal, index, field + 1);
        }

        return hasNull;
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
        if (!isBound && value is string text && Ascii.IsValid(text) && RecordProperties.IsPlainText(Type, field))
            return OrderedValues.WriteText(into, text, index.IgnoreCase);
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
