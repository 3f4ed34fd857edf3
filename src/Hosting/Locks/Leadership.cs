namespace RaftKv.Hosting.Locks;

/// <summary>
/// The leadership of an <see cref="Election"/>. This process leads until the object is disposed, or <see cref="Lost"/>
/// fires. Thread-safe.
/// </summary>
public sealed class Leadership : IAsyncDisposable
{
    private readonly Tenant _tenant;
    private readonly string _key;

    internal Leadership(Tenant tenant, string key, HeldLock held) => (_tenant, _key, Lock) = (tenant, key, held);

    /// <summary>Lock of the election. Writes of the leader can require it: <c>new WriteOptions { Lock = leadership.Lock }</c>.</summary>
    public HeldLock Lock { get; }

    /// <summary>Fires when another process may lead.</summary>
    public CancellationToken Lost => Lock.Lost;

    /// <summary>Called at each disposal, which <see cref="Lost"/> does not report.</summary>
    internal Action? OnResigning { get; set; }

    /// <summary>Publishes another value to the observers of the election.</summary>
    /// <exception cref="StaleFencingTokenException">This process no longer leads. Nothing was changed.</exception>
    public async Task ProclaimAsync(string value, CancellationToken cancellationToken = default) =>
        await _tenant.PutAsync(_key, value, new WriteOptions { Lock = Lock, Lease = Lock }, cancellationToken).ConfigureAwait(false);

    /// <summary>Resigns and removes the published value. The next candidate becomes the leader at once.</summary>
    public ValueTask DisposeAsync()
    {
        OnResigning?.Invoke();
        return Lock.DisposeAsync();
    }
}
