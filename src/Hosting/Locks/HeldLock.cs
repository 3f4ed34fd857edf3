using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Locks;

/// <summary>
/// A lock that this process holds and renews in the background until it is disposed. Keys can end with it:
/// <see cref="WriteOptions.Lease"/>. Thread-safe.
/// </summary>
/// <remarks>
/// A process can pause for longer than the time to live of its lock, and continue without noticing. <see cref="Lost"/>
/// fires as soon as possible. To exclude writes of two holders, write with <see cref="WriteOptions.Lock"/> or
/// <see cref="TenantBatch.RequireLock(HeldLock)"/>. Other systems can compare the <see cref="FencingToken"/>.
/// <para>Invariant: the lock counts as lost here before its group gives it to another owner: <c>LockTests</c>.</para>
/// </remarks>
public sealed class HeldLock : IAsyncDisposable
{
    /// <summary>
    /// Part of the time to live after which the lock counts as lost here. The rest covers the drift between the clocks of
    /// this machine and the group.
    /// </summary>
    private const double Certain = 0.97;

    /// <summary>Time between two attempts to release the lock.</summary>
    private static readonly TimeSpan ReleaseAgainAfter = TimeSpan.FromSeconds(1);

    private readonly TenantClient _client;
    private readonly LockRenewer _renewer;
    private readonly TimeSpan _timeToLive;
    private readonly CancellationSignal _lost;
    private readonly Lock _gate = new();
    private bool _isDisposed;

    internal HeldLock(TenantClient client, LockRenewer renewer, string name, string owner, ulong token, TimeSpan timeToLive, long askedAt)
    {
        (_client, _renewer, Name, Owner, FencingToken, _timeToLive) = (client, renewer, name, owner, token, timeToLive);
        (Key, OwnerKey) = (System.Text.Encoding.UTF8.GetBytes(name), System.Text.Encoding.UTF8.GetBytes(owner));
        _lost = new CancellationSignal(renewer.Logger, client.Clock);
        Lost = _lost.Token;
        RestartTimeToLive(askedAt);
        RenewalDue = askedAt + (RenewalInterval.Ticks * 100);
        renewer.Add(this);
    }

    /// <summary>Name of the lock.</summary>
    public string Name { get; }

    /// <summary>Name of the owner.</summary>
    public string Owner { get; }

    /// <summary>
    /// Number that is greater than the token of every earlier holder. A system that receives it with each request can
    /// refuse requests of earlier holders.
    /// </summary>
    public ulong FencingToken { get; }

    /// <summary>Converts the lock for a write: <c>new WriteOptions { Lock = held }</c>.</summary>
    public static implicit operator LockToken(HeldLock held) => held is null ? throw new ArgumentNullException(nameof(held)) : held.ToLockToken();

    /// <summary>Returns the name and the fencing token of the lock.</summary>
    public LockToken ToLockToken() => new(Name, FencingToken);

    /// <summary>
    /// Fires when another owner may hold the lock, because it was not renewed in time or was ended. It does not fire when
    /// the lock is released. Exceptions of registered callbacks are logged.
    /// </summary>
    public CancellationToken Lost { get; }

    internal byte[] Key { get; }

    internal byte[] OwnerKey { get; }

    /// <summary>Partition and group of the lock, as this node knows them.</summary>
    internal PartitionRoute Route => _client.RouteOf(Key);

    internal bool IsTenantDropped => _client.Dropped.IsCancellationRequested;

    internal uint Milliseconds => (uint)_timeToLive.TotalMilliseconds;

    /// <summary>Time between two renewals. The time to live allows two more attempts.</summary>
    internal TimeSpan RenewalInterval => _timeToLive / 3;

    /// <summary>
    /// Time at which the lock counts as lost, on the clock of deadlines. This clock includes the time in which the
    /// machine is suspended. Timers do not.
    /// </summary>
    internal long EndsAt { get; private set; }

    /// <summary>True if the lock counts as lost. A late answer to an earlier renewal does not change it.</summary>
    internal bool IsLost { get; private set; }

    /// <summary>Time of the next renewal, on the clock of deadlines. Set by the renewer.</summary>
    internal long RenewalDue { get; set; }

