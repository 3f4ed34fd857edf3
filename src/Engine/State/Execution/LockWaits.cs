using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Index of waiting lock claims, used to detect deadlocks. Each waiting claim is a key in the partition's <see cref="Keyspace.Waits"/>
/// without a value: owner (length, bytes), then the lock's name.
/// </summary>
/// <remarks>
/// The index is a hint: a wait counts only if the lock confirms it. A partition that has moved starts with an empty index and misses cycles
/// whose waits began earlier; deadlines end these.
/// Invariant: within a partition, no owner begins to wait for itself, directly or through others, and no owner is
/// refused that can still be served (<c>DeadlockTests</c>).
/// </remarks>
internal sealed class LockWaits(CommandContext context, IGroupState state) : IDisposable
{
    /// <summary>
    /// Limits of one search: owners, and the locks that they wait for. Owners beyond the limit count as not blocked, so deadlines have to
    /// end such a cycle.
    /// </summary>
    private const int MaxOwners = 100, MaxLocks = 1_000;

    private readonly PooledBuffer _key = new();

    private Space Waits => new(context.PartitionNumber, Keyspace.Waits);

    /// <summary>Adds the new waiters of a lock to the index, and removes the waits that have ended.</summary>
    public void Update(uint partition, ReadOnlySpan<byte> name, IReadOnlyList<byte[]> before, List<LockClaim> waiters)
    {
        // Waiters keep their order, and new ones come last. A claim keeps the same owner array for its whole life, so comparing references
        // finds the waiters that stayed.
        var stayed = 0;
        foreach (var owner in before)
        {
            if (stayed < waiters.Count && ReferenceEquals(waiters[stayed].Owner, owner))
                stayed++;
            else
                context.Records.Remove(new Space(partition, Keyspace.Waits), KeyOf(owner, name), context.Revision);
        }

        foreach (var waiter in waiters.Skip(stayed))
            context.Records.Write(new Space(partition, Keyspace.Waits), KeyOf(waiter.Owner, name), new RecordHeader(context.Revision, 0), []);
    }

    /// <summary>
    /// Returns the cycle that forms when the owner waits for the lock; <paramref name="value"/> already contains this wait. Returns null if
    /// there is none.
    /// </summary>
    public List<LockCycleStep>? FindCycle(ReadOnlySpan<byte> name, LockValue value, ReadOnlySpan<byte> owner)
    {
        var graph = new WaitGraph(owner);
        graph.Add(0, name, value, context.Locks.Now);
        var locks = 0;
        // All holders of one lock may wait for the same other lock, which is then read once.
        var (read, found) = (name.ToArray(), value);
        using var next = new PooledBuffer();
        for (var i = 1; i < Math.Min(graph.Count, MaxOwners); i++)
        {
            var prefix = KeyOf(graph[i], []).ToArray();
            for (var from = prefix; context.Meter.HasRoom && locks < MaxLocks && state.TryGetNextKey(Waits, from, exclusive: from != prefix, next)
                && next.Span.StartsWith(prefix); from = next.Span.ToArray())
            {
                var wanted = next.Span[prefix.Length..];
                if (!wanted.SequenceEqual(read))
                    (read, found) = (wanted.ToArray(), context.Locks.ReadStored(wanted));
                graph.Add(i, read, found, context.Locks.Now);
                locks++;
            }
        }

        return graph.FindCycle();
    }

    public void Dispose() => _key.Dispose();

    private ReadOnlySpan<byte> KeyOf(ReadOnlySpan<byte> owner, ReadOnlySpan<byte> name)
    {
        _key.Clear();
        _key.WriteBytes(owner);
        _key.Write(name);
        return _key.Span;
    }
}
