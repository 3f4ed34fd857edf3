namespace RaftKv.Engine.Budgets;

/// <summary>
/// The memory for one stage of requests. A tenant may hold as much as remains free. One allotment at a time is exempt from the limit, so that
/// a request of any legal size runs. Tenants that wait take turns. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: granted allotments take at most the limit, beside the exempt one (MemoryAccountTests).
/// Invariant: while an allotment waits, another one has memory and needs no grant to end (MemoryAccountTests).
/// Invariant: a slow client keeps another tenant from the exemption for one turn of <see cref="TurnTime"/> (SlowClientTests).
/// </remarks>
/// <param name="limit">Returns the limit, bytes.</param>
public sealed class MemoryAccount(Func<long> limit)
{
    /// <summary>Allotments up to this size are urgent: see <see cref="Allotment.TryGrow"/>.</summary>
    private const long ShortBytes = 64 << 10;

    private const long LongBytes = 1 << 20;

    /// <summary>The most periods of <see cref="WaitTimeout"/> in one wait.</summary>
    private const int MaxWaits = 6;

    /// <summary>Time that a client has while another tenant waits for its exemption, and while it delays any other client.</summary>
    private static readonly TimeSpan TurnTime = TimeSpan.FromSeconds(3), ShareTime = TimeSpan.FromSeconds(60);

    private readonly Lock _gate = new();
    private readonly Dictionary<string, TenantState> _tenants = new(StringComparer.Ordinal);

    // Tenants with waiting allotments. The one that was served last is at the end.
    private readonly List<TenantState> _turns = [];

    // A tenant with deep pipelines comes and goes with each of them, which must allocate nothing.
    private readonly Stack<TenantState> _spare = [];
    private Allotment? _exempt;
    private long _used;
    private volatile bool _isBusy, _isContended;

    public long Limit => limit();

    public long Used => Volatile.Read(ref _used);

    /// <summary>True if a long request may have to wait, so that finding its size first is worth a lookup.</summary>
    public bool IsBusy => _isBusy;

    /// <summary>True if any allotment waits.</summary>
    public bool IsContended => _isContended;

    /// <summary>The tenant that holds the exemption; null if it is free.</summary>
    public string? ExemptTenant => Volatile.Read(ref _exempt)?.Tenant;

    /// <summary>Time after which <see cref="Allotment.TryResizeAsync"/> gives up, unless another tenant has its turn.</summary>
    public TimeSpan WaitTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>The heap that an application leaves; null if it always has room for the limit and the exempt allotment.</summary>
    public FreeHeap? Heap { get; set; }

    internal TimeProvider Clock { get; init; } = Ambient.Time;

    private long Free => Limit - _used + (_exempt?.Bytes ?? 0);

    /// <summary>Returns an empty allotment.</summary>
    /// <param name="client">Identifies a connection that has several allotments. It may delay its own requests for any time.</param>
    public Allotment Begin(string tenant, object? client = null) => new(this, tenant) { Client = client };

    /// <summary>True if a long request does not fit into the <see cref="Heap"/>, and has to be refused. Can wait for 50 ms.</summary>
    public bool ExceedsHeap(long bytes) => bytes > LongBytes && Heap?.IsFullWithoutGarbage(bytes) is true;

    /// <summary>True if this tenant waits for memory, or another one does although it holds little.</summary>
    public bool HasWaiters(string tenant)
    {
        lock (_gate)
            return _turns.Exists(t => t.Name == tenant || t.ActiveBytes <= Limit / 4);
    }

    /// <summary>Adds a wait to the times of an allotment that delays others. False if one of them is used up.</summary>
    private bool TryAddTime(Allotment held, TimeSpan waited)
    {
        // A tenant that holds more waits for its own requests.
        var hasOtherTenant = _turns.Exists(t => t.Name != held.Tenant && t.ActiveBytes <= Limit / 4);
        if (hasOtherTenant && held == _exempt)
            return (held.UsedTurn += waited) < TurnTime;
        var own = _tenants[held.Tenant];
        var delaysOthers = (hasOtherTenant && own.Bytes > Limit / 8) || own.Waiting.Any(w => w.Client is null || w.Client != held.Client);
        return !delaysOthers || (held.UsedShare += waited) < ShareTime;
    }

    private bool TryGrant(Allotment allotment, long bytes, bool isUrgent)
    {
        var tenant = _tenants.GetValueOrDefault(allotment.Tenant);
        var others = (tenant?.Bytes ?? 0) - allotment.Bytes;
        var free = Free - bytes + allotment.Bytes;
        if (isUrgent && _exempt?.Tenant == allotment.Tenant)
            others -= _exempt.Bytes;
        if (allotment != _exempt && (others == 0 ? free < 0 : others + bytes > (isUrgent ? 3 : 1) * free))
        {
            if (_exempt is not null || tenant?.ActiveBytes - allotment.ActiveBytes > Limit / 4)
                return false;
            _exempt = allotment;
        }

        Update(allotment, bytes, isActive: true);
        return true;
    }

