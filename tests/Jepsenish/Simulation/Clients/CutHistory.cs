using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>Writes of keys that are written once, and the keys that each cut contains.</summary>
internal sealed class CutHistory
{
    private readonly List<Write> _writes = [];
    private readonly List<(long Start, long End, HashSet<string> Keys)> _cuts = [];

    public Write Begin(string[] keys, long now)
    {
        var write = new Write(keys, now);
        _writes.Add(write);
        return write;
    }

    public void Add(long start, long end, HashSet<string> keys) => _cuts.Add((start, end, keys));

    /// <exception cref="SimulationViolationException">A cut is not the state of all groups at one moment.</exception>
    public void Check()
    {
        foreach (var (start, end, keys) in _cuts)
        {
            // The cut lies behind the start of every write that it contains, so also behind all writes that ended before.
            var moment = _writes.Where(w => w.Keys.Any(keys.Contains)).Select(w => w.Start).Append(start).Max();
            foreach (var write in _writes)
            {
                var present = write.Keys.Count(keys.Contains);
                var problem = present > 0 && present < write.Keys.Length ? "has only a part of"
                    : present == 0 && write.Outcome == EventType.Ok && write.End < moment ? "misses"
                    : present > 0 && write.Start > end ? "has the later write"
                    : present > 0 && write.Outcome == EventType.Fail ? "has the write without effect"
                    : null;
                if (problem is not null)
                    throw new SimulationViolationException(
                        $"the cut from {start} to {end}, not before {moment}, {problem} {write}");
            }

            if (_cuts.Find(c => c.Start > end && !keys.IsSubsetOf(c.Keys)) is { Keys: not null } later)
                throw new SimulationViolationException(
                    $"the cut from {start} to {end} has {string.Join(", ", keys.Except(later.Keys))}, which the later one from {later.Start} misses");
        }
    }

    /// <summary>One write or transaction.</summary>
    internal sealed class Write(string[] keys, long start)
    {
        public string[] Keys => keys;

        public long Start => start;

        /// <summary>Time of the reply.</summary>
        public long End { get; set; } = long.MaxValue;

        public EventType Outcome { get; set; } = EventType.Info;

        public override string ToString() => $"{string.Join(" + ", keys)} from {start} to {End}: {Outcome}";
    }
}
