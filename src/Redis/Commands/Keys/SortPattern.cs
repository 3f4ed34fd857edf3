namespace RaftKv.Redis.Commands;

/// <summary>A pattern behind BY or GET of SORT. An element replaces its first *. A later <c>-&gt;name</c> selects a field of a hash.</summary>
internal sealed class SortPattern
{
    private readonly byte[] _prefix = [];
    private readonly byte[] _suffix = [];

    public SortPattern(ReadOnlySpan<byte> text)
    {
        // Redis looks for the special characters only before a NUL byte.
        var searched = text[..(text.IndexOf((byte)0) is var end and >= 0 ? end : text.Length)];
        var star = searched.IndexOf((byte)'*');
        (IsElement, NamesKeys) = (searched is [(byte)'#'], star >= 0);
        if (!NamesKeys)
            return;
        var arrow = star + searched[star..].IndexOf("->"u8);
        Field = arrow > star && arrow + 2 < searched.Length ? text[(arrow + 2)..].ToArray() : null;
        _prefix = text[..star].ToArray();
        _suffix = text[(star + 1)..(Field is null ? text.Length : arrow)].ToArray();
    }

    /// <summary>True for #, which stands for the element itself.</summary>
    public bool IsElement { get; }

    /// <summary>True if the pattern has a *.</summary>
    public bool NamesKeys { get; }

    /// <summary>Null if the keys are strings.</summary>
    public byte[]? Field { get; }

    public byte[] KeyOf(ReadOnlySpan<byte> element) => [.. _prefix, .. element, .. _suffix];
}