    /// <summary>Sets the state of an allotment, and the sums that follow from it.</summary>
    /// <param name="isActive">False if the bytes may stay until another grant. They do not keep their tenant from the exemption.</param>
    /// <param name="waits">True to put the allotment into its tenant's queue.</param>
    private void Update(Allotment allotment, long bytes, bool isActive, bool waits = false)
    {
        if (!_tenants.TryGetValue(allotment.Tenant, out var tenant))
        {
            tenant = _spare.TryPop(out var spare) ? spare : new TenantState();
            tenant.Name = allotment.Tenant;
            _tenants.Add(tenant.Name, tenant);
        }

        var hadWaiting = tenant.Waiting.Count > 0;
        if (allotment.Place is { } place)
            tenant.Waiting.Remove(place);
        // A request that has begun goes first, because its end frees memory.
        allotment.Place = !waits ? null : bytes > 0 ? tenant.Waiting.AddFirst(allotment) : tenant.Waiting.AddLast(allotment);
        if (waits && !hadWaiting)
            _turns.Add(tenant);
        else if (hadWaiting && tenant.Waiting.Count == 0)
            _turns.Remove(tenant);

        var active = isActive ? bytes : 0;
        _used += bytes - allotment.Bytes;
        tenant.Bytes += bytes - allotment.Bytes;
        tenant.ActiveBytes += active - allotment.ActiveBytes;
        (allotment.Bytes, allotment.ActiveBytes) = (bytes, active);
        if (bytes == 0)
            allotment.UsedTurn = allotment.UsedShare = TimeSpan.Zero;
        if (tenant is { Bytes: 0, Waiting.Count: 0 } && _tenants.Remove(tenant.Name))
            _spare.Push(tenant);
        _isContended = _turns.Count > 0;
        _isBusy = _used > 0 && _used > Limit / 4;
    }

    private void EndTurn(TenantState? tenant)
    {
        if (tenant is not null && _turns.Remove(tenant))
            _turns.Add(tenant);
    }

    private void GrantWaiting()
    {
        while (GrantNext() is { } wake)
            wake();
    }

    private Action? GrantNext()
    {
        lock (_gate)
        {
            // An exempt allotment that fits now makes way for the next one.
            if (_exempt is not null && (_exempt.Bytes == 0 || _used <= Limit / 8 * 7))
            {
                EndTurn(_tenants.GetValueOrDefault(_exempt.Tenant));
                _exempt = null;
            }

            for (var i = 0; i < _turns.Count; i++)
            {
                var tenant = _turns[i];
                var first = tenant.Waiting.First!.Value;
                if (!TryGrant(first, first.Wanted.Bytes, first.Wanted.Bytes <= ShortBytes))
                    continue;
                EndTurn(tenant);
                return first.Wanted.Wake;
            }

            return null;
        }
    }

    /// <summary>The memory of one request in an account. Each size is the new total, in bytes. It cannot grow after its disposal.</summary>
    public sealed class Allotment(MemoryAccount account, string tenant) : IDisposable
    {
        private bool _isDisposed;

        public MemoryAccount Account => account;

        public string Tenant { get; private set; } = tenant;

        public long Bytes { get; internal set; }

        public bool IsWaiting => Place is not null;

        /// <summary>False if the request holds another account's exemption, and so must give up after one <see cref="WaitTimeout"/>.</summary>
        public bool WaitsForTurns { get; set; } = true;

        public bool IsExempt => Volatile.Read(ref account._exempt) == this;

        /// <summary>True if it waits, and the end of another tenant's exemption would not end the wait.</summary>
        public bool WaitsForOwnTenant
        {
            get
            {
                lock (account._gate)
                    return IsWaiting && (account.ExemptTenant == Tenant || account._tenants[Tenant].ActiveBytes > account.Limit / 4);
            }
        }

        internal object? Client { get; init; }

        internal TimeSpan UsedTurn { get; set; }

        internal TimeSpan UsedShare { get; set; }

        internal long ActiveBytes { get; set; }

        internal LinkedListNode<Allotment>? Place { get; set; }

        internal (long Bytes, Action Wake) Wanted { get; private set; }

