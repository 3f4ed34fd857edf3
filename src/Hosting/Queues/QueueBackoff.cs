using System.Numerics;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// Slows the workers of a queue while the store refuses them. All pause for a second, in which a quota of operations fills again. Then one
/// worker goes on, and their number doubles each second. Thread-safe.
/// </summary>
/// <remarks>Invariant: a message that is refused for ever comes ever more seldom, and does not hold up others (<c>QueueBackoffTests</c>).</remarks>
internal sealed class QueueBackoff(TimeProvider time)
{
    public static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);

    /// <summary>Number of refused messages at which all are forgotten. Most of them have ended long ago.</summary>
    private const int MaxMessages = 10_000;

    /// <summary>Number of refusals that earlier successes can outweigh.</summary>
    private const int MaxCredit = 32;

    private static readonly TimeSpan LongestDelay = TimeSpan.FromMinutes(5);

    private readonly Lock _gate = new();
    private readonly Dictionary<string, long> _firstRefusals = [];
    private long? _pausedAt;
    private int _credit;

    /// <summary>Returns the time before a worker may take a message; not positive if it may now. Workers count from 0.</summary>
    public TimeSpan WaitOf(int worker)
    {
        lock (_gate)
            return _pausedAt is { } since ? (Pause * (1 + BitOperations.Log2((uint)worker + 1))) - time.GetElapsedTime(since) : TimeSpan.Zero;
    }

    public void PauseTakes()
    {
        lock (_gate)
            _pausedAt = time.GetTimestamp();
    }

    /// <summary>Spares the workers one pause. A queue can serve many tenants, and one that is full or missing must not slow the others.</summary>
    public void NoteSuccess()
    {
        lock (_gate)
            _credit = Math.Min(_credit + 1, MaxCredit);
    }

    /// <summary>Notes that the store has refused the handler of a message. Returns the delay: half the time since its first refusal.</summary>
    public TimeSpan NoteRefusal(string id, Obstacle obstacle)
    {
        lock (_gate)
        {
            if (_firstRefusals.Count == MaxMessages)
                _firstRefusals.Clear();
            var isFirst = _firstRefusals.TryAdd(id, time.GetTimestamp());
            if (obstacle == Obstacle.Throttled || (isFirst && _credit == 0))
                PauseTakes();
            else if (isFirst)
                _credit--;
            return TimeSpan.FromTicks(Math.Clamp(time.GetElapsedTime(_firstRefusals[id]).Ticks / 2, Pause.Ticks, LongestDelay.Ticks));
        }
    }
}
