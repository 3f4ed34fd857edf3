using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Tests.Harness.Store;

/// <summary>A change of one group. It is kept, so that it can be applied again after a crash.</summary>
internal abstract record StoreEntry(uint Group, AppliedPosition Position)
{
    public abstract void Apply(IGroupState state);
}

/// <summary>Writes, removals and clears that form one entry.</summary>
internal sealed record ChangeEntry(uint Group, AppliedPosition Position, IReadOnlyList<StoreChange> Changes) : StoreEntry(Group, Position)
{
    public override void Apply(IGroupState state)
    {
        foreach (var change in Changes)
        {
            switch (change.Kind)
            {
                case StoreChangeKind.Write:
                    state.Write(change.Space, change.Key, new RecordHeader(Position.Index, change.ExpireAt, change.ValueKind), change.Value);
                    break;
                case StoreChangeKind.Add:
                    AddNeighbours(state, change);
                    break;
                case StoreChangeKind.Remove:
                    state.Remove(change.Space, change.Key);
                    break;
                case StoreChangeKind.Replace:
                    state.Clear(change.Space);
                    state.Move(change.Space with { Partition = change.Space.Partition ^ 1 }, change.Space);
                    break;
                default:
                    state.Clear(change.Space);
                    break;
            }
        }
        state.CompleteEntry(Position);
    }

    private void AddNeighbours(IGroupState state, StoreChange change)
    {
        var source = Enumerable.Range(0, NewRecords.MaxCount).SelectMany(i => (byte[])[.. change.Key, (byte)i, .. change.Value]).ToArray();
        var (length, keyLength) = (source.Length / NewRecords.MaxCount, change.Key.Length + 1);
        var records = new NewRecords(source);
        for (var i = 0; i <= (int)(Position.Index % NewRecords.MaxCount); i++)
            records.TryAppend(source.AsSpan(i * length, keyLength), Position.Index, source.AsSpan((i * length) + keyLength, change.Value.Length));
        using var next = new PooledBuffer();
        if (state.TryGetNextKey(change.Space, source.AsSpan(0, keyLength), exclusive: false, next))
            records.KeepBelow(next.Span);
        if (records.Count > 0)
            state.Add(change.Space, records);
    }
}

/// <summary>The installation of a snapshot.</summary>
internal sealed record InstallEntry(uint Group, AppliedPosition Position, IReadOnlyList<byte[]> Snapshot) : StoreEntry(Group, Position)
{
    public override void Apply(IGroupState state)
    {
        using var writer = state.BeginInstall();
        foreach (var chunk in Snapshot)
            writer.Write(chunk);
        writer.Complete(Position);
    }
}

internal enum StoreChangeKind
{
    Write,
    Remove,
    Clear,

    /// <summary>Takes the records of the neighbouring partition.</summary>
    Replace,

    /// <summary>Adds keys that begin with the key, as far as they are new.</summary>
    Add,
}

internal sealed record StoreChange(StoreChangeKind Kind, Space Space, byte[] Key, long ExpireAt, ValueKind ValueKind, byte[] Value);
