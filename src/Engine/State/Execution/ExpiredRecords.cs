using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Removes expired records in the order of their expiry. Records that a transaction holds stay until it ends, and do not delay the others.
/// Invariant: a record that a transaction holds does not expire before the transaction has ended, and delays no other
/// expiry (<c>TransactionMonitorTests</c>, <c>LockTransactionTests</c>).
/// Invariant: a lock does not end in a group that is still receiving its partition, where no owner can renew it
/// (<c>LeasedKeyTests</c>).
/// </summary>
internal sealed class ExpiredRecords(CommandContext context, IGroupState state, PartitionTable partitions) : IDisposable
{
    /// <summary>Milliseconds until the next check of a lock whose partition is moving.</summary>
    private const long RetryInterval = 1_000;

    /// <summary>Position of the record examined last; the search continues there.</summary>
    public ExpiryCursor Cursor { get; } = new();

    /// <summary>True if expired records remain before <see cref="Cursor"/> because transactions hold them.</summary>
    public bool HasSkipped { get; set; }

    public void Reset()
    {
        Cursor.Reset();
        HasSkipped = false;
    }

    /// <summary>
    /// Removes the next expired record that no transaction holds; returns false if there is none. A lock is not removed but settled: some
    /// of its claims may have run out.
    /// </summary>
    public bool RemoveNext(bool inSpace = false)
    {
        while (state.TryMoveToNextExpiry(context.Time - 1, Cursor, inSpace))
        {
            if (Cursor.Space.Keyspace == Keyspace.Garbage)
                return context.Garbage.TryCollect(Cursor.Space.Partition);
            Invariant.That(Cursor.Space.Keyspace == Keyspace.User, $"a record of keyspace {Cursor.Space.Keyspace} has an expiry: only user keys may");
            if (!context.Meter.CountAccess())
                return false;
            if (!context.Holds.Any || !context.Holds.IsHeld(HeldKey.HashOf(Cursor.Space.Partition, Cursor.Key.Span)))
                return context.Meter.CountWritten(Cursor.Key.Length) && Remove(Cursor.Space, Cursor.Key.Span);
            Cursor.MovePastRecord();
            HasSkipped = true;
            if (!context.Meter.HasRoom)
                return false;
        }

        // The next search begins with records that expire from now on.
        Cursor.MoveTo(context.Time, default, []);
        return false;
    }

    public void Dispose() => Cursor.Dispose();

    private bool Remove(Space space, ReadOnlySpan<byte> key)
    {
        if (context.Locks.IsLock(space, key))
        {
            // The caller continues with its own partition afterwards.
            var (partition, isKnown) = (context.Partition, context.IsPartitionKnown);
            context.SelectPartition(partitions.FindAny(space.Partition) ?? new Partition(space.Partition, 0, default));
            if (!context.Partition.IsServed)
            {
                // The lock is renewed in the group that serves the partition. Ending it here would also remove its holder's keys before
                // they are sent.
                context.ValueScratch.Clear();
                state.Read(space, key, context.ValueScratch, out _);
                context.Records.Write(space, key, new RecordHeader(context.Revision, context.Time + RetryInterval, ValueKind.Lock),
                    context.ValueScratch.Span);
            }
            else if (context.Locks.Read(key) is { } value)
                context.Locks.Write(key, value);
            context.SelectPartition(partition, isKnown);
            return !context.Meter.IsExceeded;
        }

        // Entries never write a record that is already expired, so this record is from an earlier entry, and no revision applies.
        context.Records.Remove(space, key, revision: 0);
        return true;
    }
}