    /// <summary>
    /// Releases the lock. The next waiting owner gets it at once. If the cluster does not answer, the lock ends after its
    /// time to live.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        lock (_gate)
        {
            if (_isDisposed)
                return;
            // Lost must not fire from here on: a renewal that arrives after the release finds no lock.
            _isDisposed = true;
            _lost.CancelAfter(Timeout.InfiniteTimeSpan);
        }

        _renewer.Remove(this);
        var released = ReleaseAsync();
        // A lost lock is released in the background: the cluster probably does not answer.
        if (!Lost.IsCancellationRequested)
            await released.ConfigureAwait(false);
    }

    /// <summary>Restarts the time to live after a renewal. The time counts from the request: the group's count starts later.</summary>
    internal void RestartTimeToLive(long askedAt)
    {
        var left = (_timeToLive * Certain) - _renewer.Since(askedAt);
        EndsAt = _renewer.Now + (long)(left.TotalMilliseconds * 1_000_000);
        lock (_gate)
        {
            if (!_isDisposed && !IsLost)
                _lost.CancelAfter(left > TimeSpan.Zero ? left : TimeSpan.Zero);
        }
    }

    /// <summary>Lets a time pass at once, for the clock of a test. If the lock ends by it, <see cref="Lost"/> has fired when the task ends.</summary>
    internal Task SkipTimeAsync(TimeSpan time)
    {
        lock (_gate)
        {
            if (_isDisposed)
                return Task.CompletedTask;
            // The clock of a test has no drift, so the margin for it shrinks with the time.
            var left = -_renewer.Since(EndsAt) - (time * Certain);
            IsLost |= left <= TimeSpan.Zero;
            if (IsLost)
                return _lost.CancelAsync();
            EndsAt = _renewer.Now + (left.Ticks * TimeSpan.NanosecondsPerTick);
            _lost.CancelAfter(left);
            return Task.CompletedTask;
        }
    }

    internal void MarkLost()
    {
        lock (_gate)
        {
            IsLost = true;
            if (!_isDisposed)
                _lost.CancelAfter(TimeSpan.Zero);
        }
    }

    private async Task ReleaseAsync()
    {
        if (!await TryReleaseAsync().ConfigureAwait(false))
            _ = ReleaseLaterAsync();
    }

    /// <summary>
    /// Repeats the release until the time to live is over. An overloaded group refuses requests at once, and the lock
    /// would otherwise stay taken.
    /// </summary>
    private async Task ReleaseLaterAsync()
    {
        do
        {
            await _client.Clock.DelayAsync(ReleaseAgainAfter, CancellationToken.None).ConfigureAwait(false);
        }
        while (_renewer.Now < EndsAt && !_renewer.HasStopped && !await TryReleaseAsync().ConfigureAwait(false));
    }

    /// <summary>
    /// Releases the lock. Returns false if the release had no effect and can be repeated. A release with an unknown
    /// outcome is not repeated, because an owner can hold the lock several times.
    /// </summary>
    private async Task<bool> TryReleaseAsync()
    {
        try
        {
            await _client.ReleaseAsync(this).ConfigureAwait(false);
            return true;
        }
        catch (Exception e) when (e is RaftKvException or ObjectDisposedException)
        {
            // If the outcome is unknown, or the node is disposed, the lock ends after its time to live.
            return IsTenantDropped || e is not (UnavailableException or ClientAccessException);
        }
    }

    /// <summary>Renews this lock with a request of its own, which finds a partition that has moved.</summary>
    internal async Task RenewAsync()
    {
        RequestMetrics.SuppressSpans();
        try
        {
            var askedAt = _renewer.Now;
            var state = await _client.RenewLockAsync(
                Name, Owner, _timeToLive, new RequestOptions { Timeout = RenewalInterval }).ConfigureAwait(false);
            if (state is { IsHeld: true } && state.FencingToken == FencingToken)
                RestartTimeToLive(askedAt);
            else
                MarkLost();
        }
        catch (Exception e) when (e is RaftKvException or ObjectDisposedException)
        {
            // After other failures there is time for more attempts. Lost fires when it is over.
            if (IsTenantDropped)
                MarkLost();
        }
    }
}
