using System.Collections;
using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.Text.Json.Serialization.Metadata;

namespace RaftKv.Hosting.StoredTypes;

/// <summary>
/// Searches a stored type and its parts for data that JSON loses. Only a value shows that a derived object stands in the place of its base type,
/// so the check also samples written values. Thread-safe.
/// </summary>
/// <remarks>Invariant: the check never throws, and enumerates no lazy sequence (<c>StoredTypeTests</c>).</remarks>
[SuppressMessage("Design", "CA1031", Justification = "Resolvers and getters of the application can throw anything. A warning must not fail a call.")]
internal sealed class TypeCheck
{
    /// <summary>The first values are all searched, and then one in each interval. A search visits a limited number of objects.</summary>
    private const int FirstValues = 256, SampleInterval = 61, MaxObjects = 256;

    private readonly JsonTypeInfo _root;
    private readonly TypeWarnings _warnings;

    // The value is null for a type without metadata.
    private readonly ConcurrentDictionary<Type, Shape?> _shapes = [];
    private readonly ConcurrentDictionary<(Type Declared, Type Actual), bool> _substitutes = [];
    private bool _hasOpenParts;

    // Not atomic: a lost increment only moves a sample.
    private uint _written;

    private TypeCheck(JsonTypeInfo root, TypeWarnings warnings) => (_root, _warnings) = (root, warnings);

    /// <summary>Reports the losses that the declarations show.</summary>
    public static TypeCheck Run(JsonTypeInfo root, TypeWarnings warnings)
    {
        var check = new TypeCheck(root, warnings) { _hasOpenParts = root.Type == typeof(object) };
        check.Inspect(root.Type);
        return check;
    }

    public void OnWritten<T>(T value)
    {
        var isSample = _hasOpenParts && (++_written <= FirstValues || _written % SampleInterval == 0);
        if (!isSample && (typeof(T).IsValueType || value is null || value.GetType() == typeof(T)))
            return;
        try
        {
            var budget = isSample ? MaxObjects : 1;
            Search(typeof(T), value, ref budget);
        }
        catch (Exception)
        {
            _hasOpenParts = false;
        }
    }

    /// <summary>Returns the shape of a type. The first call for a type reports its losses, and those of its parts.</summary>
    private Shape? Inspect(Type type)
    {
        if (_shapes.TryGetValue(type, out var shape))
            return shape;
        try
        {
            if (Nullable.GetUnderlyingType(type) is { } underlying)
                return _shapes[type] = Resolve(type).Kind == JsonTypeInfoKind.None ? null : Inspect(underlying);
            var info = Resolve(type);
            _shapes[type] = shape = new Shape(info, [.. info.Properties.Where(p => p.CustomConverter is null && TypeLosses.IsRestored(info, p))]);
            if (info.Kind != JsonTypeInfoKind.None && string.Join("; and it ", TypeLosses.Find(info)) is { Length: > 0 } losses)
                _warnings.Report(_root.Type, type, losses);
            foreach (var part in info.ElementType is { } element ? [element] : shape.Members.Select(static member => member.PropertyType))
            {
                if ((Inspect(part)?.Info.Kind == JsonTypeInfoKind.Object && !part.IsSealed) || part == typeof(object))
                    _hasOpenParts = true;
            }

            foreach (var derived in info.PolymorphismOptions?.DerivedTypes ?? [])
                Inspect(derived.DerivedType);
            foreach (var unionCase in info.Kind == JsonTypeInfoKind.Union ? info.UnionCases : [])
                Inspect(unionCase.CaseType);
            return shape;
        }
        catch (Exception)
        {
            return _shapes[type] = null;
        }
    }

    private JsonTypeInfo Resolve(Type type) => type == _root.Type ? _root : _root.Options.GetTypeInfo(type);

    private void Search(Type declared, object? value, ref int budget)
    {
        if (--budget < 0 || value is null || FindShape(declared, value.GetType()) is not { } shape || budget == 0)
            return;
        foreach (var member in shape.Members)
        {
            if (budget > 0 && CanHoldObjects(member.PropertyType))
                Search(member.PropertyType, member.Get!(value), ref budget);
        }

        if (shape.Info.ElementType is not { } element || !CanHoldObjects(element))
            return;
        var items = shape.Info.Kind == JsonTypeInfoKind.Dictionary ? (value as IDictionary)?.Values
            : TypeLosses.IsCollection(value.GetType()) ? value as IEnumerable : null;
        foreach (var item in items ?? Array.Empty<object>())
        {
            if (budget <= 0)
                break;
            Search(element, item, ref budget);
        }
    }

    private bool CanHoldObjects(Type type) => type == typeof(object) || Inspect(type) is { Info.Kind: not JsonTypeInfoKind.None };

    /// <summary>Returns the shape in which an object is written, and reports it if that is the shape of its base type.</summary>
    private Shape? FindShape(Type declared, Type actual)
    {
        var shape = Inspect(declared == typeof(object) ? actual : declared);
        if (shape is not { Info.Kind: JsonTypeInfoKind.Object } || shape.Info.Type == actual)
            return shape;
        if (shape.Info.PolymorphismOptions is not null)
            return _shapes.GetValueOrDefault(actual) ?? shape;
        // An abstract type is reported by its declaration. A proxy that is generated at run time adds no data.
        if (!_substitutes.ContainsKey((declared, actual)) && _substitutes.TryAdd((declared, actual), true)
            && !declared.IsAbstract && !actual.Assembly.IsDynamic)
            _warnings.Report(_root.Type, actual, TypeLosses.DescribeDerived(declared));
        return shape;
    }

    /// <summary>The metadata of a type, and the members that are written and read back without a converter of their own.</summary>
    private sealed record Shape(JsonTypeInfo Info, JsonPropertyInfo[] Members);
}
