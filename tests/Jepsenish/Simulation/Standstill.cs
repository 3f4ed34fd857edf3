using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation;

/// <summary>Times in which no machine ran. Those longer than an election timeout must not count against the time to live of a lock.</summary>
internal sealed class Standstill(Scheduler scheduler, long electionTimeout)
{
    // A leader measures its delay from its next heartbeat.
    private readonly long _tolerated = electionTimeout + (electionTimeout / 12);
    private readonly List<(long From, long Until)> _times = [];

    /// <summary>All machines stand still from now on.</summary>
    public void Begin(long time) => _times.Add((scheduler.Now, scheduler.Now + time));

    /// <summary>A machine runs again, perhaps earlier than planned.</summary>
    public void End()
    {
        for (var i = 0; i < _times.Count; i++)
            _times[i] = (_times[i].From, Math.Min(_times[i].Until, Math.Max(_times[i].From, scheduler.Now)));
    }

    /// <summary>Returns the time since <paramref name="start"/> in which no machine ran, without short pauses.</summary>
    public long Since(long start) =>
        _times.Where(t => t.Until - t.From > _tolerated).Sum(t => Math.Max(0, Math.Min(t.Until, scheduler.Now) - Math.Max(t.From, start)));
}
