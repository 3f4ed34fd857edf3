using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting.Remote;

/// <summary>The log times that nodes have reported, continued by the client's monotonic clock. Thread-safe.</summary>
internal sealed class GroupTimes(IClock clock)
{
    private readonly Dictionary<uint, (long Offset, long WallLead)> _times = [];

    private long Milliseconds => clock.Now / 1_000_000;

    public void Set(uint group, GroupTime time)
    {
        if (time.Now == 0)
            return;
        lock (_times)
            _times[group] = (time.Now - Milliseconds, time.WallLead);
    }

    public GroupTime Of(uint group)
    {
        lock (_times)
            return _times.TryGetValue(group, out var time) ? new GroupTime(time.Offset + Milliseconds, time.WallLead) : default;
    }
}