        /// <summary>
        /// The rule for slow clients on all ports. Counts time in which the node has waited for this allotment's client, if other clients
        /// wait for its memory. False if the client has used up its time, and has to be disconnected.
        /// </summary>
        public bool TryCharge(TimeSpan waited)
        {
            if (!account._isContended)
                return true;
            lock (account._gate)
                return Bytes == 0 || IsWaiting || account.TryAddTime(this, waited);
        }

        /// <summary>Grows without waiting. False if there is no room, or earlier requests of the tenant wait.</summary>
        /// <param name="isUrgent">True to pass these requests, and to hold up to three times the free memory.</param>
        public bool TryGrow(long bytes, bool isUrgent = false)
        {
            isUrgent |= bytes <= ShortBytes;
            lock (account._gate)
            {
                var hasTurn = isUrgent || Bytes > 0 || account._tenants.GetValueOrDefault(Tenant) is not { Waiting.Count: > 0 };
                return !_isDisposed && (bytes <= Bytes || (hasTurn && !IsWaiting && account.TryGrant(this, bytes, isUrgent)));
            }
        }

        /// <summary>Grows for optional work, such as a request behind another one of its connection. Such work only gets spare memory.</summary>
        public bool TryGrowAhead(long bytes)
        {
            lock (account._gate)
            {
                var more = bytes - Bytes;
                if (more <= 0)
                    return true;
                var own = account._tenants.GetValueOrDefault(Tenant);
                if (_isDisposed || own?.Waiting.Count > 0 || (own?.Bytes ?? 0) + more > (account.Free - more) / 3)
                    return false;
                account.Update(this, bytes, isActive: this == account._exempt);
                return true;
            }
        }

        /// <summary>Grows, or returns false and waits for its turn. A further call during the wait changes nothing.</summary>
        /// <param name="wake">Called on any thread after the grant, perhaps before this method returns. Must not block or throw.</param>
        public bool GrowOrWait(long bytes, Action wake)
        {
            lock (account._gate)
            {
                if (_isDisposed || IsWaiting)
                    return false;
                if (TryGrow(bytes))
                    return true;
                Wanted = (bytes, wake);
                account.Update(this, Bytes, isActive: false, waits: true);
            }

            account.GrantWaiting();
            return false;
        }

        /// <summary>Shrinks, or grows within a limited time. After false, the size is unchanged.</summary>
        public ValueTask<bool> TryResizeAsync(long bytes, CancellationToken cancellationToken) => TryResizeAsync(bytes, bytes, cancellationToken);

        /// <summary>The same for a generous estimate. Only <paramref name="leastBytes"/> must fit into the heap.</summary>
        public async ValueTask<bool> TryResizeAsync(long bytes, long leastBytes, CancellationToken cancellationToken)
        {
            var before = Bytes;
            if (!TryGrow(bytes))
            {
                var granted = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
                GrowOrWait(bytes, granted.SetResult);
                // The turns of other tenants are short, but several can follow each other.
                for (var waits = 0; IsWaiting && waits < MaxWaits && (waits == 0 || (WaitsForTurns && !WaitsForOwnTenant)); waits++)
                {
                    await granted.Task.WaitAsync(account.WaitTimeout, account.Clock, cancellationToken)
                        .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }
            }

            Shrink(Bytes > before && account.ExceedsHeap(leastBytes) ? before : bytes);
            if (Bytes < bytes)
                cancellationToken.ThrowIfCancellationRequested();
            return Bytes == bytes;
        }

        /// <summary>Ends a wait, and keeps at most this size.</summary>
        public void Shrink(long bytes)
        {
            lock (account._gate)
            {
                if (bytes >= Bytes && !IsWaiting)
                    return;
                account.Update(this, Math.Min(bytes, Bytes), isActive: ActiveBytes > 0 || IsWaiting);
            }

            account.GrantWaiting();
        }

        /// <summary>Passes the bytes to a tenant that was not known before. False if that tenant has its share already.</summary>
        public bool TryPassTo(string owner)
        {
            if (owner == Tenant)
                return true;
            lock (account._gate)
            {
                var bytes = Bytes;
                if (account._tenants.GetValueOrDefault(owner) is { ActiveBytes: > 0 } own && own.Bytes + bytes > account.Free)
                    return false;
                account.Update(this, 0, isActive: true);
                Tenant = owner;
                account.Update(this, bytes, isActive: true);
            }

            account.GrantWaiting();
            return true;
        }

        public void Dispose()
        {
            _isDisposed = true;
            Shrink(0);
        }
    }

    private sealed class TenantState
    {
        public string Name { get; set; } = "";

        public long Bytes { get; set; }

        public long ActiveBytes { get; set; }

        public LinkedList<Allotment> Waiting { get; } = new();
    }
}
