using System.Buffers.Binary;
using System.Runtime.InteropServices;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Tenants;

/// <summary>
/// Decides which halves of a split get the elements of each large collection. Keys are sent before elements, so mostly the half of the key is
/// known. After a rename into the other half, the collection is copied again. A half removes elements without a key as garbage.
/// </summary>
/// <remarks>Invariant: a half that gets the key of a collection gets all its elements before the release (SplitCollectionTests).</remarks>
/// <param name="isSelective">False to send all elements to both halves, because the old group does not report renames.</param>
internal sealed class SplitCollections(bool isSelective)
{
    private const int Both = 0b11;

    /// <summary>Number of delays by renames after which both halves get all elements. Otherwise renames could keep the split from ending.</summary>
    private const int MaxDelays = 64;

    // By id, with one bit for each half.
    private readonly Dictionary<ulong, int> _halves = [];

    // Collections to copy again: the key after which the copy begins, and its last id.
    private readonly Queue<(byte[] Behind, ulong LastId)> _copies = new();
    private ulong _lastId = ulong.MaxValue;
    private int _delays;

    /// <summary>True if a half may lack elements. The partition must then not be released with a rename among its last changes.</summary>
    public bool IsSelective => isSelective && _delays < MaxDelays;

    /// <summary>Call it for each user record that a half gets.</summary>
    public void OnKey(in TransferredRecords record, int half)
    {
        if (!IsSelective || !CollectionHead.TryRead(record.Header.Kind, record.Value, out var head))
            return;
        var before = _halves.GetValueOrDefault(head.Id);
        _halves[head.Id] = before | (1 << half);
        if (before == 0 || before == _halves[head.Id])
            return;
        // The copy leaves out the element with the empty name. The rename has listed that one as changed.
        var id = new byte[CollectionHead.IdSize];
        BinaryPrimitives.WriteUInt64BigEndian(id, head.Id);
        _copies.Enqueue((id, head.Id));
        CountDelay();
    }

    /// <summary>True if a half gets an element. Both get the collections whose elements come before their key.</summary>
    public bool ShouldSend(ReadOnlySpan<byte> elementKey, int half)
    {
        if (!IsSelective)
            return true;
        ref var halves = ref CollectionsMarshal.GetValueRefOrAddDefault(_halves, CollectionHead.IdOf(elementKey), out var isKnown);
        if (!isKnown)
            halves = Both;
        return (halves & (1 << half)) != 0;
    }

    /// <summary>Returns true if the last changes must be sent before the release, because they report a rename.</summary>
    public bool TryDelayRelease(ReadOnlySpan<byte> changes)
    {
        for (var record = new TransferredRecords(changes); IsSelective && record.MoveNext();)
        {
            if (!record.IsElement || !CollectionHead.MarksRename(record.Key))
                continue;
            CountDelay();
            return true;
        }

        return false;
    }

    /// <summary>Begins the next copy that a rename has made necessary. Returns the name after which it starts; null if there is none.</summary>
    public RecordName? BeginCopy()
    {
        if (!_copies.TryDequeue(out var copy))
            return null;
        _lastId = copy.LastId;
        return new RecordName(copy.Behind, IsElement: true);
    }

    /// <summary>True if a page that ends with this record completes the present copy.</summary>
    public bool EndsCopy(RecordName last) => last.IsElement && CollectionHead.IdOf(last.Key) > _lastId;

    private void CountDelay()
    {
        if (++_delays < MaxDelays)
            return;
        _copies.Clear();
        _copies.Enqueue(([], ulong.MaxValue));
    }
}
