using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>Decides when the refused records of a tenant are sent again. A pass sends each of them once. Not thread-safe.</summary>
internal sealed class RetrySchedule(ClientClock clock, SubscriptionOptions options)
{
    private readonly Backoff _passes = new(SubscriptionOptions.FirstRetryDelay, options.MaxRetryDelay);
    private (long Start, TimeSpan Length) _pause = (clock.GetTimestamp(), TimeSpan.Zero);
    private long _failures;
    private bool _isPassInDoubt;
    private (long LastPass, long ThisPass) _oldest = (long.MaxValue, long.MaxValue);

    public BatchWalk Walk { get; } = new(options.MaxBatchSize);

    /// <summary>Time until the next batch is due.</summary>
    public TimeSpan Left => _pause.Length - clock.GetElapsedTime(_pause.Start) is { Ticks: > 0 } left ? left : TimeSpan.Zero;

    /// <summary>Date of the oldest refusal that has failed again in this pass or the last one.</summary>
    public long OldestDate => Math.Min(_oldest.LastPass, _oldest.ThisPass);

    public bool IsDue => Left == TimeSpan.Zero;

    /// <summary>True if the receiver has refused the whole last pass, so that no record is left over from an outage that has ended.</summary>
    public bool IsSettled { get; private set; }

    /// <summary>Lets the next pass begin soon, because most failures are brief.</summary>
    public void NoteNewRefusal(bool isFirst)
    {
        _passes.Reset();
        if (isFirst)
            _oldest = (long.MaxValue, long.MaxValue);
        if (isFirst || Left > SubscriptionOptions.FirstRetryDelay)
            _pause = (clock.GetTimestamp(), SubscriptionOptions.FirstRetryDelay);
    }

    /// <summary>Lets the next batch wait at least for a time.</summary>
    public void Postpone(TimeSpan time)
    {
        if (time > Left)
            _pause = (clock.GetTimestamp(), time);
    }

    /// <summary>Call it for each batch of the tenant that the receiver accepts.</summary>
    public void NoteReceiverWorks() => _failures = 0;

    /// <summary>Requires another whole pass for <see cref="IsSettled"/>.</summary>
    public void Unsettle() => (IsSettled, _isPassInDoubt) = (false, Walk.Continuation is not null);

    /// <summary>Plans the next batch, after <see cref="Walk"/> has advanced.</summary>
    public void NoteRetry(RangePage<KeyEntry> page, bool isAccepted)
    {
        _pause = (clock.GetTimestamp(), isAccepted ? TimeSpan.Zero : options.PauseAfter(++_failures));
        if (!isAccepted && page.Items is [var refusal])
            _oldest.ThisPass = Math.Min(_oldest.ThisPass, SubscriptionKeys.DateOf(refusal.Entry));
        if (isAccepted && page.Items.Count > 0)
        {
            (IsSettled, _isPassInDoubt) = (false, true);
            _passes.Reset();
        }

        if (page.Continuation is null && (isAccepted || page.Items.Count == 1))
        {
            (IsSettled, _isPassInDoubt) = (!_isPassInDoubt, false);
            (_oldest, _failures) = ((_oldest.ThisPass, long.MaxValue), 0);
            Postpone(_passes.Next());
        }
    }
}
