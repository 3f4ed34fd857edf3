using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Transactions;

/// <summary>
/// Identifies a group's vote on a transaction: the request that asked for the vote. The vote of the transaction's home group also
/// identifies the transaction.
/// </summary>
/// <param name="Session">Client session in that group; 0 for no vote.</param>
/// <param name="Sequence">Sequence number of the request.</param>
public readonly record struct VoteId(uint Group, ulong Session, ulong Sequence)
{
    /// <summary>Encoded size.</summary>
    internal const int Size = 20;

    /// <summary>The hash that stands for the vote's ranges among its held keys. Persisted.</summary>
    internal ulong HashOfRanges => (Session * 0x9E3779B97F4A7C15) ^ (Sequence * 0xC4CEB9FE1A85EC53);

    public override string ToString() => $"{Group}-{Session}-{Sequence}";

    internal void Write(PooledBuffer into)
    {
        into.WriteUInt32(Group);
        into.WriteUInt64(Session);
        into.WriteUInt64(Sequence);
    }

    internal static bool TryRead(ref ByteReader reader, out VoteId id)
    {
        var whole = reader.TryReadUInt32(out var group) & reader.TryReadUInt64(out var session) & reader.TryReadUInt64(out var sequence);
        id = new VoteId(group, session, sequence);
        return whole;
    }

    internal static void WriteAll(PooledBuffer into, IReadOnlyList<VoteId> ids)
    {
        into.WriteLength(ids.Count);
        foreach (var id in ids)
            id.Write(into);
    }

    internal static bool TryReadAll(ref ByteReader reader, out VoteId[] ids)
    {
        ids = [];
        if (!reader.TryReadLength(out var count) || (long)count * Size > reader.Rest.Length)
            return false;
        ids = new VoteId[count];
        for (var i = 0; i < count; i++)
            TryRead(ref reader, out ids[i]);
        return true;
    }
}
