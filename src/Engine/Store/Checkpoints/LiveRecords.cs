using System.Runtime.CompilerServices;
using RaftKv.Engine.Store.HybridLog;

namespace RaftKv.Engine.Store.Checkpoints;

/// <summary>Recognises the records that a checkpoint has given up without a tombstone. Used by one thread at a time.</summary>
internal sealed class LiveRecords(IReadOnlyDictionary<Incarnation, StoreSpace> spaces, long logBegin)
{
    // The space of the last record; null if it was dropped. No space has incarnation 0.
    private Incarnation _incarnation;
    private StoreSpace? _space;

    /// <summary>Number of refused records whose space the checkpoint does not name.</summary>
    public long OfOtherSpaces { get; private set; }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public bool Contains(ReadOnlySpan<byte> storedKey, long address)
    {
        var incarnation = Incarnation.Read(storedKey);
        if (incarnation.Number != _incarnation.Number)
        {
            _incarnation = incarnation;
            spaces.TryGetValue(incarnation, out _space);
        }

        if (_space is null && address >= logBegin)
            OfOtherSpaces++;
        return address >= logBegin && _space is not null && !_space.Removed.Contains(storedKey[Incarnation.Size..], address);
    }
}
