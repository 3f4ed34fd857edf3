using RaftKv.Engine.State.Sessions;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>
/// Keeps the result limits of a node's outstanding writes within the bytes that its session retains, because a full session would break their
/// chains. Short and long results have half of the room each, so a tenant with long ones does not stop the pipelines of others.
/// Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: a write waits only while another one holds room, and is admitted when that one ends (OperationChainTests).
/// </remarks>
internal sealed class SessionRoom
{
    private const int ShortBytes = 4096;
    private const long Half = SessionLimits.MaxRetainedBytes / 2;

    private readonly Part _short = new();
    private readonly Part _long = new();

    /// <summary>Reserves the limit of a write. False if there is no room, or other writes wait for it.</summary>
    public bool TryReserve(Operation write) => write.Place.MaxResultBytes == 0 || (PartOf(write) is { Waiting.Count: 0 } part && part.TryAdd(write));

    /// <summary>Makes a write wait for <see cref="AdmitAfter"/>.</summary>
    public void Enqueue(Operation write) => PartOf(write).Waiting.Enqueue(write);

    public void Release(Operation write) => PartOf(write).Bytes -= write.Place.MaxResultBytes;

    /// <summary>Reserves the room that a released write has left for the next waiting one, and returns that; null if none fits.</summary>
    public Operation? AdmitAfter(Operation released) =>
        PartOf(released) is var part && part.Waiting.TryPeek(out var next) && part.TryAdd(next) ? part.Waiting.Dequeue() : null;

    private Part PartOf(Operation write) => write.Place.MaxResultBytes <= ShortBytes * (1L + write.Place.FurtherPlaces) ? _short : _long;

    private sealed class Part
    {
        public long Bytes { get; set; }

        public Queue<Operation> Waiting { get; } = new();

        public bool TryAdd(Operation write)
        {
            if (Bytes > 0 && Bytes + write.Place.MaxResultBytes > Half)
                return false;
            Bytes += write.Place.MaxResultBytes;
            return true;
        }
    }
}
