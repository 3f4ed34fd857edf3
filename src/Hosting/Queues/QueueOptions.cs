using RaftKv.Engine;

namespace RaftKv.Hosting.Collections;

/// <summary>Options of a queue's workers. They belong to the handle and are not stored, so give all workers the same.</summary>
public sealed class QueueOptions
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    /// <summary>Number of attempts before a message becomes a dead letter; at least 1. Defaults to 5.</summary>
    public int MaxAttempts { get; init => field = Allowed.AtLeast(value, 1); } = 5;

    /// <summary>Time before the second attempt, from 0 to an hour. It doubles up to <see cref="MaxRetryDelay"/>. Defaults to 1 s.</summary>
    public TimeSpan RetryDelay { get; init => field = Allowed.Between(value, TimeSpan.Zero, Hour); } = TimeSpan.FromSeconds(1);

    /// <summary>Maximum time between a failed attempt and the next one, from 0 to a day. Defaults to an hour.</summary>
    public TimeSpan MaxRetryDelay { get; init => field = Allowed.Between(value, TimeSpan.Zero, TimeSpan.FromDays(1)); } = Hour;

    /// <summary>
    /// Time after which others get the messages of a node that has died, from 100 ms to a day. Defaults to 30 s. From the second attempt on,
    /// they get them after up to twice this time, so that a message that ends its process is unlikely to meet the same others again. That needs
    /// at least three attempts, and a worker that runs meanwhile.
    /// </summary>
    public TimeSpan LeaseTime { get; init => field = Allowed.Between(value, TimeSpan.FromMilliseconds(100), TimeSpan.FromDays(1)); } =
        TimeSpan.FromSeconds(30);

    /// <summary>Returns the time between an attempt that has failed and the next one.</summary>
    internal TimeSpan DelayAfter(int attempt) =>
        TimeSpan.FromTicks((long)Math.Min(Math.ScaleB((double)RetryDelay.Ticks, attempt - 1), MaxRetryDelay.Ticks));
}
