using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Transactions;

/// <summary>
/// A transaction for which the group has voted and which has not ended here, without its writes. Encoded as: transaction (20), log time of
/// the vote (8), votes of the other groups (number, 20 each), held keys (number, then hash (8) and exclusive flag (1) each), growth
/// (number, then partition (4), keys (8), bytes (8) each). If it holds locks, the time of the lease clock (8) and the locks
/// follow: number, then partition (4) and name (length, bytes) each. Groups below feature level 3 store no locks.
/// From level 4 on, if it adds elements, their number (8) for each partition of the growth follows the locks, of which there may be none.
/// Its queues follow those numbers to the end: partition (4) and <see cref="UsedQueue.Encode"/> (length, bytes) each.
/// From level 5 on, its <see cref="RangeSet"/> can stand among them, with <see cref="RangesMark"/> in place of a partition.
/// </summary>
/// <param name="Vote">This group's vote.</param>
/// <param name="Transaction">The vote of the transaction's home group, which identifies the transaction.</param>
public sealed record PreparedTransaction(VoteId Vote, VoteId Transaction)
{
    /// <summary>No partition has this number.</summary>
    private const uint RangesMark = uint.MaxValue - 1;

    /// <summary>Votes of the other groups. Known only in the home group.</summary>
    public IReadOnlyList<VoteId> Others { get; init; } = [];

    /// <summary>Log time of the vote, in milliseconds since the Unix epoch.</summary>
    public long Since { get; init; }

    /// <summary>Held keys, in ascending order of their hashes.</summary>
    public IReadOnlyList<HeldKey> Keys { get; init; } = [];

    /// <summary>True if this group is the transaction's home and decides its outcome.</summary>
    public bool IsHome => Vote == Transaction;

    /// <summary>Locks that the transaction depends on. If it holds them for long, they live longer by that time.</summary>
    public IReadOnlyList<HeldLock> Locks { get; init; } = [];

    /// <summary>Time of the lease clock at the vote, in milliseconds. Stored only with <see cref="Locks"/>.</summary>
    public long LeaseTime { get; init; }

    /// <summary>Possible growth of each partition.</summary>
    internal IReadOnlyList<PartitionGrowth> Growth { get; init; } = [];

    internal IReadOnlyList<UsedQueue> Queues { get; init; } = [];

    /// <summary>Ranges into which no other request may write; null if there is none.</summary>
    internal RangeSet? Ranges { get; init; }

    /// <summary>Returns this group's partitions that take part.</summary>
    public IEnumerable<uint> ListPartitions() => Growth.Select(growth => growth.Partition);

    /// <summary>True if the home, or another group that this record names, meets a condition.</summary>
    public bool Involves(Func<uint, bool> isIncluded) => isIncluded(Transaction.Group) || Others.Any(vote => isIncluded(vote.Group));

    /// <summary>True if the transaction holds the key with this hash.</summary>
    internal bool Holds(ulong hash)
    {
        var (low, high) = (0, Keys.Count);
        while (low < high)
        {
            var middle = (low + high) / 2;
            (low, high) = Keys[middle].Hash < hash ? (middle + 1, high) : (low, middle);
        }

        return low < Keys.Count && Keys[low].Hash == hash;
    }

    internal void Write(PooledBuffer into)
    {
        Transaction.Write(into);
        into.WriteInt64(Since);
        VoteId.WriteAll(into, Others);
        into.WriteLength(Keys.Count);
        foreach (var key in Keys)
        {
            into.WriteUInt64(key.Hash);
            into.WriteByte(key.IsExclusive ? (byte)1 : (byte)0);
        }

        into.WriteLength(Growth.Count);
        foreach (var growth in Growth)
        {
            into.WriteUInt32(growth.Partition);
            into.WriteInt64(growth.Keys);
            into.WriteInt64(growth.Bytes);
        }

        var hasElements = Ranges is not null || Queues.Count > 0 || Growth.Any(growth => growth.Elements != 0);
        if (Locks.Count == 0 && !hasElements)
            return;
        into.WriteInt64(LeaseTime);
        into.WriteLength(Locks.Count);
        foreach (var held in Locks)
        {
            into.WriteUInt32(held.Partition);
            into.WriteBytes(held.Name);
        }

        foreach (var growth in hasElements ? Growth : [])
            into.WriteInt64(growth.Elements);
        if (Ranges is not null)
        {
            into.WriteUInt32(RangesMark);
            Ranges.Write(into);
        }

        foreach (var queue in Queues)
        {
            into.WriteUInt32(queue.Partition);
            into.WriteBytes(queue.Encode());
        }
    }

    internal static PreparedTransaction Read(VoteId vote, ReadOnlySpan<byte> bytes)
    {
        var reader = new ByteReader(bytes);
        var whole = VoteId.TryRead(ref reader, out var transaction) & reader.TryReadInt64(out var since)
            & VoteId.TryReadAll(ref reader, out var others) & reader.TryReadLength(out var count);
        var keys = new HeldKey[count];
        for (var i = 0; i < count; i++)
        {
            whole &= reader.TryReadUInt64(out var hash) & reader.TryReadByte(out var isExclusive);
            keys[i] = new HeldKey(hash, isExclusive != 0);
        }

        whole &= reader.TryReadLength(out count);
        var growth = new PartitionGrowth[count];
        for (var i = 0; i < count; i++)
        {
            whole &= reader.TryReadUInt32(out var partition) & reader.TryReadInt64(out var more) & reader.TryReadInt64(out var size);
            growth[i] = new PartitionGrowth(partition, more, size);
        }

        var (leaseTime, locks) = (0L, Array.Empty<HeldLock>());
        if (!reader.AtEnd)
        {
            whole &= reader.TryReadInt64(out leaseTime) & reader.TryReadLength(out count);
            locks = new HeldLock[count];
            for (var i = 0; i < count; i++)
            {
                whole &= reader.TryReadUInt32(out var partition) & reader.TryReadBytes(out var name);
                locks[i] = new HeldLock(partition, name.ToArray());
            }
        }

        var addsElements = !reader.AtEnd;
        for (var i = 0; addsElements && i < growth.Length; i++)
        {
            whole &= reader.TryReadInt64(out var elements);
            growth[i] = growth[i] with { Elements = elements };
        }

        var queues = new List<UsedQueue>();
        RangeSet? ranges = null;
        while (whole && !reader.AtEnd)
        {
            whole &= reader.TryReadUInt32(out var partition) & reader.TryReadBytes(out var names);
            if (partition == RangesMark)
                ranges = RangeSet.Read(names);
            else
                queues.Add(UsedQueue.Read(partition, names));
        }

        Invariant.That(whole && reader.AtEnd, $"the record of vote {vote} is damaged");
        return new PreparedTransaction(vote, transaction)
        {
            Since = since, Others = others, Keys = keys, Growth = growth, Locks = locks, LeaseTime = leaseTime, Queues = queues, Ranges = ranges,
        };
    }
}
