using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Engine.Store;
using RaftKv.Engine.Wal;

namespace RaftKv.Hosting.Node;

/// <summary>
/// The parts of the outside world that a node uses: disk, clock, network, threads and randomness.
/// <see cref="NodeStarter"/> provides the real ones, the simulation its own.
/// </summary>
internal sealed record NodeEnvironment
{
    public required IFileSystem Files { get; init; }

    /// <summary>Locks files between processes.</summary>
    public required IFileLocks Locks { get; init; }

    public required IClock Clock { get; init; }

    /// <summary>The memory of the process; null for <see cref="ProcessMemory.For"/>.</summary>
    public ProcessMemory? Memory { get; init; }

    /// <summary>Calls <see cref="ProcessMemory.FitHeap"/>; null for a node that must leave its process alone, such as one of a test.</summary>
    public Action<Func<bool>>? FitHeap { get; init; }

    /// <summary>Returns an unpredictable number other than 0.</summary>
    public required Func<ulong> RandomNumber { get; init; }

    /// <summary>Opens the store of a directory with the node's keys, if it is encrypted. Perhaps on another thread.</summary>
    public required Func<string, KeyRing?, Task<IStateStore>> OpenStore { get; init; }

    /// <summary>Like <see cref="OpenStore"/>, for a damaged store that no other node can replace. Null if it cannot be opened then.</summary>
    public Func<string, KeyRing?, Task<IStateStore>>? OpenDamagedStore { get; init; }

    /// <summary>Creates the transport of a node. The transport calls the handler only after its start.</summary>
    public required Func<OwnIdentity, IPeerRegistry, PeerVersions, StartRegistry, ITransportHandler, ITransport> Bind { get; init; }

    /// <summary>The log, for stores that open at the same time.</summary>
    public RecoveredLog Log { get; } = new();

    /// <summary>True if the node runs without its peers, to save what it has.</summary>
    public bool IsAlone { get; init; }

    /// <summary>Says whether the node resumes, joins or founds. By default, an empty directory founds the cluster of the options.</summary>
    public StartChoice Choice { get; init; } = StartChoice.FoundAsListed;

    /// <summary>Key of an encrypted directory; null for that of the options.</summary>
    public MasterKey? MasterKey { get; init; }

    /// <summary>Creates the driver that runs the given number of shards.</summary>
    public required Func<int, INodeDriver> MakeDriver { get; init; }

    /// <summary>Measures the work of shards and log; null if it is not measured.</summary>
    public NodeInstruments? Instruments { get; init; }

    /// <summary>Changes settings of the node that have no option.</summary>
    public Func<NodeConfiguration, NodeConfiguration> Adjust { get; init; } = configuration => configuration;

    /// <summary>Changes settings of the log that have no option.</summary>
    public Func<WalOptions, WalOptions> AdjustLog { get; init; } = options => options;
}
