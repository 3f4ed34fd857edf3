using RaftKv.Engine;
using RaftKv.Tests.Harness.Scheduling;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>
/// Bounds of the wall clocks' influence on times to live. There is none beyond the rate at which log time follows them, unless a leader had
/// to start the log time because no running node had kept it. It then uses the clocks of a majority (docs/inside/time.md).
/// </summary>
internal sealed class WallTime
{
    private const long HalfAMinute = 30_000, Hour = 3_600_000;

    private readonly Cluster _cluster;
    private long _least = long.MaxValue;
    private long _most = long.MinValue;
    private long _begunAt = long.MinValue;
    private bool _wasEvicted;

    public WallTime(Cluster cluster)
    {
        _cluster = cluster;
        Note();
    }

    /// <summary>Maximum difference in nanoseconds between the errors of a majority's clocks at two moments.</summary>
    private long Swing => (_most - _least) * Millisecond;

    /// <summary>Handles a change of wall clocks.</summary>
    public void Note()
    {
        // A leader may know the clocks of any majority: determine the smallest and the greatest possible error.
        var errors = _cluster.Machines.Select(m => m.Clock.Error).Order().ToList();
        var majority = (errors.Count / 2) + 1;
        (_least, _most) = (Math.Min(_least, errors[0]), Math.Max(_most, errors[^majority]));
    }

    /// <summary>Handles a reached marker.</summary>
    public void OnMarker(string marker) => _wasEvicted |= marker == Sometimes.SessionEvicted;

    /// <summary>Handles the start of a log time by a leader.</summary>
    public void OnBegun() => _begunAt = _cluster.Scheduler.Now;

    /// <summary>
    /// Returns the earliest time at which a key requested at <paramref name="asked"/> with a time to live of <paramref name="life"/> may be
    /// gone.
    /// </summary>
    public long EarliestEnd(long asked, long life)
    {
        // One per cent to follow wall clocks, the drift of two monotonic clocks, and rounding to milliseconds.
        var early = (life * 12 / 1000) + (life / 1_000_000 * 3 * _cluster.Options.DriftPerMillion) + (2 * Millisecond);
        // Clock reports may be late or missing when a leader starts the log time. The next leader that starts it then corrects the error,
        // which is at most the duration of the run.
        // If the nodes had time to record their clocks before each stop, nothing is lost.
        return asked + life - early - (_begunAt >= asked && !_cluster.Options.HasLongStops ? Swing + _cluster.Scheduler.Now : 0);
    }

    /// <summary>Returns the latest time until which a key written by <paramref name="done"/> may live, in a run with long stops.</summary>
    public long LatestEnd(long done, long life)
    {
        var late = (life * 12 / 1000) + (life / 1_000_000 * 3 * _cluster.Options.DriftPerMillion);
        // Each stop may add the tolerance of a clock record, and each leader the delay of a heartbeat.
        return done + life + late + (_cluster.Options.Faults.Count * Second);
    }

    /// <summary>Checks that no session was evicted, which takes an hour of log time, unless clocks explain it.</summary>
    public void Check()
    {
        if (_wasEvicted && (_cluster.Options.HasLongStops || Swing < (Hour - HalfAMinute) * Millisecond))
            throw new SimulationViolationException(
                "a session was forgotten as idle for an hour, and no majority of wall clocks has moved by that much");
    }
}
