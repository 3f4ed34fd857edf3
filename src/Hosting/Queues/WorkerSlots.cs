namespace RaftKv.Hosting.Collections;

/// <summary>A semaphore that shares the workers of a pool between tenants. Thread-safe.</summary>
/// <remarks>Invariant: a free slot goes to the tenant that holds the fewest, and among those to the oldest wait (<c>WorkerSlotsTests</c>).</remarks>
internal sealed class WorkerSlots(int count)
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, int> _held = [];
    private readonly Dictionary<string, Waiter> _waiters = [];
    private readonly SortedSet<Waiter> _order = new(Comparer<Waiter>.Create(static (a, b) => a.Rank.CompareTo(b.Rank)));
    private int _free = count;
    private long _tickets;

    /// <summary>Waits for at least one slot, and returns their number. A tenant has one call at a time.</summary>
    /// <param name="tenant">Name of the tenant.</param>
    /// <param name="wanted">Maximum number of slots.</param>
    /// <param name="isUrgent">True to go before the other tenants.</param>
    public Task<int> AcquireAsync(string tenant, int wanted, bool isUrgent = false)
    {
        lock (_gate)
        {
            if (_free > 0)
                return Task.FromResult(Grant(tenant, Math.Min(wanted, _free)));
            var waiter = new Waiter(tenant) { Rank = (isUrgent ? 0 : 1, _held.GetValueOrDefault(tenant), ++_tickets) };
            _waiters.Add(tenant, waiter);
            _order.Add(waiter);
            return waiter.Task;
        }
    }

    public void Release(string tenant, int slots = 1)
    {
        lock (_gate)
        {
            _free += slots;
            if (_held.Remove(tenant, out var held) && held > slots)
                _held[tenant] = held - slots;
            if (_waiters.TryGetValue(tenant, out var own))
            {
                _order.Remove(own);
                own.Rank = own.Rank with { Held = held - slots };
                _order.Add(own);
            }

            while (_free > 0 && _order.Min is { } next)
            {
                _order.Remove(next);
                _waiters.Remove(next.Tenant);
                next.SetResult(Grant(next.Tenant, 1));
            }
        }
    }

    private int Grant(string tenant, int slots)
    {
        _free -= slots;
        _held[tenant] = _held.GetValueOrDefault(tenant) + slots;
        return slots;
    }

    private sealed class Waiter(string tenant) : TaskCompletionSource<int>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public string Tenant => tenant;

        public (int Priority, int Held, long Ticket) Rank { get; set; }
    }
}
