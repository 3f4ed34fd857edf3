using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Node;

/// <summary>The open and recovered parts of a node.</summary>
internal sealed record OpenNode(NodeRuntime Runtime, DataDirectory Directory, OwnIdentity Own, StartRegistry Starts)
{
    private HashRing? _ring;

    /// <summary>TLS and proof of membership between nodes; null without them.</summary>
    public PeerSecurity? Security { get; init; }

    /// <summary>False for a node of a test cluster, whose members' addresses do not exist.</summary>
    public bool CanAskAddresses { get; init; }

    /// <summary>Returns the answer to a stopping peer. The function is thread-safe.</summary>
    public Func<InstanceWork> DescribeWork { get; set; } = static () => InstanceWork.Idle;

    /// <summary>The data directories of the peers.</summary>
    public IPeerRegistry? Peers { get; init; }

    /// <summary>The file system of the data directory; null for a simulated node.</summary>
    public RepairingFileSystem? Files { get; init; }

    /// <summary>Assigns partitions to groups. A change of the groups' weights replaces the object.</summary>
    public HashRing Ring
    {
        get => Volatile.Read(ref _ring) ?? LazyInitializer.EnsureInitialized(ref _ring, () => GroupRing.Of(Runtime.Groups));
        set => Volatile.Write(ref _ring, value);
    }

    /// <summary>Describes the recovered data in one sentence.</summary>
    public string Recovered { get; } = Describe(Runtime);

    /// <summary>Lets the node fail if its data directory was removed, or another one is at its path.</summary>
    public void FailIfDisplaced()
    {
        if (!Directory.IsInPlace)
            Runtime.Fail(Directory.RemovedReason);
    }

    private static string Describe(NodeRuntime runtime)
    {
        var replicas = runtime.Shards.SelectMany(s => s.Context.Replicas).ToList();
        var held = replicas.Count(r => r.Core.LastIndex > 0);
        var replayed = replicas.Sum(r => (long)(r.Core.LastIndex - Math.Min(r.Machine.Applied.Index, r.Core.LastIndex)));
        return held == 0
            ? "its data directory was empty"
            : $"{held} of {replicas.Count} groups recovered, greatest log index {replicas.Max(r => r.Core.LastIndex)}, "
                + $"greatest term {replicas.Max(r => r.Core.Term)}, {replayed} entries to replay";
    }
}
