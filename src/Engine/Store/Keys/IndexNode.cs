namespace RaftKv.Engine.Store.Keys;

/// <summary>A node of a <see cref="KeyIndex"/>.</summary>
internal abstract class IndexNode(int generation)
{
    /// <summary>Generation of the tree when the node was created. Only nodes of the current generation may be changed.</summary>
    public int Generation { get; } = generation;

    private long _digestKeys = -1;
    private ulong _digestSum;

    /// <summary>
    /// Digest of the keys in the node and below it; null until a reader has computed it. Only for frozen nodes, which never change: a changed copy
    /// has none. Thread-safe, because all readers compute the same.
    /// </summary>
    public KeysDigest? Digest
    {
        get => Volatile.Read(ref _digestKeys) is var keys && keys >= 0 ? new KeysDigest(keys, _digestSum) : null;
        set
        {
            _digestSum = value!.Value.Sum;
            Volatile.Write(ref _digestKeys, value.Value.Keys);
        }
    }

    /// <summary>Number of keys in the node and below it.</summary>
    public abstract long Keys { get; set; }

    /// <summary>Number of elements that the runs among these keys have beside their first ones.</summary>
    public long Surplus { get; set; }

    /// <summary>Number of elements. A record that is no run counts as one.</summary>
    public long Elements => Keys + Surplus;

    /// <summary>Memory of the node and those below it.</summary>
    public abstract long Bytes { get; }

    /// <summary>True if the node is small enough to try a merge.</summary>
    public abstract bool IsSparse { get; }

    /// <summary>Returns a copy that may be changed.</summary>
    public abstract IndexNode Clone(int generation);

    /// <summary>True if the next node to the right fits into this one, with room for more.</summary>
    public abstract bool CanMerge(IndexNode right);

    /// <summary>Appends the next node to the right.</summary>
    public abstract void Merge(byte[] separator, IndexNode right);
}
