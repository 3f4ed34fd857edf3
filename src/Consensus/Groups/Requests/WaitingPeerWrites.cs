using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>
/// The forwarded writes that wait at the leader, by identity. After a declined write, a peer sends all its unanswered writes again. Each then
/// takes the place of its waiting copy, so repeated declines do not starve a write that has a long wait. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: a write takes a place only if all earlier writes of its series have taken earlier places. So it overtakes none of them
/// (UnconfirmedResultTests).
/// </remarks>
internal sealed class WaitingPeerWrites
{
    private readonly Dictionary<(ulong Peer, ulong Session, ulong Sequence), PeerWrite> _writes = [];

    // For each peer, the request numbers between which the copy of its next write must be. No entry after a write without such a copy.
    private readonly Dictionary<ulong, (ulong After, ulong Before)> _places = [];

    public void Add(PeerWrite write)
    {
        if (CommandEnvelope.Session(write.Command.Span) != 0)
            _writes[KeyOf(write.Peer, write.Command.Span)] = write;
    }

    public void Remove(PeerWrite write)
    {
        var key = KeyOf(write.Peer, write.Command.Span);
        if (_writes.GetValueOrDefault(key) == write)
            _writes.Remove(key);
    }

    /// <summary>A peer has marked a write as the first.</summary>
    public void BeginSeries(ulong peer, ulong request) => _places[peer] = (0, request);

    /// <summary>Gives the number of a request to its waiting copy. False if the request has to join the end of its queue.</summary>
    public bool TryTakePlace(ulong peer, ulong request, ReadOnlySpan<byte> command)
    {
        if (!CommandEnvelope.Kind(command).IsOrdered() || !_places.Remove(peer, out var places)
            || !_writes.TryGetValue(KeyOf(peer, command), out var copy) || copy.Number <= places.After || copy.Number >= places.Before
            || !command.SequenceEqual(copy.Command.Span))
            return false;
        _places[peer] = (copy.Number, places.Before);
        copy.Number = request;
        return true;
    }

    private static (ulong, ulong, ulong) KeyOf(ulong peer, ReadOnlySpan<byte> command) =>
        (peer, CommandEnvelope.Session(command), CommandEnvelope.Sequence(command));
}
