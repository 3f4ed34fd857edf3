using RaftKv.Engine;

namespace RaftKv.Consensus.Raft.Messages;

public sealed record HeartbeatAcknowledged : Message
{
    /// <summary>Feature level from which on followers set <see cref="IsShortOfSpace"/>.</summary>
    public const int SpaceLevel = 4;

    /// <summary>
    /// Value of <see cref="LostVoters"/> from a node that is warming up. A leader prefers no follower that reaches fewer voters than itself,
    /// so leaders of earlier versions wait for the warm-up too.
    /// </summary>
    public const byte WarmingUp = byte.MaxValue;

    /// <summary>SentAt of the heartbeat; <see cref="long.MinValue"/> if this response grants no lease.</summary>
    public required long SentAtEcho { get; set; }

    /// <summary>Confirmed read-index round; 0 for none.</summary>
    public ulong ReadRound { get; set; }

    /// <summary>True if the follower has stopped its election timer.</summary>
    public bool IsQuiesced { get; set; }

    public bool CanLead { get; set; }

    /// <summary>State hash of the follower at the latest comparison of replicas; none at feature level 0.</summary>
    public StateMark StateMark { get; set; }

    /// <summary>See <see cref="OwnerState.StateRequest"/>.</summary>
    public StateRequest StateRequest { get; set; }

    /// <summary>Number of voters that the follower is not connected to, or <see cref="WarmingUp"/>. 0 at feature level 0.</summary>
    public byte LostVoters { get; set; }

    /// <summary>See <see cref="OwnerState.IsShortOfSpace"/>.</summary>
    public bool IsShortOfSpace { get; set; }
}
