using RaftKv.Engine.State;

namespace RaftKv.Hosting;

/// <summary>The keys from one key to before another, in the order of their bytes. The default contains all keys.</summary>
/// <remarks>A range copies its bounds. A range whose end is not behind its start is empty.</remarks>
public readonly struct KeyRange : IEquatable<KeyRange>
{
    private readonly byte[]? _from;
    private readonly byte[]? _end;

    private KeyRange(byte[]? from, byte[]? end) => (_from, _end) = (from, end);

    /// <summary>The range of all keys.</summary>
    public static KeyRange All => default;

    /// <summary>The least key that the range can contain.</summary>
    public ReadOnlyMemory<byte> From => _from;

    /// <summary>The first key behind the range; empty if the range has no end.</summary>
    public ReadOnlyMemory<byte> End => _end;

    /// <summary>A range without keys.</summary>
    internal static KeyRange None => new([0], [0]);

    internal bool IsEmpty => !End.IsEmpty && From.Span.SequenceCompareTo(_end) >= 0;

    /// <summary>True if two ranges have the same bounds.</summary>
    public static bool operator ==(KeyRange left, KeyRange right) => left.Equals(right);

    /// <summary>True if two ranges have different bounds.</summary>
    public static bool operator !=(KeyRange left, KeyRange right) => !left.Equals(right);

    /// <summary>Returns the range of the keys that begin with a prefix.</summary>
    public static KeyRange Prefix(ReadOnlyMemory<byte> prefix) => new(prefix.ToArray(), EndOf(prefix.Span));

    /// <inheritdoc cref="Prefix(ReadOnlyMemory{byte})"/>
    public static KeyRange Prefix(string prefix) => Prefix(StrictText.Encode(prefix, nameof(prefix)));

    /// <summary>Returns the range from a key, inclusive, to another, exclusive. An empty end stands for no end.</summary>
    public static KeyRange Between(ReadOnlyMemory<byte> from, ReadOnlyMemory<byte> end) => new(from.ToArray(), end.ToArray());

    /// <inheritdoc cref="Between(ReadOnlyMemory{byte}, ReadOnlyMemory{byte})"/>
    public static KeyRange Between(string from, string end) => Between(StrictText.Encode(from, nameof(from)), StrictText.Encode(end, nameof(end)));

    /// <summary>True if the other range has the same bounds.</summary>
    public bool Equals(KeyRange other) => From.Span.SequenceEqual(other._from) && End.Span.SequenceEqual(other._end);

    /// <inheritdoc/>
    public override bool Equals(object? obj) => obj is KeyRange other && Equals(other);

    /// <inheritdoc/>
    public override int GetHashCode()
    {
        var hash = new HashCode();
        hash.AddBytes(_from);
        hash.AddBytes(_end);
        return hash.ToHashCode();
    }

    internal bool Contains(ReadOnlySpan<byte> key) => key.SequenceCompareTo(_from) >= 0 && (End.IsEmpty || key.SequenceCompareTo(_end) < 0);

    /// <summary>Returns the keys that both ranges contain.</summary>
    internal KeyRange Intersect(KeyRange other) => new(
        From.Span.SequenceCompareTo(other._from) >= 0 ? _from : other._from,
        other.End.IsEmpty || (!End.IsEmpty && End.Span.SequenceCompareTo(other._end) <= 0) ? _end : other._end);

    /// <summary>Returns the range that has a prefix before each of these keys.</summary>
    internal KeyRange Under(ReadOnlySpan<byte> prefix) => new([.. prefix, .. From.Span], End.IsEmpty ? EndOf(prefix) : [.. prefix, .. End.Span]);

    /// <summary>Returns the part that a scan has still to list, given its continuation.</summary>
    /// <exception cref="ArgumentException">The continuation is malformed.</exception>
    internal KeyRange After(ScanOptions options) =>
        string.IsNullOrEmpty(options.Continuation) ? this : After(Continuations.Decode(options.Continuation), options.Reverse);

    /// <summary>Returns the part that a scan lists after a key. Its start can be one byte longer than the key.</summary>
    internal KeyRange After(ReadOnlySpan<byte> key, bool isReverse)
    {
        var bound = isReverse ? key.ToArray() : key.Length < CommandLimits.KeyCeiling ? [.. key, 0] : EndOf(key);
        return bound.Length == 0 ? None : Intersect(isReverse ? new KeyRange(null, bound) : new KeyRange(bound, null));
    }

    /// <summary>Returns the first key behind all keys with a prefix; empty if there is none.</summary>
    private static byte[] EndOf(ReadOnlySpan<byte> prefix)
    {
        var end = prefix.TrimEnd(byte.MaxValue).ToArray();
        if (end.Length > 0)
            end[^1]++;
        return end;
    }
}
