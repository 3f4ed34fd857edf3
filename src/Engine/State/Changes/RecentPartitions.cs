namespace RaftKv.Engine.State.Changes;

/// <summary>
/// The partitions of a group in the order of their latest changes, so that a watch of the group never visits idle ones. Used by the applying
/// thread only.
/// </summary>
internal sealed class RecentPartitions
{
    private readonly LinkedList<(uint Number, ulong ChangedAt, ulong SetAt)> _order = [];
    private readonly Dictionary<uint, LinkedListNode<(uint Number, ulong ChangedAt, ulong SetAt)>> _nodes = [];

    /// <summary>Notes that the entry at a log index has changed keys of a partition, or its settings.</summary>
    public void Add(uint number, ulong index, bool isSettings = false)
    {
        var node = _order.First;
        if (node is null || node.ValueRef.Number != number)
        {
            if (_nodes.TryGetValue(number, out node))
                _order.Remove(node);
            else
                _nodes.Add(number, node = new((number, 0, 0)));
            _order.AddFirst(node);
        }

        node.ValueRef.ChangedAt = index;
        if (isSettings)
            node.ValueRef.SetAt = index;
    }

    /// <summary>Lists the partitions that have changed after a log index.</summary>
    public IEnumerable<(uint Number, bool HasNewSettings)> After(ulong index) =>
        _order.TakeWhile(p => p.ChangedAt > index).Select(p => (p.Number, p.SetAt > index));

    /// <summary>Writes the count (4), and from the oldest on each partition (4) with the indexes of its settings and its change (8 each).</summary>
    public void WriteTo(BinaryWriter writer)
    {
        writer.Write(_order.Count);
        foreach (var (number, changedAt, setAt) in _order.Reverse())
        {
            writer.Write(number);
            writer.Write(setAt);
            writer.Write(changedAt);
        }
    }

    public static RecentPartitions ReadFrom(BinaryReader reader)
    {
        var recent = new RecentPartitions();
        for (var left = reader.ReadInt32(); left > 0; left--)
        {
            var number = reader.ReadUInt32();
            recent.Add(number, reader.ReadUInt64(), isSettings: true);
            recent.Add(number, reader.ReadUInt64());
        }

        return recent;
    }

    public void Remove(uint number)
    {
        if (_nodes.Remove(number, out var node))
            _order.Remove(node);
    }

    public void Clear()
    {
        _order.Clear();
        _nodes.Clear();
    }
}
