namespace RaftKv.Redis.Execution;

/// <summary>
/// The node's memory for long results of writes. Such a result may be the only copy of the data, so a connection reserves its memory before
/// the write, and releases it when the reply is sent. A tenant is identified by its <see cref="ReplyBudget"/>. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: the reservations stay below twice the limit plus one result, and one tenant leaves room for others (ResultRoomTests).
/// Invariant: results that wait behind an earlier reply take at most half of the room. So they never keep that reply from its room.
/// </remarks>
/// <param name="limit">Returns the limit, bytes.</param>
internal sealed class ResultRoom(Func<long> limit)
{
    private readonly Lock _gate = new();
    private readonly Dictionary<ReplyBudget, long> _usedByTenant = [];
    private readonly LinkedList<Waiter> _waiting = new();
    private long _used;

    /// <summary>Reserved bytes.</summary>
    public long Used => Volatile.Read(ref _used);

    /// <summary>Reserves bytes without waiting.</summary>
    /// <param name="isNext">True if no other reply of the connection comes before this one.</param>
    public bool TryReserve(ReplyBudget tenant, long bytes, bool isNext)
    {
        lock (_gate)
        {
            var fits = isNext ? HasRoom(tenant) : _usedByTenant.GetValueOrDefault(tenant) + bytes <= limit() / 4 && _used + bytes <= limit() / 2;
            if (fits)
                Add(tenant, bytes);
            return fits;
        }
    }

    /// <summary>Reserves bytes for the next reply of a connection, at once or after the waiters before it.</summary>
    /// <param name="wake">Called on any thread if the bytes are granted later.</param>
    public Waiter Request(ReplyBudget tenant, long bytes, Action wake)
    {
        var waiter = new Waiter(tenant, bytes, wake);
        lock (_gate)
        {
            waiter.IsGranted = TryReserve(tenant, bytes, isNext: true);
            if (!waiter.IsGranted)
                _waiting.AddLast(waiter);
        }

        return waiter;
    }

    /// <summary>Ends a request, and releases its bytes if they were granted.</summary>
    public void Cancel(Waiter waiter)
    {
        lock (_gate)
        {
            if (_waiting.Remove(waiter))
                return;
        }

        Release(waiter.Tenant, waiter.Bytes);
    }

    public void Release(ReplyBudget tenant, long bytes)
    {
        List<Waiter>? granted = null;
        lock (_gate)
        {
            Add(tenant, -bytes);
            for (var node = _waiting.First; node is not null;)
            {
                var next = node.Next;
                if (TryReserve(node.Value.Tenant, node.Value.Bytes, isNext: true))
                {
                    node.Value.IsGranted = true;
                    _waiting.Remove(node);
                    (granted ??= []).Add(node.Value);
                }

                node = next;
            }
        }

        granted?.ForEach(static waiter => waiter.Wake());
    }

    /// <summary>True if a write waits for memory that the clients of this tenant could release.</summary>
    public bool IsAwaitedFrom(ReplyBudget tenant)
    {
        lock (_gate)
            return _waiting.Any(waiter => waiter.Tenant == tenant || _usedByTenant.GetValueOrDefault(waiter.Tenant) < limit() / 2);
    }

    /// <summary>A result that begins below a limit may exceed it, so every legal result gets its turn.</summary>
    private bool HasRoom(ReplyBudget tenant) =>
        _usedByTenant.TryGetValue(tenant, out var used) ? used < limit() / 2 && _used < limit() : _used < 2 * limit();

    private void Add(ReplyBudget tenant, long bytes)
    {
        _used += bytes;
        var used = _usedByTenant.GetValueOrDefault(tenant) + bytes;
        if (used == 0)
            _usedByTenant.Remove(tenant);
        else
            _usedByTenant[tenant] = used;
    }

    internal sealed class Waiter(ReplyBudget tenant, long bytes, Action wake)
    {
        private volatile bool _isGranted;

        public ReplyBudget Tenant => tenant;

        public long Bytes => bytes;

        public Action Wake => wake;

        public bool IsGranted { get => _isGranted; set => _isGranted = value; }
    }
}
