using System.Globalization;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Engine.Budgets;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>Reserves <see cref="RequestMemory.Reads"/> for a replica's queries, and keeps those that wait. Used by the shard's thread.</summary>
internal sealed class ReadMemory(ShardContext context, Action<Operation> onGranted)
{
    private readonly LinkedList<Operation> _waiting = new();

    public bool HasWaiting => _waiting.Count > 0;

    /// <summary>Returns an empty allotment of the query's tenant.</summary>
    public MemoryAccount.Allotment Begin(Operation query) => context.Configuration.Memory.Budget.Requests.Reads.Begin(TenantOf(query));

    /// <summary>Returns false if the query waits here. It then has no result, and runs again after the grant.</summary>
    public bool ReserveOrWait(Operation query, long bytes)
    {
        var memory = query.ReadMemory ??= Begin(query);
        if (memory.GrowOrWait(bytes, () => context.Inbox.Post(Resume)))
            return true;
        query.Result.Dispose();
        query.Fetched?.DropMissing();
        _waiting.AddLast(query.ListNode);
        return false;

        void Resume()
        {
            // The query may have ended meanwhile.
            if (query.ReadMemory != memory)
                return;
            _waiting.Remove(query.ListNode);
            onGranted(query);
        }
    }

    /// <summary>Removes all queries, or the overdue ones.</summary>
    public List<Operation> Take(long deadline = long.MaxValue)
    {
        var taken = _waiting.Where(query => query.Deadline <= deadline).ToList();
        foreach (var query in taken)
        {
            _waiting.Remove(query.ListNode);
            query.ReleaseFetched();
        }

        return taken;
    }

    /// <summary>A peer's read names only its partition. The catalogue is a tenant of its own.</summary>
    private string TenantOf(Operation query) => query.Group == NodeConfiguration.MetaGroup
        ? "" : context.Host.Weights.Of(query.Route.Partition).Tenant.ToString(CultureInfo.InvariantCulture);
}
