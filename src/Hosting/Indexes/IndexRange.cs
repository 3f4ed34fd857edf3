using System.Collections;

namespace RaftKv.Hosting.Indexes;

/// <summary>
/// A part of an index: equal values for its first properties, and bounds for the next one, as in <c>IndexRange.Of("blue").After(noon)</c>.
/// </summary>
/// <remarks>
/// A value has the type of its property, or a related one, such as <c>int</c> for <c>decimal</c>. A property with a converter takes only its
/// own type. A range with a bound contains no null.
/// </remarks>
public readonly record struct IndexRange
{
    private const int MaxCombinations = 1_000;

    /// <summary>The whole index.</summary>
    public static IndexRange All => default;

    /// <summary>A value or a <see cref="Choice"/> for each of the first properties.</summary>
    internal object?[]? Values { get; private init; }

    internal (object Value, bool IsIncluded)? Lower { get; private init; }

    internal (object Value, bool IsIncluded)? Upper { get; private init; }

    internal string? Start { get; private init; }

    /// <summary>True if null finds nothing in a unique index.</summary>
    internal bool IsLookup { get; private init; }

    internal bool HasBound => Lower is not null || Upper is not null || Start is not null;

    /// <summary>Returns the range of the records whose first properties have these values.</summary>
    /// <exception cref="ArgumentException">There are no values. Such a range would have all records.</exception>
    public static IndexRange Of(params object?[]? values) => values is []
        ? throw new ArgumentException("A range needs a value. Use AnyOf for a list of choices, or All for the whole index.", nameof(values))
        : new() { Values = values is null ? [null] : [.. values] };

    /// <summary>Returns the range of the records whose first property has one of these values.</summary>
    /// <inheritdoc cref="AndAnyOf"/>
    public static IndexRange AnyOf(params object?[]? values) => All.AndAnyOf(values);

    /// <summary>Requires that the next property has one of these values.</summary>
    /// <remarks>The records of all values are merged in the order of the properties for which the range has no equal values.</remarks>
    /// <param name="values">The values, or one collection of them. Without values, the range is empty.</param>
    /// <exception cref="ArgumentException">The range would have more than 1,000 combinations of values.</exception>
    /// <exception cref="InvalidOperationException">The range has a bound already.</exception>
    public IndexRange AndAnyOf(params object?[]? values)
    {
        var given = values is [IEnumerable many and not (string or byte[])] ? many.Cast<object?>() : values ?? [null];
        var range = And(new Choice([.. given.Take(MaxCombinations + 1)]));
        return range.Values!.OfType<Choice>().Aggregate(1, static (product, choice) => product * choice.Values.Length) <= MaxCombinations
            ? range
            : throw new ArgumentException($"A range has up to {MaxCombinations} combinations of values.", nameof(values));
    }

    /// <summary>Requires that the next property has a value.</summary>
    /// <exception cref="InvalidOperationException">The range has a bound already.</exception>
    public IndexRange And(object? value) => HasBound
        ? throw new InvalidOperationException("The equal values of a range come before its bounds.")
        : this with { Values = [.. Values ?? [], value] };

    /// <summary>Sets the lower bound of the next property, inclusive.</summary>
    public IndexRange From(object value) => this with { Lower = (NotNull(value), true) };

    /// <summary>Sets the lower bound of the next property, exclusive.</summary>
    public IndexRange After(object value) => this with { Lower = (NotNull(value), false) };

    /// <summary>Sets the upper bound of the next property, inclusive.</summary>
    public IndexRange Through(object value) => this with { Upper = (NotNull(value), true) };

    /// <summary>Sets the upper bound of the next property, exclusive.</summary>
    public IndexRange Before(object value) => this with { Upper = (NotNull(value), false) };

    /// <summary>Requires that the next property begins with a text.</summary>
    public IndexRange StartingWith(string value) => this with { Start = NotNull(value) };

    internal static IndexRange Lookup(object? value) => new() { Values = [value], IsLookup = true };

    private static T NotNull<T>(T value) => value ?? throw new ArgumentNullException(nameof(value));

    internal sealed record Choice(object?[] Values);
}
