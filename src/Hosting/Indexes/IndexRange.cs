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
    /// <summary>The whole index.</summary>
    public static IndexRange All => default;

    internal object?[]? Values { get; private init; }

    internal (object Value, bool IsIncluded)? Lower { get; private init; }

    internal (object Value, bool IsIncluded)? Upper { get; private init; }

    internal string? Start { get; private init; }

    internal bool HasBound => Lower is not null || Upper is not null || Start is not null;

    /// <summary>Returns the range of the records whose first properties have these values.</summary>
    public static IndexRange Of(params object?[]? values) => new() { Values = values is null ? [null] : [.. values] };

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

    private static T NotNull<T>(T value) => value ?? throw new ArgumentNullException(nameof(value));
}
