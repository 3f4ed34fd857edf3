namespace RaftKv.Consensus.Groups.Clock;

/// <summary>
/// The time of a shard, and the time for which its thread stood still because the process or the machine was stopped.
/// In monotonic nanoseconds. Used by that thread.
/// </summary>
/// <param name="tolerated">A delay up to this length does not count as a standstill.</param>
/// <param name="nextDeadline">Returns the time of the next turn if no event arrives.</param>
internal sealed class ShardTime(IClock clock, long tolerated, Func<long> nextDeadline)
{
    /// <summary>Multiple of the tolerated delay within which the connection to a lost peer is closed, with a wide margin.</summary>
    private const int DelaysToNoticeLoss = 20;

    /// <summary>Time of the last update.</summary>
    public long Now { get; private set; } = clock.Now;

    /// <summary>
    /// Sum of all standstills. Each one counts from the last turn before it, because the thread may have slept when it began.
    /// </summary>
    public long StandstillTime { get; private set; }

    /// <summary>End of the latest standstill, or the start of the shard.</summary>
    public long AwakeSince { get; private set; } = clock.Now;

    /// <summary>True while a peer that was lost in the latest standstill may still seem connected.</summary>
    public bool HasJustWoken => Now - AwakeSince <= DelaysToNoticeLoss * tolerated;

    /// <summary>Updates the time when a turn begins. The thread may have slept until then.</summary>
    public void BeginTurn() => Update(isAwake: false);

    /// <summary>Updates the time within a turn.</summary>
    public void Update() => Update(isAwake: true);

    private void Update(bool isAwake)
    {
        var now = clock.Now;
        if (now - Now > tolerated)
        {
            var late = now - (isAwake ? Now : Math.Max(Now, nextDeadline()));
            if (late > tolerated)
                (StandstillTime, AwakeSince) = (StandstillTime + now - Now, now);
        }

        Now = now;
    }
}
