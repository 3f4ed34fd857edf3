using System.Runtime.ExceptionServices;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>
/// Finds the work of one tenant, and takes a <see cref="DeliveryTurn"/> for it under a lock. Only <see cref="Notify"/>, <see cref="HasChange"/>
/// and <see cref="Lag"/> are thread-safe. See docs/inside/subscriptions.md.
/// </summary>
internal sealed class TenantDelivery(Subscriber subscriber, string tenant)
{
    /// <summary>Time for which an idle turn keeps its lock.</summary>
    private static readonly TimeSpan IdleTime = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan LockTime = TimeSpan.FromSeconds(10), LongestStay = TimeSpan.FromDays(1);
    private static readonly LockOptions TurnLock = new() { TimeToLive = LockTime, IsBeyondQuota = true };

    private readonly DeliveryProgress _progress = new(subscriber.Clock, subscriber.Options);
    private volatile TaskCompletionSource _change = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile RecordStore? _store;
    private volatile bool _isListedAsDropped;

    // Stored version of this delivery's latest turn, and the duration of its latest turn without the lock.
    private long _version;
    private TimeSpan _turnTime;

    // Highest version that the receiver may have got, as far as this delivery knows.
    private long _highestVersion;

    public bool HasChange => _change.Task.IsCompleted;

    public TimeSpan Lag =>
        _progress.BehindSince is { } since ? TimeSpan.FromMilliseconds(Math.Max(_store!.Client.WallNow - since, 0)) : TimeSpan.Zero;

    private ClientClock Clock => subscriber.Clock;

    private TimeSpan? TimeUntilDue => _progress.TimeUntilDue(_store?.Client.WallNow ?? 0);

    public void Notify(bool isDropped)
    {
        // Only one of the feeds lists drops, and the other one can name the tenant later.
        if (isDropped)
            _isListedAsDropped = true;
        _change.TrySetResult();
    }

