using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Locks;

/// <summary>
/// The leadership of an <see cref="Election"/>. This process leads until the object is disposed, or <see cref="Lost"/>
/// fires. Thread-safe.
/// </summary>
public sealed class Leadership : IAsyncDisposable
{
    private readonly TenantClient _client;
    private readonly string _key;

    internal Leadership(TenantClient client, string key, HeldLock held) => (_client, _key, Lock) = (client, key, held);

    /// <summary>Lock of the election. Writes of the leader can require it: <c>new WriteOptions { Lock = leadership.Lock }</c>.</summary>
    public HeldLock Lock { get; }

    /// <summary>Fires when another process may lead.</summary>
    public CancellationToken Lost => Lock.Lost;

    /// <summary>Called at each disposal, which <see cref="Lost"/> does not report.</summary>
    internal Action? OnResigning { get; set; }

    /// <summary>Publishes another value to the observers of the election.</summary>
    /// <exception cref="StaleFencingTokenException">This process no longer leads. Nothing was changed.</exception>
    public async Task ProclaimAsync(string value, CancellationToken cancellationToken = default) =>
        await _client.PutAsync(
            StrictText.Encode(_key, "key"), StrictText.Encode(value, nameof(value)), new WriteOptions { Lock = Lock, Lease = Lock },
            cancellationToken).ConfigureAwait(false);

    /// <summary>Resigns and removes the published value. The next candidate becomes the leader at once.</summary>
    public ValueTask DisposeAsync()
    {
        OnResigning?.Invoke();
        return Lock.DisposeAsync();
    }
}
