namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Limits the memory of long HTTP requests and responses. A request that needs more waits for some seconds, and is then
/// refused.
/// Invariant: a tenant has at most half of the memory, and all requests together have at most the limit. Exception: the
/// only request of a tenant gets its memory while all together stay below twice the limit, because waiting would free
/// no memory of its tenant (BodyMemoryTests).
/// Thread-safe.
/// </summary>
/// <param name="limit">Bytes, compared with estimates of what requests need.</param>
internal sealed class BodyMemory(long limit)
{
    private static long s_usedInProcess;

    private readonly Lock _gate = new();
    private readonly Dictionary<string, long> _used = new(StringComparer.Ordinal);
    private readonly LinkedList<Waiter> _waiting = new();
    private long _usedByAll;

    /// <summary>
    /// Default limit: an eighth of the process' memory, between 256 MiB (or a quarter, if that is less) and 1 GiB.
    /// </summary>
    public static long DefaultLimit
    {
        get
        {
            var available = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes;
            return Math.Clamp(available / 8, Math.Min(256L << 20, available / 4), 1L << 30);
        }
    }

    /// <summary>Bytes that the requests of all instances have.</summary>
    public static long UsedInProcess => Volatile.Read(ref s_usedInProcess);

    public TimeSpan WaitTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>Returns the share of one request, which is empty at first.</summary>
    public Share Begin(string tenant) => new(this, tenant);

    private bool TryReserve(string tenant, long held, long bytes)
    {
        var used = _used.GetValueOrDefault(tenant);
        if (used > held && (used + bytes > limit / 2 || _usedByAll + bytes > limit))
            return false;
        // Many tenants with one request each also need a limit.
        if (_usedByAll > held && _usedByAll + bytes > 2 * limit)
            return false;
        _used[tenant] = used + bytes;
        _usedByAll += bytes;
        Interlocked.Add(ref s_usedInProcess, bytes);
        return true;
    }

    private async Task<bool> ReserveAsync(string tenant, long held, long bytes, CancellationToken cancellationToken)
    {
        LinkedListNode<Waiter> waiter;
        lock (_gate)
        {
            if (TryReserve(tenant, held, bytes))
                return true;
            waiter = _waiting.AddLast(new Waiter(tenant, held, bytes));
        }

        using var late = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        late.CancelAfter(WaitTimeout);
        try
        {
            await waiter.Value.Granted.Task.WaitAsync(late.Token);
            return true;
        }
        catch (OperationCanceledException)
        {
            lock (_gate)
            {
                // The memory may have been granted at the last moment.
                if (waiter.List is null)
                    return true;
                _waiting.Remove(waiter);
            }

            cancellationToken.ThrowIfCancellationRequested();
            return false;
        }
    }

    private void Release(string tenant, long bytes)
    {
        lock (_gate)
        {
            _usedByAll -= bytes;
            Interlocked.Add(ref s_usedInProcess, -bytes);
            if ((_used[tenant] -= bytes) == 0)
                _used.Remove(tenant);
            for (var waiter = _waiting.First; waiter is not null;)
            {
                var next = waiter.Next;
                if (TryReserve(waiter.Value.Tenant, waiter.Value.Held, waiter.Value.Bytes))
                {
                    _waiting.Remove(waiter);
                    waiter.Value.Granted.SetResult();
                }

                waiter = next;
            }
        }
    }

    /// <summary>Memory of one request, until it is disposed. One thread at a time may change it.</summary>
    internal sealed class Share(BodyMemory memory, string tenant) : IDisposable
    {
        private long _held;
        private bool _isDisposed;

        /// <summary>Size of the share, in bytes.</summary>
        public long Bytes => _held;

        /// <summary>Enlarges the share to a size, without waiting. False if there is no such memory, or the request has ended.</summary>
        public bool TryGrow(long bytes)
        {
            lock (memory._gate)
            {
                if (_isDisposed || (bytes > _held && !memory.TryReserve(tenant, _held, bytes - _held)))
                    return false;
                _held = Math.Max(_held, bytes);
                return true;
            }
        }

        /// <summary>
        /// Changes the size of the share. False if more memory is not available in time; the share then keeps its size.
        /// </summary>
        public async ValueTask<bool> TryResizeAsync(long bytes, CancellationToken cancellationToken)
        {
            if (bytes > _held && !await memory.ReserveAsync(tenant, _held, bytes - _held, cancellationToken))
                return false;
            if (bytes < _held)
                memory.Release(tenant, _held - bytes);
            _held = bytes;
            return true;
        }

        public void Dispose()
        {
            long held;
            lock (memory._gate)
                (held, _held, _isDisposed) = (_held, 0, true);
            if (held > 0)
                memory.Release(tenant, held);
        }
    }

    private sealed record Waiter(string Tenant, long Held, long Bytes)
    {
        public TaskCompletionSource Granted { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
