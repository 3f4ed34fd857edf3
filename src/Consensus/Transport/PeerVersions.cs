using System.Collections.Concurrent;
using System.Reflection;
using RaftKv.Engine.State;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// Feature levels and program versions of this node, the cluster, and each peer as of its latest handshake.
/// Thread-safe.
/// Invariant: a node whose highest level is below <see cref="ClusterLevel"/> is refused, in handshakes and join
/// requests (PeerVersionsTests).
/// </summary>
public sealed class PeerVersions
{
    private readonly ConcurrentDictionary<ulong, PeerVersion> _peers = new();
    private volatile int _clusterLevel;

    /// <summary>Version of the first release, whose nodes do not announce their version.</summary>
    public const string FirstRelease = "0.1.0";

    private const int CommitLength = 7;

    /// <summary>Raised on any thread when the level of the cluster, of its groups or of a peer has changed. Handlers must not block.</summary>
    internal event Action? Changed;

    /// <summary>Version of this program, with the beginning of its commit if that is known: 0.1.0+e7eee23.</summary>
    public static string Program { get; } =
        Shorten(typeof(PeerVersions).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()?.InformationalVersion ?? "?");

    /// <summary>Highest feature level of this node.</summary>
    public int Level { get; init; } = FeatureLevel.Current;

    /// <summary>True if an operator raises the cluster's feature level. One such node is enough.</summary>
    public bool IsUpgradeManual { get; init; }

    /// <summary>True while this node holds writes until the feature level rises.</summary>
    internal bool AwaitsUpgrade { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Encryption of this node's data directory.</summary>
    public DataEncryption Encryption { get; init; }

    /// <summary>
    /// Feature level of the cluster, as far as this node knows it; initially <see cref="FeatureLevel.First"/>. A
    /// change applies to later handshakes, not to open connections.
    /// </summary>
    public int ClusterLevel
    {
        get => _clusterLevel;
        set
        {
            _clusterLevel = value;
            NotifyChanged();
        }
    }

    /// <summary>
    /// Returns the version that a node announced in its latest handshake; null if there was none since this node
    /// started.
    /// </summary>
    public PeerVersion? VersionOf(ulong node) => _peers.GetValueOrDefault(node);

    /// <summary>Returns the program version of another node; null if it has not connected since this node started.</summary>
    public string? ProgramOf(ulong node) => VersionOf(node)?.Program is { Length: 0 } ? FirstRelease : VersionOf(node)?.Program;

    /// <summary>Returns the reason why a program cannot be a member of the cluster; null if it can.</summary>
    public string? RefusalOf(string node, PeerVersion version) => version.Level >= _clusterLevel
        ? null
        : $"{node} runs {(version.Program.Length == 0 ? "an older RaftKv" : $"RaftKv {version.Program}")}, "
            + $"which reads feature level {version.Level}; the cluster uses level {_clusterLevel}: start the node with a later version of RaftKv";

    /// <summary>Returns the reason why a new node without a master key cannot be a member beside a node that has one.</summary>
    public static string MissingKey(string plain, string encrypted) =>
        $"node {encrypted} encrypts its data, and node {plain} would store it in plain text: give {plain} a master key (--key-file FILE, KeyFile), "
            + "or start it with --allow-unencrypted (AllowUnencrypted)";

    /// <summary>Shortens the commit in a version.</summary>
    internal static string Shorten(string version) =>
        version.IndexOf('+', StringComparison.Ordinal) is var plus and >= 0 && version.Length > plus + 1 + CommitLength
            ? version[..(plus + 1 + CommitLength)]
            : version;

    /// <summary>Stores the version of an accepted node.</summary>
    internal void Remember(ulong node, PeerVersion version)
    {
        _peers[node] = version;
        NotifyChanged();
    }

    internal void NotifyChanged() => Changed?.Invoke();
}

/// <summary>Version of a node's program.</summary>
/// <param name="Level">Highest feature level that it can use; 0 if it announces none.</param>
/// <param name="Program">Program version; empty if it announces none.</param>
public sealed record PeerVersion(int Level, string Program)
{
    /// <summary>True if the node leaves raising the feature level to an operator.</summary>
    public bool IsUpgradeManual { get; init; }

    /// <summary>True if the node held its writes for a higher feature level at the time of the handshake.</summary>
    internal bool AwaitsUpgrade { get; init; }

    /// <summary>Encryption of the node's data directory.</summary>
    public DataEncryption Encryption { get; init; }
}
