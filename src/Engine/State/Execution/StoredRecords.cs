using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>Read access to the stored user records of a partition, for code that inspects a command before it is applied.</summary>
internal readonly struct StoredRecords(IGroupState state, uint partition)
{
    private readonly Space _users = new(partition, Keyspace.User);

    /// <summary>Returns the length of the value at a key; 0 if there is none.</summary>
    public long GetLength(ReadOnlySpan<byte> key) => key.Length > CommandLimits.KeyCeiling ? 0 : Math.Max(0, state.GetValueLength(_users, key));

    /// <summary>Like <see cref="GetLength"/>, with the records of a large collection that is not too large for a copy.</summary>
    public long GetCopiedLength(ReadOnlySpan<byte> key) =>
        key.Length <= CommandLimits.KeyCeiling && CollectionHead.TryReadStored(state, _users, key, out var head)
        && head is { Bytes: <= CommandLimits.ValueCeiling, Count: <= CommandLimits.CopiedElementsCeiling }
            ? head.Bytes + (head.Count * PreparedChange.Overhead) : GetLength(key);

    /// <inheritdoc cref="IGroupState.QueuePrefetch"/>
    public void QueuePrefetch(ReadOnlySpan<byte> key, int valueLength) => state.QueuePrefetch(_users, key, valueLength);
}
