using System.Text;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// Identity of a node and its cluster.
/// Invariant: no number is 0, and the node number is at most <see cref="MaxNumber"/>. The name has 1 to
/// <see cref="MaxNameBytes"/> bytes of UTF-8 without control characters, so it is safe in a log line
/// (HandshakeTests).
/// </summary>
public sealed record NodeIdentity
{
    /// <summary>Maximum length of a name in bytes of UTF-8.</summary>
    public const int MaxNameBytes = 128;

    /// <summary>Highest node number. Replica ids have 16 bits for it.</summary>
    public const ulong MaxNumber = ushort.MaxValue;

    /// <summary>Maximum length of the list of founders in bytes: 31 names of 64 bytes.</summary>
    public const int MaxFoundersBytes = 31 * 65;

    /// <summary>Maximum number of data groups.</summary>
    public const int MaxGroups = 1024;

    /// <exception cref="ArgumentException">A value violates the invariant.</exception>
    public NodeIdentity(ulong cluster, ulong number, string name, ulong incarnation)
    {
        ArgumentOutOfRangeException.ThrowIfZero(cluster);
        ArgumentOutOfRangeException.ThrowIfZero(number);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(number, MaxNumber);
        ArgumentOutOfRangeException.ThrowIfZero(incarnation);
        if (!IsValidName(name))
            throw new ArgumentException($"a node's name has 1 to {MaxNameBytes} bytes and no control characters", nameof(name));
        (Cluster, Number, Name, Incarnation) = (cluster, number, name, incarnation);
    }

    /// <summary>Id of the cluster: see <see cref="ClusterId"/>.</summary>
    public ulong Cluster { get; init; }

    /// <summary>Number of the node in the cluster. Never used for another node.</summary>
    public ulong Number { get; }

    public string Name { get; }

    /// <summary>
    /// Random number that was created with the node's data directory. Distinguishes a restarted node from one that
    /// lost its disk.
    /// </summary>
    public ulong Incarnation { get; }

    /// <summary>Name of the cluster; empty if it has none.</summary>
    public string ClusterName
    {
        get;
        init => field = value.Length == 0 || IsValidName(value)
            ? value : throw new ArgumentException($"a cluster's name has 1 to {MaxNameBytes} bytes and no control characters", nameof(value));
    } = "";

    /// <summary>
    /// Names of the founders in the order of their numbers, separated by commas. After the cluster was founded, its
    /// members may differ.
    /// </summary>
    public string Founders
    {
        get;
        init => field = Encoding.UTF8.GetByteCount(value) <= MaxFoundersBytes && !value.Any(char.IsControl)
            ? value : throw new ArgumentException($"the list of nodes has at most {MaxFoundersBytes} bytes and no control characters", nameof(value));
    } = "";

    public int FounderCount => Founders.Split(',').Length;

    /// <summary>The other founders; empty for a node that joined later.</summary>
    public IEnumerable<(ulong Number, string Name)> OtherFounders =>
        Number > (ulong)FounderCount
            ? []
            : Founders.Split(',').Select((name, i) => (Number: (ulong)i + 1, Name: name)).Where(f => f.Number != Number);

    /// <summary>Number of data groups at the founding of the cluster.</summary>
    public int Groups
    {
        get;
        init => field = value is >= 0 and <= MaxGroups
            ? value : throw new ArgumentException($"a cluster has at most {MaxGroups} groups", nameof(value));
    }

    /// <summary>
    /// True if the identity is final. A node with a provisional identity has made no promises, so its next start may
    /// replace the identity.
    /// </summary>
    public bool IsFinal { get; init; } = true;

    /// <summary>Number and name, for messages.</summary>
    public string DisplayName => $"node {Number} ({Name})";

    /// <summary>True if a name is valid for a node or a cluster.</summary>
    public static bool IsValidName(string? name) =>
        !string.IsNullOrEmpty(name) && name.Length <= MaxNameBytes && Encoding.UTF8.GetByteCount(name) <= MaxNameBytes && !name.Any(char.IsControl);

    /// <summary>Returns the names in which two lists of nodes differ, for messages.</summary>
    public static string Difference(string one, string other)
    {
        string[] first = one.Split(','), second = other.Split(',');
        return string.Join(", ", first.Except(second).Concat(second.Except(first)));
    }
}
