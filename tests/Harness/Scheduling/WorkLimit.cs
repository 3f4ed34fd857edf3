using System.Text;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>
/// Fails a run that does far more work than any healthy cluster. A defect can propose an entry or change a record endlessly while simulated
/// time hardly advances, and the run would take hours to fail.
/// </summary>
/// <remarks>Work is counted in events and record accesses, not in real time, so a run ends in the same way on a busy machine.</remarks>
internal sealed class WorkLimit(Scheduler scheduler)
{
    /// <summary>Maximum number of events and record accesses per simulated second.</summary>
    public const int MostInASecond = 3_000_000;

    /// <summary>Maximum number of events in a run, for endless repetitions during which time advances.</summary>
    public const int MostEvents = 20_000_000;

    private long _second;
    private int _events;
    private int _accesses;

    /// <summary>Replaces <see cref="MostEvents"/> for a run of many hours.</summary>
    public long MaxEvents { get; set; } = MostEvents;

    private bool IsExceeded => _events + _accesses > MostInASecond;

    /// <summary>Counts an event.</summary>
    public void OnEvent()
    {
        BeginSecond();
        _events++;
        if (IsExceeded)
            throw new SimulationViolationException(Describe());
        if (scheduler.Events > MaxEvents)
            throw new SimulationViolationException($"endless: more than {MaxEvents} events in one run");
    }

    /// <summary>Counts an access to a record.</summary>
    public void OnAccess(ulong node, uint group, ReadOnlySpan<byte> key)
    {
        BeginSecond();
        _accesses++;
        if (IsExceeded)
            throw new SimulationViolationException(
                $"{Describe()}; the last record was \"{Encoding.UTF8.GetString(key)}\" of group {group} on node {node}");
    }

    private void BeginSecond()
    {
        var second = scheduler.Now / SimulatedTime.Second;
        if (second != _second)
            (_second, _events, _accesses) = (second, 0, 0);
    }

    private string Describe() => $"endless: {_events} events and {_accesses} accesses to records in one simulated second";
}
