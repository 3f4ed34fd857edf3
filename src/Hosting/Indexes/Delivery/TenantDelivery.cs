using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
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

    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(250), LockTime = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan LongestStay = TimeSpan.FromDays(1);
    private static readonly LockOptions TurnLock = new() { TimeToLive = LockTime, IsBeyondQuota = true };

    private readonly Backoff _pauses = new(FirstPause, subscriber.Options.MaxRetryDelay);
    private volatile TaskCompletionSource _change = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile RecordStore? _store;
    private volatile bool _isListedAsDropped;

    // Marks whose records have failed alone. The batches of a pass leave them out, and they are repeated after the pass.
    private readonly OrderedDictionary<byte[], KeyEntry> _refused = new(BytesComparer.Instance);

    // Place and batch size of the pass, which walks over all marks.
    private string? _continuation;
    private int _size = subscriber.Options.MaxBatchSize;

    // The walk of a resend.
    private int _pageSize = subscriber.Options.MaxBatchSize;
    private bool _hasPageFailed;

    // Place of a resend that a full tenant has refused to store.
    private (long? ResendVersion, string? Continuation) _unstoredPlace;

    // Version of this delivery's latest turn, and the duration of its latest turn without the lock.
    private long _version;
    private TimeSpan _turnTime;

    // Highest version that the receiver may have got, as far as this delivery knows.
    private long _highestVersion;

    // Date of the oldest change that this instance knows as undelivered.
    private long _behindSince = NotBehind;

    public bool HasChange => _change.Task.IsCompleted;

    public TimeSpan Lag => Volatile.Read(ref _behindSince) is var since and not NotBehind
        ? TimeSpan.FromMilliseconds(Math.Max(_store!.Client.WallNow - since, 0)) : TimeSpan.Zero;

    private ClientClock Clock => subscriber.Clock;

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
                    pause = await TryTakeTurnAsync(stop).ConfigureAwait(false) ? TimeSpan.Zero : IdleTime;
                }
                else
                {
                    Volatile.Write(ref _behindSince, NotBehind);
                    await OutlastHighestVersionAsync(stop).ConfigureAwait(false);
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
                if (_store is { } store)
                    NoteBehind(store.Client.WallNow);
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

    /// <summary>Waits for a change until the clocks of all instances have passed the highest version, which a flush would erase.</summary>
    private async Task OutlastHighestVersionAsync(CancellationToken stop)
    {
        var left = _store is { } store ? TimeSpan.FromMilliseconds(DateOf(_highestVersion) - store.Client.WallNow) + IdleTime : TimeSpan.Zero;
        if (left > TimeSpan.Zero)
            await _change.Task.WaitAsync(left < LongestStay ? left : LongestStay, Clock, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Also stores the subscription if the tenant lacks it, and tells the receiver of a tenant that cannot store it.</summary>
    private async Task<bool> HasWorkAsync(CancellationToken stop)
    {
        if (subscriber.Options.TenantFilter?.Invoke(tenant) == false)
            return false;
        var store = _store = subscriber.Open(tenant);
        var stored = new SubscriptionStore(store, subscriber.Name, stop);
        // A turn that begins after the following reads has at least this version.
        var now = store.Client.WallNow * TimeSpan.MicrosecondsPerMillisecond;
        // The tenant may be back already.
        if (_isListedAsDropped && await subscriber.IsDropped(tenant, stop).ConfigureAwait(false))
        {
            await SendEmptyAsync(now, stop).ConfigureAwait(false);
            return false;
        }

        SubscriptionView view;
        try
        {
            view = await stored.ReadAsync().ConfigureAwait(false);
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.NoTenant)
        {
            return false;
        }

        // A restore needs the default tenant empty, so it stores nothing. Another instance may have delivered records that are gone now.
        if (tenant == TenantRecord.Default && !view.IsDefined && store.Cached?.Entry is null && await store.IsEmptyAsync(stop).ConfigureAwait(false))
        {
            await SendEmptyAsync(now, stop).ConfigureAwait(false);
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
        var marks = (await stored.ReadMarksAsync(1, null).ConfigureAwait(false)).Items;
        if (marks.Count > 0)
            NoteBehind(SubscriptionKeys.DateOf(marks[0].Entry));
        return marks.Count > 0 || view.NeedsResend || view.State is not { ResendVersion: null, BehindSince: null };
    }

    /// <summary>Tells the receiver to drop all records of the tenant.</summary>
    private Task SendEmptyAsync(long now, CancellationToken stop)
    {
        var version = _highestVersion = Math.Max(_highestVersion + 1, now);
        NoteBehind(DateOf(now));
        return HandleAsync(() => Task.FromResult(new RawBatch([], [], version, version)), stop);
    }

    /// <summary>Delivers until the tenant is idle, or the stored state has changed. Returns false if another instance has the turn.</summary>
    private async Task<bool> TryTakeTurnAsync(CancellationToken stop)
    {
        var store = _store!;
        HeldLock? held;
        try
        {
            held = await store.Client.TryLockAsync(store.Keys.SubscriptionOf(subscriber.Name).Lock, TurnLock, stop).ConfigureAwait(false);
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.Full)
        {
            // A tenant's access token gets no lock beyond the quota, and only a turn deletes the marks that fill the tenant.
            return await TryDeliverAsync(hasLock: false, stop).ConfigureAwait(false);
        }

        if (held is null)
            return false;
        await using (held.ConfigureAwait(false))
        {
            using var turn = CancellationTokenSource.CreateLinkedTokenSource(stop, held.Lost);
            return await TryDeliverAsync(hasLock: true, turn.Token).ConfigureAwait(false);
        }
    }

    /// <summary>Runs a turn. Without the lock, it has one round, and its version keeps the other instances away for the time of a lock.</summary>
    private async Task<bool> TryDeliverAsync(bool hasLock, CancellationToken turn)
    {
        var stored = new SubscriptionStore(_store!, subscriber.Name, turn);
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
            return hasLock;
        _highestVersion = _version = view.State!.Version;
        NoteBehind(view.State.BehindSince ?? NotBehind);
        var began = Clock.GetTimestamp();
        try
        {
            do
                view = await RunRoundAsync(stored, view, turn).ConfigureAwait(false);
            while (view is not null && hasLock);
            return true;
        }
        catch (Exception e) when (view!.State!.BehindSince is null && _behindSince != NotBehind && !e.IsObstacle() && !turn.IsCancellationRequested)
        {
            // Each write renews the date of its mark, so the next instance would see no lag in busy records.
            await stored.TryStoreAsync(view, view.State with { BehindSince = _behindSince }).ConfigureAwait(false);
            throw;
        }
        finally
        {
            _turnTime = hasLock ? TimeSpan.Zero : Clock.GetElapsedTime(began);
        }
    }

    /// <summary>Delivers a page of marks, and one of a resend. Returns the new view; null if the turn is over.</summary>
    private async Task<SubscriptionView?> RunRoundAsync(SubscriptionStore stored, SubscriptionView view, CancellationToken turn)
    {
        ForgetChange();
        var state = view.State!;
        if (state.ResendVersion is { } resend)
            NoteBehind(DateOf(resend));
        if (await SendMarkedAsync(stored, view, turn).ConfigureAwait(false) is not { } count)
            return null;
        if (state.ResendVersion is not null && (!_hasPageFailed || _continuation is null))
            return await SendPageAsync(stored, view, turn).ConfigureAwait(false);
        if (_continuation is not null)
            return view;
        Volatile.Write(ref _behindSince, NotBehind);
        if (state.BehindSince is not null)
            return await stored.TryStoreAsync(view, state with { BehindSince = null }).ConfigureAwait(false);
        return await AwaitNextPassAsync(isIdle: count == 0, turn).ConfigureAwait(false) ? view : null;
    }

    /// <summary>The other instance gets as long as this one has needed, so that slow batches cannot end each other's turns for ever.</summary>
    private bool IsRecentTurnOfOther(long version) =>
        version != _version && Math.Abs(_store!.Client.WallNow - DateOf(version)) < (LockTime + _turnTime).TotalMilliseconds;

    private static long DateOf(long version) => version / TimeSpan.MicrosecondsPerMillisecond;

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
        KeyEntry[] batch = [.. marks.Items.Where(mark => _refused.Count == 0 || !_refused.ContainsKey(mark.Key.ToArray()))];
        try
        {
            await HandleMarkedAsync(stored, batch, turn).ConfigureAwait(false);
        }
        catch when (batch.Length > 1)
        {
            // The search for a refused record holds up the pass, so its pauses stay short.
            _size = batch.Length / 2;
            _pauses.Reset();
            throw;
        }
        catch when (batch.Length == 1)
        {
            (_refused[batch[0].Key.ToArray()], _continuation, _size) = (batch[0], marks.Continuation, 1);
            throw;
        }

        (_continuation, _size) = (marks.Continuation, Double(_size));
        if (!await TryConfirmAsync(stored, view, batch).ConfigureAwait(false))
            return null;
        while (_continuation is null && _refused.Count > 0)
        {
            // A record that fails again goes to the end, so that each gets its repetition.
            var (key, mark) = _refused.GetAt(0);
            _refused.RemoveAt(0);
            _refused.Add(key, mark);
            await HandleMarkedAsync(stored, [mark], turn).ConfigureAwait(false);
            _refused.Remove(key);
            if (!await TryConfirmAsync(stored, view, [mark]).ConfigureAwait(false))
                return null;
        }

        // Only a pass from the first mark on shows that there is none.
        return isWholePass ? marks.Items.Count : Math.Max(marks.Items.Count, 1);
    }

    private Task HandleMarkedAsync(SubscriptionStore stored, KeyEntry[] marks, CancellationToken turn)
    {
        if (marks.Length == 0)
            return Task.CompletedTask;
        NoteBehind(marks.Min(mark => SubscriptionKeys.DateOf(mark.Entry)));
        return HandleAsync(() => stored.ReadMarkedAsync(marks, _version), turn);
    }

    /// <summary>Deletes the marks of a handled batch. Returns false if the turn is over.</summary>
    private static async Task<bool> TryConfirmAsync(SubscriptionStore stored, SubscriptionView view, KeyEntry[] marks)
    {
        // The receiver ignores this batch if it has got one of a later turn, so the marks must stay then.
        var present = await stored.ReadAsync(followsBatch: marks.Length > 0).ConfigureAwait(false);
        if (!present.IsSameTurn(view))
            return false;
        await stored.DeleteMarksAsync(marks).ConfigureAwait(false);
        return !present.NeedsResend;
    }

    private int Double(int size) => (int)Math.Min(2L * size, subscriber.Options.MaxBatchSize);

    /// <summary>Delivers the next page of a resend. Returns the new view; null if the turn is over.</summary>
    private async Task<SubscriptionView?> SendPageAsync(SubscriptionStore stored, SubscriptionView view, CancellationToken turn)
    {
        var (state, next) = (view.State!, default(string));
        try
        {
            await HandleAsync(ReadAsync, turn).ConfigureAwait(false);
        }
        catch
        {
            (_pageSize, _hasPageFailed) = (Math.Max(_pageSize / 2, 1), true);
            throw;
        }

        (_pageSize, _hasPageFailed) = (Double(_pageSize), false);
        try
        {
            _unstoredPlace = default;
            return await stored.TryStoreAsync(view, state with { Continuation = next, ResendVersion = next is null ? null : state.ResendVersion })
                .ConfigureAwait(false);
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.Full && next is not null)
        {
            _unstoredPlace = (state.ResendVersion, next);
            return view;
        }

        async Task<RawBatch> ReadAsync()
        {
            var place = _unstoredPlace.ResendVersion == state.ResendVersion ? _unstoredPlace.Continuation : state.Continuation;
            var page = await stored.ReadRecordsAsync(_pageSize, place).ConfigureAwait(false);
            next = page.Continuation;
            return new(page.Items, [], state.Version, next is null ? state.ResendVersion : null);
        }
    }

    /// <summary>Reads the records only when the batch has a slot, so waiting tenants hold none in memory.</summary>
    private async Task HandleAsync(Func<Task<RawBatch>> read, CancellationToken turn)
    {
        await subscriber.Slots.WaitAsync(turn).ConfigureAwait(false);
        try
        {
            await subscriber.Handler(_store!, await read().ConfigureAwait(false), turn).ConfigureAwait(false);
            _pauses.Reset();
        }
        finally
        {
            subscriber.Slots.Release();
        }
    }
}
