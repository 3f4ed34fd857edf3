using RaftKv.Consensus.Transport;

namespace RaftKv.Hosting.Remote;

/// <summary>Frames between a client and a node: length of the payload (4), type (1), payload. Numbers are little-endian. Append only.</summary>
internal enum ClientFrame : byte
{
    /// <summary>The client's first frame: <see cref="ClientHello"/>.</summary>
    Hello = 1,

    /// <summary>The node accepts the client: version of the protocol (4), cluster id (8), longest key (4) and value (4), first status.</summary>
    Welcome = 2,

    /// <summary>The node serves no more requests of the connection: the reason, in UTF-8.</summary>
    Goodbye = 3,

    /// <summary>A <see cref="GroupReport"/> for each group. It is also the node's heartbeat.</summary>
    Status = 4,

    /// <summary>The client's heartbeat, without a payload.</summary>
    Ping = 5,

    /// <summary>See <see cref="RequestFrame"/>.</summary>
    Request = 6,

    /// <summary>See <see cref="AnswerFrame"/>.</summary>
    Answer = 7,

    /// <summary>The node is about to ask for votes: id of the request (8), then <see cref="AnnouncedVote"/> for each group.</summary>
    Votes = 8,

    /// <summary>The client has the votes: id of the request (8).</summary>
    Proceed = 9,
}
