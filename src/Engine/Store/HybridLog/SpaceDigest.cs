using RaftKv.Engine.Store.Keys;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Computes the <see cref="KeysDigest"/> of a frozen space from its indexes. Each node keeps its digest, and later snapshots share unchanged
/// nodes. So the first digest reads all keys, about 20 ns each, and a later one only the leaves that have changed since.
/// </summary>
/// <remarks>Invariant: the digest equals that of the records that a backup contains (StoreEquivalenceProperties).</remarks>
internal static class SpaceDigest
{
    /// <summary>Returns the digest of a space's keys that a backup at a log time contains.</summary>
    /// <param name="keys">Root of <see cref="StoreSpace.Keys"/>.</param>
    /// <param name="expiries">Root of <see cref="StoreSpace.Expiries"/>; null if no key expires.</param>
    /// <param name="time">The log time.</param>
    public static KeysDigest Of(IndexNode keys, IndexNode? expiries, long time) =>
        expiries is null ? OfNode(keys, areExpiries: false)
        : OfNode(keys, areExpiries: false) + From(expiries, time) - From(expiries, RecordHeader.FirstLeaseMark) + From(expiries, long.MaxValue);

    private static KeysDigest OfNode(IndexNode node, bool areExpiries)
    {
        if (node.Digest is { } known)
            return known;
        var digest = default(KeysDigest);
        if (node is IndexInner inner)
        {
            for (var i = 0; i < inner.Count; i++)
                digest += OfNode(inner.Children[i]!, areExpiries);
        }
        else
        {
            digest = OfLeaf((IndexLeaf)node, 0, areExpiries);
        }

        node.Digest = digest;
        return digest;
    }

    /// <summary>Returns the digest of the keys that expire at a time or later.</summary>
    private static KeysDigest From(IndexNode node, long time)
    {
        Span<byte> from = stackalloc byte[StoreSpace.ExpiryPrefix];
        StoreSpace.WriteExpiry(from, time);
        var digest = default(KeysDigest);
        while (node is IndexInner inner)
        {
            var child = inner.ChildFor(from);
            for (var i = child + 1; i < inner.Count; i++)
                digest += OfNode(inner.Children[i]!, areExpiries: true);
            node = inner.Children[child]!;
        }

        var leaf = (IndexLeaf)node;
        return digest + OfLeaf(leaf, leaf.FindSlot(from, out _), areExpiries: true);
    }

    private static KeysDigest OfLeaf(IndexLeaf leaf, int first, bool areExpiries)
    {
        var digest = default(KeysDigest);
        byte[]? buffer = null;
        for (var i = first; i < leaf.Count; i++)
        {
            var entry = leaf.EntryAt(i);
            var key = leaf.KeyAt(i, ref buffer);
            if (entry.Kind == ValueKind.Lock || entry.HasExpiry)
                continue;
            digest += areExpiries
                ? KeysDigest.Of(key[StoreSpace.ExpiryPrefix..], StoreSpace.ReadExpiry(key), entry.ValueLength)
                : KeysDigest.Of(key, 0, entry.ValueLength);
        }

        return digest;
    }
}
