using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Indexes;

/// <summary>What an instance remembers between its turns in a tenant. Its loss costs only repetitions. Only the lag is thread-safe.</summary>
internal sealed class DeliveryProgress(ClientClock clock, SubscriptionOptions options)
{
    private const long Never = long.MaxValue;
    private const int MaxPauseFactor = 6;

    private static readonly TimeSpan LongestFailure = TimeSpan.FromSeconds(10);

    private long _behindSince = Never;
    private int _failures;
    private long? _failingSince;

    /// <summary>A pause in which an idle turn ends, and another instance finds the lock free.</summary>
    public static TimeSpan GiveWayTime { get; } = TimeSpan.FromSeconds(5);

    /// <summary>Pauses after the failures that no record is to blame for.</summary>
    public Backoff Pauses { get; } = new(SubscriptionOptions.FirstRetryDelay, options.MaxRetryDelay);

    public BatchWalk Changes { get; } = new(options.MaxBatchSize);

    /// <summary>Only its size counts, because the place of a resend is stored.</summary>
    public BatchWalk Resend { get; } = new(options.MaxBatchSize);

    public RetrySchedule Retries { get; } = new(clock, options);

    /// <summary>Place of a resend that a full tenant has refused to store.</summary>
    public (long? ResendVersion, string? Continuation) UnstoredPlace { get; set; }

    /// <summary>Date of the first timer; null if none is known.</summary>
    public long? NextExpiry { get; set; }

    /// <summary>Version of the resend whose last batch waits for the refused records.</summary>
    public long? HeldResend { get; set; }

    /// <summary>Date of a refused change; null if none is known.</summary>
    public long? RefusedSince { get; set; }

    /// <summary>Date of the oldest change that this instance knows as undelivered.</summary>
    public long? BehindSince => Volatile.Read(ref _behindSince) is var since and not Never ? since : null;

    /// <summary>Returns the time until refused records or timers are due; null if there are none.</summary>
    public TimeSpan? TimeUntilDue(long now)
    {
        var retry = RefusedSince is null ? default(TimeSpan?) : Retries.Left;
        var expiry = NextExpiry is { } date ? TimeSpan.FromMilliseconds(Math.Clamp(date - now, 0, int.MaxValue)) : default(TimeSpan?);
        return new[] { retry, expiry }.Min();
    }

    public void NoteTimer(long? date) => NextExpiry = new[] { NextExpiry, date }.Min();

    public void NoteBehind(long? date) => Volatile.Write(ref _behindSince, Math.Min(_behindSince, date ?? Never));

    /// <summary>Forgets all changes but the refused ones.</summary>
    public void NoteCaughtUp() =>
        Volatile.Write(ref _behindSince, RefusedSince is { } since ? Math.Min(since, Retries.OldestDate) : Never);

    public void NoteAccepted()
    {
        (_failingSince, _failures) = (null, 0);
        Pauses.Reset();
        Retries.NoteReceiverWorks();
    }

    /// <summary>Counts a failed batch, and returns the pause that leaves room to other tenants and instances.</summary>
    /// <remarks>A slow failure has held a slot that all tenants share. And after a while, only this instance may lack the receiver.</remarks>
    public TimeSpan GiveWayAfter(TimeSpan handlerTime)
    {
        var pause = handlerTime * _failures < options.MaxRetryDelay ? handlerTime * _failures : options.MaxRetryDelay;
        _failures = Math.Min(_failures + 1, MaxPauseFactor);
        if (clock.GetElapsedTime(_failingSince ??= clock.GetTimestamp()) < LongestFailure)
            return pause;
        _failingSince = null;
        return pause > GiveWayTime ? pause : GiveWayTime;
    }
}
