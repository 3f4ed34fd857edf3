using Tag = System.Collections.Generic.KeyValuePair<string, object?>;

namespace RaftKv.AspNetCore.Metrics;

/// <summary>Compares the attributes of measurements. It finds a series by the attributes on the caller's stack, without an allocation.</summary>
internal sealed class MetricTagsComparer : IEqualityComparer<Tag[]>, IAlternateEqualityComparer<ReadOnlySpan<Tag>, Tag[]>
{
    public static MetricTagsComparer Instance { get; } = new();

    public bool Equals(Tag[]? x, Tag[]? y) => Equals(x.AsSpan(), y!);

    public int GetHashCode(Tag[] tags) => GetHashCode(tags.AsSpan());

    public bool Equals(ReadOnlySpan<Tag> alternate, Tag[] other)
    {
        if (alternate.Length != other.Length)
            return false;
        for (var i = 0; i < other.Length; i++)
        {
            if (alternate[i].Key != other[i].Key || !Equals(alternate[i].Value, other[i].Value))
                return false;
        }

        return true;
    }

    /// <summary>Combines the values only: the measurements of an instrument have the same keys.</summary>
    public int GetHashCode(ReadOnlySpan<Tag> alternate)
    {
        var hash = 17;
        foreach (var tag in alternate)
            hash = (hash * 31) + (tag.Value?.GetHashCode() ?? 0);
        return hash;
    }

    public Tag[] Create(ReadOnlySpan<Tag> alternate) => alternate.ToArray();
}
