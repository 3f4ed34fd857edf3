using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>
/// Delivers the changes of one tenant, in turns under a lock. Only <see cref="Notify"/>, <see cref="HasChange"/> and <see cref="Lag"/> are
/// thread-safe. See docs/inside/subscriptions.md.
/// </summary>
/// <remarks>Invariant: a batch counts as delivered only if no later turn had begun when its handler returned (<c>SubscriptionTests</c>).</remarks>
internal sealed class TenantDelivery(Subscriber subscriber, string tenant)
{
    private const long NotBehind = long.MaxValue;

    /// <summary>Time for which the next batch collects changes, and for which an idle turn keeps its lock.</summary>
    private static readonly TimeSpan CollectTime = TimeSpan.FromMilliseconds(50), IdleTime = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(250);
    private static readonly LockOptions TurnLock = new() { TimeToLive = TimeSpan.FromSeconds(10), IsBeyondQuota = true };

    private readonly Backoff _pauses = new(FirstPause, subscriber.Options.MaxRetryDelay);
    private volatile TaskCompletionSource _change = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile RecordStore? _store;

    // A pass walks over all marks. It goes on behind a failed batch, and the batches shrink, so one refused record holds up no others.
    private string? _continuation;
    private bool _hasPassFailed;
    private int _size = subscriber.Options.MaxBatchSize;

    // Date of the oldest change that this instance knows as undelivered.
    private long _behindSince = NotBehind;

    public bool HasChange => _change.Task.IsCompleted;

    public TimeSpan Lag => Volatile.Read(ref _behindSince) is var since and not NotBehind
        ? TimeSpan.FromMilliseconds(Math.Max(_store!.Client.WallNow - since, 0)) : TimeSpan.Zero;

    private ClientClock Clock => subscriber.Clock;

    public void Notify() => _change.TrySetResult();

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
                    pause = await TryTakeTurnAsync(stop).ConfigureAwait(false) ? TimeSpan.Zero : IdleTime;
                }
                else
                {
                    if (subscriber.TryRemove(tenant))
                        return;
                    pause = CollectTime;
                }

                Volatile.Write(ref _behindSince, NotBehind);
            }
#pragma warning disable CA1031 // the handler can throw anything, and gets the records again
            catch (Exception e)
