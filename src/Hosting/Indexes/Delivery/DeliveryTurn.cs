using System.Runtime.ExceptionServices;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Sends the batches of one turn: refused records, changes, and the pages of a resend. Not thread-safe.</summary>
/// <remarks>
/// Invariant: a batch counts as delivered only if no later turn had begun when its handler returned (<c>SubscriptionTests</c>).
/// Invariant: each batch has a higher version than the one before (<c>ReceiverContractTests</c>).
/// </remarks>
internal sealed class DeliveryTurn(
    Subscriber subscriber, SubscriptionStore stored, SubscriptionView view, DeliveryProgress progress, CancellationToken cancellationToken)
{
    private const int BatchesPerRound = 3;

    private readonly ExpiryTimers _timers = new(stored, cancellationToken);
    private long _nextVersion = view.State!.Version - SubscriptionState.VersionsPerTurn + 1;
    private long _batchBegan;

    // Of the batch that was sent last: the records that can end by themselves, and the date at which they were read.
    private List<KeyEntry> _ending = [];
    private long _readAt;

    /// <summary>The pause that a failed batch asks for; zero if none has failed.</summary>
    public TimeSpan Pause { get; private set; }

    /// <summary>True if the last round has left changes, or pages of a resend, that need not wait.</summary>
    public bool HasMore { get; private set; }

    /// <summary>True if the last round has seen that no change waits.</summary>
    public bool IsIdle { get; private set; }

    private SubscriptionState State => view.State!;

    private long Now => stored.Records.Client.WallNow;

    private RetrySchedule Retries => progress.Retries;

    private bool IsTimerDue => progress.NextExpiry <= Now;

    /// <summary>Sends up to one batch of each kind. Returns false if the turn is over.</summary>
    /// <remarks>A failed change ends the turn, because another instance may reach the receiver.</remarks>
    public async Task<bool> RunRoundAsync()
    {
        progress.NoteBehind(progress.RefusedSince);
        if (State.ResendVersion is { } resend)
            progress.NoteBehind(SubscriptionState.DateOf(resend));
        if (IsTimerDue)
            await FireTimersAsync().ConfigureAwait(false);
        return (progress.RefusedSince is null || !Retries.IsDue || await RetryRefusedAsync().ConfigureAwait(false))
            && await SendChangesAsync().ConfigureAwait(false)
            && (State.ResendVersion is null || await SendPageAsync().ConfigureAwait(false))
            && Pause == TimeSpan.Zero && _nextVersion + BatchesPerRound <= State.Version;
    }

    private async Task<bool> RetryRefusedAsync()
    {
        var marks = await stored.ReadMarksAsync(stored.Keys.Refusals, Retries.Walk.Size, Retries.Walk.Continuation).ConfigureAwait(false);
        var failure = await TrySendAsync(Retries.Walk, marks).ConfigureAwait(false);
        Retries.NoteRetry(marks, isAccepted: failure is null);
        if (failure is null)
            return await TryConfirmAsync(marks.Items, hasRefusals: true).ConfigureAwait(false);
        Retries.Postpone(GiveWay());
        subscriber.Report(stored.Records.Client.Name, failure, Retries.Left);
        return true;
    }

    private async Task<bool> SendChangesAsync()
    {
        var walk = progress.Changes;
        var marks = await stored.ReadMarksAsync(stored.Keys.Changes, walk.Size, walk.Continuation).ConfigureAwait(false);
        IsIdle = walk.Continuation is null && marks.Items.Count == 0;
        // The new value of a record replaces a refused one.
        var refusals = progress.RefusedSince is null ? [] : await stored.ReadRefusalsAsync(marks.Items).ConfigureAwait(false);
        var failure = await TrySendAsync(walk, marks).ConfigureAwait(false);
        HasMore = walk.Continuation is not null || IsTimerDue;
        if (failure is null)
            return await TryConfirmAsync([.. marks.Items, .. refusals], refusals.Count > 0).ConfigureAwait(false);
        NoteFailure(failure);
        if (marks.Items is not [var mark])
            return true;
        try
        {
            var (date, length) = (SubscriptionKeys.DateOf(mark.Entry), SubscriptionKeys.LengthOf(mark.Entry));
            return await TryRefuseAsync(stored.Keys.OwnerOf(mark.Entry), date, length, mark).ConfigureAwait(false);
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.Full)
        {
            // The record was written again, and its new mark stays.
            return true;
        }
    }

    /// <summary>Sends the next page of a resend.</summary>
    private async Task<bool> SendPageAsync()
    {
        var place = progress.UnstoredPlace.ResendVersion == State.ResendVersion ? progress.UnstoredPlace.Continuation : State.Continuation;
        var mayDrop = await MayDropAsync().ConfigureAwait(false);
        var (page, drops, isOver) = (default(RangePage<KeyEntry>)!, false, false);
        var failure = await stored.RetryAsync(() => subscriber.RunPageAsync(ReadAndHandleAsync, cancellationToken)).ConfigureAwait(false);
        if (isOver)
            return false;
        progress.Resend.Advance(page, isAccepted: failure is null);
        HasMore |= page.Continuation is not null || !IsResendHeld();
        progress.HeldResend = null;
        if (failure is not null)
        {
            Retries.Unsettle();
            if (page.Items.Count == 0)
                ExceptionDispatchInfo.Throw(failure);
            NoteFailure(failure);
            if (page.Items is not [var record])
                return true;
            if (!await TryRefuseAsync(record.Key, Now, record.Entry.Value.Length, null).ConfigureAwait(false))
                return false;
        }
        else if (drops)
        {
            return await TryStorePlaceAsync(null).ConfigureAwait(false);
        }

        // The receiver may have ignored the page of a turn that is over.
        if (page.Items.Count > 0 && !await TryStorePlaceAsync(Continuations.Encode(page.Items[^1].Key.Span)).ConfigureAwait(false))
            return false;
        progress.HeldResend = page.Continuation is null ? State.ResendVersion : null;
        return true;

        async Task<Exception?> ReadAndHandleAsync()
        {
            // A held resend has seen the last record. Later ones have marks.
            page = IsResendHeld() ? new() : await stored.ReadRecordsAsync(progress.Resend.Size, place).ConfigureAwait(false);
            drops = page.Continuation is null && mayDrop;
            _readAt = Now;
            // No mark would remember these records if the turn ended after the handler.
            isOver = !await TryStartTimersAsync(
                [.. page.Items.Where(ExpiryTimers.Ends).Select(static record => (record, default(KeyEntry?)))]).ConfigureAwait(false);
            return isOver ? null : await TryHandleAsync(
                () => Task.FromResult(new RawBatch(page.Items, [], BeginBatch(), drops ? State.ResendVersion : null))).ConfigureAwait(false);
        }
    }

    private async Task<bool> TryStorePlaceAsync(string? next)
    {
        try
        {
            progress.UnstoredPlace = default;
            return await TryStoreAsync(next is null ? State.EndResend(Now) : State with { Continuation = next }).ConfigureAwait(false);
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.Full && next is not null)
        {
            progress.UnstoredPlace = (State.ResendVersion, next);
            return true;
        }
    }

    /// <summary>Returns false if the turn is over.</summary>
    private async Task<bool> TryStoreAsync(SubscriptionState state)
    {
        if (await stored.TryStoreAsync(view, state).ConfigureAwait(false) is not { } changed)
            return false;
        view = changed;
        return true;
    }

    /// <summary>Without room for the timers, a resend delivers the end of their records. Returns false if the turn is over.</summary>
    private async Task<bool> TryStartTimersAsync(List<(KeyEntry Record, KeyEntry? Mark)> records)
    {
        try
        {
            progress.NoteTimer(await _timers.StartAsync(records, _readAt).ConfigureAwait(false));
            return true;
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.Full)
        {
            var state = State.WithResendAt(records.Min(each => ExpiryTimers.DateFor(each.Record.Entry, _readAt)), Now);
            return state == State || await TryStoreAsync(state).ConfigureAwait(false);
        }
    }

    /// <summary>Timers without room for their marks wait, because only the delivery of other marks frees it.</summary>
    private async Task FireTimersAsync()
    {
        try
        {
            await _timers.FireAsync(subscriber.Options.MaxBatchSize).ConfigureAwait(false);
            progress.NextExpiry = await _timers.ReadNextAsync().ConfigureAwait(false);
        }
        catch (RaftKvException e) when (Obstacles.Of(e) == Obstacle.Full)
        {
            progress.NextExpiry = Now + (long)DeliveryProgress.GiveWayTime.TotalMilliseconds;
            Pause = Pause > DeliveryProgress.GiveWayTime ? Pause : DeliveryProgress.GiveWayTime;
        }
    }

    /// <summary>Sends marked records, and advances their walk. Returns the handler's exception.</summary>
    private async Task<Exception?> TrySendAsync(BatchWalk walk, RangePage<KeyEntry> marks)
    {
        var isAccepted = false;
        _ending = [];
        try
        {
            progress.NoteBehind(marks.Items.Min(static mark => (long?)SubscriptionKeys.DateOf(mark.Entry)));
            // The repetitions of the read wait without a slot, so a tenant above its quota delays no other.
            var failure = marks.Items.Count == 0 ? null : await stored.RetryAsync(() => TryHandleAsync(ReadAsync)).ConfigureAwait(false);
            isAccepted = failure is null;
            return failure;
        }
        finally
        {
            walk.Advance(marks, isAccepted);
        }

        async Task<RawBatch> ReadAsync() => await stored.ReadMarkedAsync(marks.Items).ConfigureAwait(false) with { Version = BeginBatch() };
    }

    private async Task<Exception?> TryHandleAsync(Func<Task<RawBatch>> read)
    {
        var (batch, failure) = await subscriber.TryHandleAsync(stored.Records, read, cancellationToken).ConfigureAwait(false);
        _ending = [.. batch.Records.Where(ExpiryTimers.Ends)];
        if (failure is not null)
            cancellationToken.ThrowIfCancellationRequested();
        else if (batch.HasKeys)
            progress.NoteAccepted();
        return failure;
    }

    /// <summary>Returns the version of a batch that has been read.</summary>
    private long BeginBatch()
    {
        (_batchBegan, _readAt) = (subscriber.Clock.GetTimestamp(), Now);
        return _nextVersion++;
    }

    private TimeSpan GiveWay() => progress.GiveWayAfter(subscriber.Clock.GetElapsedTime(_batchBegan));

    private bool IsResendHeld() => progress.HeldResend == State.ResendVersion;

    /// <summary>The last batch deletes the copies of refused records. After an outage or a faulty release, these can be all records.</summary>
    private async Task<bool> MayDropAsync()
    {
        if (progress.RefusedSince is null || !IsResendHeld() || !Retries.IsSettled)
            return progress.RefusedSince is null;
        if (!await stored.AreMostRefusedAsync().ConfigureAwait(false))
            return true;
        Retries.Unsettle();
        return false;
    }

    private void NoteFailure(Exception failure)
    {
        Pause = new[] { Pause, subscriber.CountFailure(), GiveWay() }.Max();
        // An obstacle is usual at a change of leader. If it stays, the retries report it.
        if (!failure.IsObstacle())
            subscriber.Report(stored.Records.Client.Name, failure, Pause);
    }

    private async Task<bool> TryRefuseAsync(ReadOnlyMemory<byte> recordKey, long date, int length, KeyEntry? mark)
    {
        if (!await stored.TryRefuseAsync(view, recordKey.ToArray(), date, length, mark).ConfigureAwait(false))
            return false;
        Retries.NoteNewRefusal(isFirst: progress.RefusedSince is null);
        progress.RefusedSince ??= date;
        return true;
    }

    /// <summary>Deletes the marks of an accepted batch, or replaces them by timers. Returns false if the turn is over.</summary>
    private async Task<bool> TryConfirmAsync(IReadOnlyList<KeyEntry> marks, bool hasRefusals)
    {
        // The receiver ignores this batch if it has got one of a later turn, so the marks must stay then.
        var present = await stored.ReadAsync(followsBatch: marks.Count > 0).ConfigureAwait(false);
        if (!present.IsSameTurn(view))
            return false;
        if (_ending.Count > 0 && !await TryStartTimersAsync(FindMarksOfEnding(marks)).ConfigureAwait(false))
            return false;
        await stored.DeleteMarksAsync(marks).ConfigureAwait(false);
        if (hasRefusals)
            progress.RefusedSince = await stored.ReadRefusedSinceAsync().ConfigureAwait(false);
        return !present.NeedsResend;
    }

    /// <summary>Returns the first mark of each delivered record that can end.</summary>
    private List<(KeyEntry Record, KeyEntry? Mark)> FindMarksOfEnding(IReadOnlyList<KeyEntry> marks)
    {
        var records = _ending.ToDictionary(static record => record.Key, KeyComparer.Instance);
        var found = new List<(KeyEntry, KeyEntry?)>();
        foreach (var mark in marks)
        {
            if (records.Remove(stored.Keys.OwnerOf(mark.Entry), out var record))
                found.Add((record, mark));
        }

        return found;
    }
}
