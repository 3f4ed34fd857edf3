using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Sends the elements of a tenant's large collections to the new partitions of their keys. An element has only the id of its collection, so this
/// class remembers the keys of a partition in the backup, which come first. Not thread-safe.
/// </summary>
/// <remarks>
/// Invariant: an element counts only if its own partition in the backup has its key. After a division, the other half can have an outdated
/// copy (<c>RestoreProperties</c>).
/// Invariant: a restore ends unless each collection gets as many elements and bytes as its key counts (<c>RestoreTests</c>).
/// </remarks>
/// <param name="tenant">Name of the tenant in the backup, for messages.</param>
internal sealed class ElementRoutes(string tenant)
{
    private readonly HashSet<ulong> _ids = [];

    // Collections of the current partition by id, with the elements and bytes that have not come yet.
    private readonly Dictionary<ulong, (PartitionImport Target, long Count, long Bytes)> _open = [];

    /// <summary>Remembers the new partition of a user key, if it has a large collection.</summary>
    /// <exception cref="RestoreException">Another key has the same collection.</exception>
    public void AddKey(in TransferredRecords record, PartitionImport target)
    {
        if (!CollectionHead.TryRead(record.Header.Kind, record.Value, out var head))
            return;
        if (!_ids.Add(head.Id))
            throw new RestoreException($"Two keys of tenant {tenant} in the backup have the same collection. Restore another moment.");
        _open[head.Id] = (target, head.Count, head.Bytes);
    }

    /// <summary>Counts an element and returns its new partition; null if no key refers to it.</summary>
    public PartitionImport? Route(in TransferredRecords element)
    {
        ref var open = ref CollectionsMarshal.GetValueRefOrNullRef(_open, CollectionHead.IdOf(element.Key));
        if (Unsafe.IsNullRef(ref open))
            return null;
        open.Count -= CollectionHead.CountOfElement(element);
        open.Bytes -= CollectionHead.BytesOfElement(element);
        return open.Target;
    }

    /// <summary>Call it after the last record of a partition in the backup.</summary>
    /// <exception cref="RestoreException">A collection has other elements than its key counts.</exception>
    public void EndPartition()
    {
        if (_open.Values.Any(open => open.Count != 0 || open.Bytes != 0))
            throw new RestoreException(
                $"The backup has a collection of tenant {tenant} whose elements differ from what its key says. Restore another moment.");
        _open.Clear();
    }
}
