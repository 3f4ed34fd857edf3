namespace RaftKv.Redis.Channels;

/// <summary>
/// A value of <c>notify-keyspace-events</c>: the channels (K, E) and the classes of events that a tenant's subscribers get. Immutable.
/// </summary>
internal sealed class KeyEventSetting
{
    /// <summary>Flags that a node without a setting accepts and ignores. Evictions (e) and modules (d) do not occur.</summary>
    public const string DefaultFlags = "KEA" + AllClasses;

    /// <summary>Accepted flags. Misses (m) are refused, because they occur and are not sent.</summary>
    public const string Flags = DefaultFlags + "n";

    /// <summary>The classes for which A stands.</summary>
    private const string AllClasses = "g$lshzxetd";

    // In the order in which Redis shows them, and without A.
    private readonly string _flags;

    private KeyEventSetting(string flags) =>
        _flags = string.Concat((AllClasses + "nKE").Where(flags.Replace("A", AllClasses, StringComparison.Ordinal).Contains));

    /// <summary>The value that tenants see on a node without a setting.</summary>
    public static KeyEventSetting Default { get; } = new("AKE");

    /// <summary>Returns null if a flag is not accepted.</summary>
    public static KeyEventSetting? Parse(string flags) => flags.All(Flags.Contains) ? new(flags) : null;

    public bool Has(char flag) => _flags.Contains(flag, StringComparison.Ordinal);

    public bool Includes(KeyEventSetting other) => other._flags.All(Has);

    /// <summary>Returns the form of CONFIG GET. As in Redis 7.0, it does not show n beside A.</summary>
    public override string ToString() =>
        _flags.StartsWith(AllClasses, StringComparison.Ordinal) ? "A" + _flags[AllClasses.Length..].TrimStart('n') : _flags;
}