#pragma warning restore CA1031
            {
                pause = _pauses.Next();
                // A single failure is usual at a change of leader or a restore.
                if (!stop.IsCancellationRequested && (pause > FirstPause || !(e.IsObstacle() || e is OperationCanceledException)))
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

    private void NoteBehind(long date) => Volatile.Write(ref _behindSince, Math.Min(_behindSince, date));

    /// <summary>Also stores the subscription if the tenant lacks it.</summary>
    private async Task<bool> HasWorkAsync(CancellationToken stop)
    {
        if (subscriber.Options.TenantFilter?.Invoke(tenant) == false)
            return false;
        var store = _store = subscriber.Open(tenant);
        var stored = new SubscriptionStore(store, subscriber.Name, stop);
        try
        {
            var (view, isDefault) = (await stored.ReadAsync().ConfigureAwait(false), tenant == TenantRecord.Default);
            // A restore needs the default tenant empty.
            if (isDefault && !view.IsDefined && store.Cached?.Entry is null && await store.IsEmptyAsync(stop).ConfigureAwait(false))
            {
                subscriber.WasDefaultEmpty = true;
                return false;
            }

            if (!view.IsDefined || (isDefault && subscriber.WasDefaultEmpty))
            {
                await store.ResendAsync(subscriber.Name, adds: true, stop).ConfigureAwait(false);
                if (isDefault)
                    subscriber.WasDefaultEmpty = false;
                return true;
            }

            return view.NeedsResend || view.State!.ResendVersion is not null
                || (await stored.ReadMarksAsync(1, null).ConfigureAwait(false)).Items.Count > 0;
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.NoTenant)
        {
            return false;
        }
    }

    /// <summary>Delivers until the tenant is idle, or the stored state has changed. Returns false if another instance has the turn.</summary>
    private async Task<bool> TryTakeTurnAsync(CancellationToken stop)
    {
        var store = _store!;
        if (await store.Client.TryLockAsync(store.Keys.SubscriptionOf(subscriber.Name).Lock, TurnLock, stop).ConfigureAwait(false) is not { } held)
            return false;
        await using (held.ConfigureAwait(false))
        {
            using var turn = CancellationTokenSource.CreateLinkedTokenSource(stop, held.Lost);
            var stored = new SubscriptionStore(store, subscriber.Name, turn.Token);
            var view = await stored.BeginTurnAsync().ConfigureAwait(false);
            while (view is not null)
            {
                ForgetChange();
                if (view.State!.ResendVersion is { } resend)
                    NoteBehind(resend / TimeSpan.MicrosecondsPerMillisecond);
                if (await SendMarkedAsync(stored, view, turn.Token).ConfigureAwait(false) is not { } count)
                    break;
                if (view.State.ResendVersion is not null)
                    view = await SendPageAsync(stored, view, turn.Token).ConfigureAwait(false);
                else if (_continuation is null && !await AwaitNextPassAsync(isIdle: count == 0, turn.Token).ConfigureAwait(false))
                    break;
            }
        }

        return true;
    }

    /// <summary>Returns false if no change has come.</summary>
    private async Task<bool> AwaitNextPassAsync(bool isIdle, CancellationToken turn)
    {
        if (isIdle)
        {
            await _change.Task.WaitAsync(IdleTime, Clock, turn).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return HasChange;
        }

        await Clock.DelayAsync(CollectTime, turn).ConfigureAwait(false);
        return true;
    }

    /// <summary>Delivers the next marked records, and returns their number; null if the turn is over.</summary>
    private async Task<int?> SendMarkedAsync(SubscriptionStore stored, SubscriptionView view, CancellationToken turn)
    {
        var (marks, isWholePass) = (await stored.ReadMarksAsync(_size, _continuation).ConfigureAwait(false), _continuation is null);
        var hasFailed = _hasPassFailed && !isWholePass;
        (_continuation, _hasPassFailed) = (marks.Continuation, true);
        if (marks.Items.Count > 0)
        {
            NoteBehind(marks.Items.Min(mark => SubscriptionKeys.DateOf(mark.Entry)));
            await HandleAsync(marks.Items.Count, () => stored.ReadMarkedAsync(marks.Items, view.State!.Version), turn).ConfigureAwait(false);
        }

        // The receiver ignores this batch if it has got one of a later turn, so the marks must stay then.
        if (await stored.ReadAsync().ConfigureAwait(false) != view)
            return null;
        await stored.DeleteMarksAsync(marks.Items).ConfigureAwait(false);
        _hasPassFailed = hasFailed;
        if (_continuation is null && !hasFailed && view.State!.ResendVersion is null)
            Volatile.Write(ref _behindSince, NotBehind);
        // Only a pass from the first mark on shows that there is none.
        return isWholePass ? marks.Items.Count : Math.Max(marks.Items.Count, 1);
    }

    /// <summary>Delivers the next page of a resend. Returns the new view; null if the turn is over.</summary>
    private async Task<SubscriptionView?> SendPageAsync(SubscriptionStore stored, SubscriptionView view, CancellationToken turn)
    {
        var (state, next) = (view.State!, default(string));
        await HandleAsync(_size, ReadAsync, turn).ConfigureAwait(false);
        return await stored.TryStoreAsync(view, state with { Continuation = next, ResendVersion = next is null ? null : state.ResendVersion })
            .ConfigureAwait(false);

        async Task<RawBatch> ReadAsync()
        {
            var page = await stored.ReadRecordsAsync(_size, state.Continuation).ConfigureAwait(false);
            next = page.Continuation;
            return new(page.Items, [], state.Version, next is null ? state.ResendVersion : null);
        }
    }

    /// <summary>Reads the records only when the batch has a slot, so waiting tenants hold none in memory.</summary>
    private async Task HandleAsync(int count, Func<Task<RawBatch>> read, CancellationToken turn)
    {
        await subscriber.Slots.WaitAsync(turn).ConfigureAwait(false);
        try
        {
            await subscriber.Handler(_store!, await read().ConfigureAwait(false), turn).ConfigureAwait(false);
            _size = Math.Min(_size * 2, subscriber.Options.MaxBatchSize);
            _pauses.Reset();
        }
        catch
        {
            _size = Math.Max(count / 2, 1);
            throw;
        }
        finally
        {
            subscriber.Slots.Release();
        }
    }
}
