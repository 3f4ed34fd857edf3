using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Groups;

/// <summary>
/// Reads and writes of one caller and partition that are in flight together and run strictly in their order. The first
/// one is a write. Each other one runs only if its predecessor has run. Otherwise it ends as <see cref="OperationStatus.Deferred"/>.
/// </summary>
/// <remarks>
/// Invariant: no operation runs after one of its chain that has not run. So the caller can submit the rest again, and a repeated read sees
/// no later write (MixedPipelineTests).
/// </remarks>
public sealed class OperationChain
{
    // During a move, operations of one chain can be on two shards.
    private readonly Lock _gate = new();

    // The operation that got an identity last.
    private long _lastPosition;
    private RequestId _lastRequest;

    private long _length;

    /// <summary>Begins the chain anew and returns its first place. No operation of the chain may be in flight.</summary>
    public ChainPlace Begin(uint maxResultBytes = 0)
    {
        _lastRequest = default;
        _length = 1;
        return new ChainPlace(this, 0, maxResultBytes, IsRead: false);
    }

    /// <summary>Returns the next place. For the caller's thread.</summary>
    public ChainPlace Append(uint maxResultBytes, bool isRead) => new(this, _length++, maxResultBytes, isRead);

    /// <summary>
    /// Links an operation that has just got its identity to its predecessor. False if the predecessor is not in the same session, for example
    /// because it was refused or its partition has moved.
    /// </summary>
    internal bool TryLink(Operation operation)
    {
        var place = operation.Place;
        var request = operation.Request;
        lock (_gate)
        {
            if (place.HasPredecessor)
            {
                if (_lastPosition != place.Position - 1 || _lastRequest.Group != request.Group || _lastRequest.Session != request.Session
                    || request.Sequence - _lastRequest.Sequence > ushort.MaxValue)
                    return false;
                var distance = (ushort)(request.Sequence - _lastRequest.Sequence);
                new CommandLink(distance, place.MaxResultBytes, place.IsRead).WriteTo(operation.Command.WritableSpan);
            }

            _lastPosition = place.Position + place.FurtherPlaces;
            _lastRequest = request;
            return true;
        }
    }
}
