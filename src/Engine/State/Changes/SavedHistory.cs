using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Changes;

/// <summary>
/// The content of a <see cref="ChangeHistory"/> on its way from a replica's stop to its next start. Its memory counts in the
/// <see cref="HistoryBudget"/> until it is disposed. Not thread-safe.
/// </summary>
/// <remarks>
/// Bytes, little-endian: index, term, log time and state hash of the last entry, first index, index of the latest raise (8 each), whether a watch
/// has read on this shard (1), <see cref="RecentPartitions.WriteTo"/>, number of partitions (4); for each its number (4) and
/// <see cref="PartitionHistory.WriteTo"/>.
/// </remarks>
public sealed class SavedHistory : IDisposable
{
    internal SavedHistory()
    {
    }

    /// <summary>Approximate length in bytes.</summary>
    public long Bytes => Partitions.Values.Sum(history => history.Bytes);

    internal HistoryEnd End { get; init; }

    internal ulong LoadedAt { get; init; }

    internal ulong RaisedAt { get; init; }

    internal bool IsWatched { get; init; }

    internal RecentPartitions Recent { get; init; } = new();

    internal Dictionary<uint, PartitionHistory> Partitions { get; init; } = [];

    /// <summary>Reads past a history, and keeps none of its changes.</summary>
    public static void Skip(BinaryReader reader) => ReadFrom(reader, new HistoryBudget(0)).Dispose();

    /// <summary>Writes the history.</summary>
    public void WriteTo(BinaryWriter writer)
    {
        writer.Write(End.Position.Index);
        writer.Write(End.Position.Term);
        writer.Write(End.Position.Time);
        writer.Write(End.Hash);
        writer.Write(LoadedAt);
        writer.Write(RaisedAt);
        writer.Write(IsWatched);
        Recent.WriteTo(writer);
        writer.Write(Partitions.Count);
        foreach (var (number, history) in Partitions)
        {
            writer.Write(number);
            history.WriteTo(writer);
        }
    }

    /// <summary>Releases the memory.</summary>
    public void Dispose()
    {
        foreach (var history in Partitions.Values)
            history.Release();
        Partitions.Clear();
    }

    /// <summary>Reads a history from verified bytes. The oldest changes are dropped if the budget is too small.</summary>
    internal static SavedHistory ReadFrom(BinaryReader reader, HistoryBudget budget)
    {
        var saved = new SavedHistory
        {
            End = new(new AppliedPosition(reader.ReadUInt64(), reader.ReadUInt64(), reader.ReadInt64()), reader.ReadUInt64()),
            LoadedAt = reader.ReadUInt64(),
            RaisedAt = reader.ReadUInt64(),
            IsWatched = reader.ReadBoolean(),
            Recent = RecentPartitions.ReadFrom(reader),
        };
        try
        {
            for (var left = reader.ReadInt32(); left > 0; left--)
                (saved.Partitions[reader.ReadUInt32()] = new PartitionHistory(budget, 0)).ReadFrom(reader);
            return saved;
        }
        catch
        {
            saved.Dispose();
            throw;
        }
    }
}
