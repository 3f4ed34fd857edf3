namespace RaftKv.Engine.Store;

/// <summary>The approximate room that the state of a group takes.</summary>
/// <param name="DiskBytes">Bytes of its records in the store's log.</param>
/// <param name="IndexBytes">Memory of its keys.</param>
public readonly record struct StateSize(long DiskBytes, long IndexBytes)
{
    /// <summary>Programs from this feature level on count the real memory of their indexes. Earlier ones count a larger estimate.</summary>
    public const int RealIndexLevel = 6;

    /// <summary>Average bytes of a record beside its key and value: headers, lengths, the prefix of its space, and padding.</summary>
    public const int RecordBytes = 28 + RecordHeader.Size;

    private static readonly Keyspace[] Keyspaces = Enum.GetValues<Keyspace>();

    /// <summary>Measures a state without reading its records.</summary>
    /// <param name="state">The state of a group.</param>
    /// <param name="programLevel">Highest feature level of the program that compares the size with its own memory.</param>
    public static StateSize Of(IGroupState state, int programLevel = RealIndexLevel)
    {
        var disk = 0L;
        var index = 0L;
        foreach (var partition in state.Partitions)
        {
            foreach (var keyspace in Keyspaces)
            {
                var space = new Space(partition, keyspace);
                disk += state.DataBytes(space) + (state.Count(space) * RecordBytes);
                index += programLevel < RealIndexLevel ? state.LegacyIndexBytesOf(space) : state.IndexBytesOf(space);
            }
        }

        return new StateSize(disk, index);
    }
}