    /// <summary>Runs until the tenant is idle, or the token fires.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            TimeSpan pause;
            try
            {
                ForgetChange();
                if (await HasWorkAsync(stop).ConfigureAwait(false))
                {
                    var afterTurn = await TryTakeTurnAsync(stop).ConfigureAwait(false);
                    pause = afterTurn ?? IdleTime;
                    if (afterTurn is not { Ticks: > 0 })
                        _progress.NoteCaughtUp();
                }
                else
                {
                    _progress.NoteCaughtUp();
                    var stay = TimeUntilDue ?? TimeToOutlastHighestVersion();
                    await AwaitChangeAsync(stay, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                    if (TimeUntilDue is null && subscriber.TryRemove(tenant))
                        return;
                    pause = SubscriptionOptions.CollectTime;
                }
            }
#pragma warning disable CA1031 // the handler can throw anything, and gets the records again
            catch (Exception e)
#pragma warning restore CA1031
            {
                pause = _progress.Pauses.Next();
                _progress.NoteBehind(_store?.Client.WallNow);
                // A single failure is usual at a change of leader or a restore.
                var isUsual = pause == SubscriptionOptions.FirstRetryDelay && (e.IsObstacle() || e is OperationCanceledException);
                if (!stop.IsCancellationRequested && !isUsual)
                    subscriber.Report(tenant, e, pause);
            }

            await Clock.DelayAsync(pause, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Call it before a read, which then sees all changes that were notified.</summary>
    private void ForgetChange()
    {
        if (HasChange)
            _change = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }

    private Task AwaitChangeAsync(TimeSpan limit, CancellationToken stop) =>
        limit > TimeSpan.Zero ? _change.Task.WaitAsync(limit < LongestStay ? limit : LongestStay, Clock, stop) : Task.CompletedTask;

    /// <summary>Returns the time until the clocks of all instances have passed the highest version, which a flush would erase.</summary>
    private TimeSpan TimeToOutlastHighestVersion() => _store is { } store
        ? TimeSpan.FromMilliseconds(SubscriptionState.DateOf(_highestVersion) - store.Client.WallNow) + IdleTime : TimeSpan.Zero;

    /// <summary>Also stores the subscription if the tenant lacks it, and tells the receiver of a dropped tenant.</summary>
    private async Task<bool> HasWorkAsync(CancellationToken stop)
    {
        if (subscriber.Options.TenantFilter?.Invoke(tenant) == false)
            return false;
        var store = _store = subscriber.Open(tenant);
        var stored = OpenSubscription(stop);
        var hadTimer = _progress.NextExpiry is not null;
        (_progress.RefusedSince, _progress.NextExpiry) = (null, null);
        // A turn that begins after the following reads has at least this version.
        var now = store.Client.WallNow * TimeSpan.MicrosecondsPerMillisecond;
        // The tenant may be back already.
        if (_isListedAsDropped && await subscriber.IsDropped(tenant, stop).ConfigureAwait(false))
        {
            await SendEmptyAsync(now, stop).ConfigureAwait(false);
            return false;
        }

        KeyEntry? mark;
        SubscriptionView view;
        try
        {
            // In this order, the view shows the generation of each turn that has deleted a mark.
            mark = await stored.ReadFirstAsync(stored.Keys.Marks).ConfigureAwait(false);
            // Another instance can exchange a mark and a timer meanwhile, in either direction.
            _progress.NextExpiry = await new ExpiryTimers(stored, stop).ReadNextAsync().ConfigureAwait(false);
            if (hadTimer)
                mark ??= await stored.ReadFirstAsync(stored.Keys.Marks).ConfigureAwait(false);
            view = await stored.ReadAsync().ConfigureAwait(false);
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.NoTenant)
        {
            return false;
        }

        if (!view.IsDefined)
            return await store.ResendAsync(subscriber.Name, adds: true, stop).ConfigureAwait(false);
        if (view.IsAnchored && view.State!.Version < _highestVersion)
        {
            // The receiver ignores an instance whose clock is behind. That instance may hold the lock.
            await stored.BeginTurnAsync(_highestVersion).ConfigureAwait(false);
            return true;
        }

        _highestVersion = Math.Max(_highestVersion, view.State?.Version ?? 0);
        var since = mark is { } first ? SubscriptionKeys.DateOf(first.Entry) : default(long?);
        _progress.NoteBehind(since);
        _progress.NoteTimer(view.State?.FindDueDate());
        if (_progress.NextExpiry <= store.Client.WallNow)
            return true;
        // Refusals follow all changes.
        if (mark is not { } refusal || !stored.Keys.Refusals.Contains(refusal.Key.Span))
            return mark is not null || view.NeedsResend || view.State!.ResendVersion is not null;
        _progress.RefusedSince = since;
        // A turn of this instance would make the higher generation resend, so that one gets the retries while it runs.
        if (view.State is { } state && state.Generation > view.Generation
            && IsYoungerThan(state.Version, 2 * (LockTime + subscriber.Options.MaxRetryDelay)))
            _progress.Retries.Postpone(DeliveryProgress.GiveWayTime);
        return _progress.Retries.IsDue || view.NeedsResend || (view.State!.ResendVersion is { } resend && resend != _progress.HeldResend);
    }

    private bool IsYoungerThan(long version, TimeSpan age) =>
        Math.Abs(_store!.Client.WallNow - SubscriptionState.DateOf(version)) < age.TotalMilliseconds;

    private SubscriptionStore OpenSubscription(CancellationToken cancellationToken) =>
        new(_store!, subscriber.Name, cancellationToken) { Generation = subscriber.Options.Generation };

    /// <summary>Tells the receiver to drop all records of the tenant.</summary>
    private async Task SendEmptyAsync(long now, CancellationToken stop)
    {
        var version = _highestVersion = Math.Max(_highestVersion + 1, now);
        _progress.NoteBehind(SubscriptionState.DateOf(now));
        var batch = Task.FromResult(new RawBatch([], [], version, version));
        var (_, failure) = await subscriber.RunDropAsync(() => subscriber.TryHandleAsync(_store!, () => batch, stop), stop).ConfigureAwait(false);
        if (failure is not null)
            ExceptionDispatchInfo.Throw(failure);
        _progress.Pauses.Reset();
    }

    /// <summary>Runs a turn, and returns its <see cref="DeliveryTurn.Pause"/>; null if another instance has the turn.</summary>
    private async Task<TimeSpan?> TryTakeTurnAsync(CancellationToken stop)
    {
        var store = _store!;
        HeldLock? held;
        try
        {
            held = await store.Client.TryLockAsync(store.Keys.SubscriptionOf(subscriber.Name).Lock, TurnLock, stop).ConfigureAwait(false);
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.Full)
        {
            // A tenant's access token gets no lock beyond its allowance, and only a turn deletes the marks that fill it.
            return await TryDeliverAsync(hasLock: false, stop).ConfigureAwait(false);
        }

        if (held is null)
            return null;
        await using (held.ConfigureAwait(false))
        {
            using var turn = CancellationTokenSource.CreateLinkedTokenSource(stop, held.Lost);
            return await TryDeliverAsync(hasLock: true, turn.Token).ConfigureAwait(false);
        }
    }

    /// <summary>Without the lock, a turn has one round, and its version keeps the other instances away for the time of a lock.</summary>
    private async Task<TimeSpan?> TryDeliverAsync(bool hasLock, CancellationToken cancellationToken)
    {
        var stored = OpenSubscription(cancellationToken);
        SubscriptionView? view;
        try
        {
            view = await stored.BeginTurnAsync(_highestVersion, hasLock ? null : IsRecentTurnOfOther).ConfigureAwait(false);
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.Full)
        {
            await stored.DiscardCoveredMarksAsync().ConfigureAwait(false);
            throw;
        }

        if (view is null)
            return hasLock ? TimeSpan.Zero : null;
        _highestVersion = _version = view.State!.Version;
        var (turn, began) = (new DeliveryTurn(subscriber, stored, view, _progress, cancellationToken), Clock.GetTimestamp());
        try
        {
            // Another instance may have had a turn since these were read.
            _progress.RefusedSince = await stored.ReadRefusedSinceAsync().ConfigureAwait(false);
            _progress.NoteTimer(await new ExpiryTimers(stored, cancellationToken).ReadNextAsync().ConfigureAwait(false));
            do
                ForgetChange();
            while (await turn.RunRoundAsync().ConfigureAwait(false) && await AwaitNextRoundAsync(turn, cancellationToken).ConfigureAwait(false)
                && hasLock);
            _progress.Pauses.Reset();
            return turn.Pause;
        }
        finally
        {
            _turnTime = hasLock ? TimeSpan.Zero : Clock.GetElapsedTime(began);
        }
    }

    /// <summary>The other instance gets as long as this one has needed, so that slow batches cannot end each other's turns for ever.</summary>
    private bool IsRecentTurnOfOther(long version) => version != _version && IsYoungerThan(version, LockTime + _turnTime);

    /// <summary>Returns false if no work has come.</summary>
    private async Task<bool> AwaitNextRoundAsync(DeliveryTurn turn, CancellationToken cancellationToken)
    {
        if (turn.HasMore)
            return true;
        _progress.NoteCaughtUp();
        if (!turn.IsIdle)
        {
            await Clock.DelayAsync(SubscriptionOptions.CollectTime, cancellationToken).ConfigureAwait(false);
            return true;
        }

        var due = TimeUntilDue ?? IdleTime;
        await AwaitChangeAsync(due < IdleTime ? due : IdleTime, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return HasChange || due < IdleTime;
    }
}
