using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Node;

/// <summary>The parts of a node that <see cref="Scrubber"/> reads and controls. Thread-safe.</summary>
internal interface IScrubbedNode
{
    ulong Number { get; }

    /// <summary>The node's disk; null if its small files are not checked.</summary>
    RepairingFileSystem? Files { get; }

    int Stores { get; }

    /// <summary>True while the log has a segment with known damage.</summary>
    bool IsLogDamaged { get; }

    IEnumerable<ScrubbedGroup> Groups { get; }

    string StorePath(int store);

    bool IsConnected(ulong node);

    IEnumerable<RereadPart> RereadLog();

    IEnumerable<RereadPart> RereadStore(int store);

    /// <summary>Returns a group that has a replica on this node only; null if there is none.</summary>
    uint? FindGroupWithoutOtherReplica();

    /// <summary>Returns such a group of one store.</summary>
    uint? FindGroupWithoutOtherReplica(int store);

    void RequestCheckpoint(int store);

    /// <summary>Takes a checkpoint of all stores.</summary>
    Task CheckpointAsync();

    Task TransferLeadershipsAsync(TimeSpan atMost, CancellationToken cancellationToken);

    /// <summary>Ends the node.</summary>
    void Fail(Exception reason);
}

/// <summary>A group as this node sees it. The leader is 0 if none is known.</summary>
internal readonly record struct ScrubbedGroup(bool HasReplica, bool IsGivenUp, ulong Leader, Configuration Configuration);
