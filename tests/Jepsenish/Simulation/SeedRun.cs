using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;

namespace RaftKv.Tests.Jepsenish.Simulation;

/// <summary>Runs seeds on several threads until the number or the time is reached. Each run uses one thread.</summary>
internal sealed class SeedRun(SimulationTally tally, IEnumerable<ulong> seeds, TimeSpan time, int threads, bool stopAtFirst,
    Action<SimulationResult> onResult)
{
    /// <summary>
    /// An event normally takes microseconds. An endless one would use all memory and end the process without a message. <see
    /// cref="WorkLimit"/> stops other endless runs.
    /// </summary>
    private static readonly TimeSpan LongestEvent = TimeSpan.FromMinutes(2);

    private readonly Lock _gate = new();
    private readonly long _started = System.Diagnostics.Stopwatch.GetTimestamp();
    private readonly IEnumerator<ulong> _left = seeds.GetEnumerator();
    private bool _stops;

    /// <summary>Derives the options of a seed.</summary>
    public Func<ulong, SimulationOptions> Draw { get; init; } = SimulationOptions.Draw;

    /// <summary>Returns successive seeds.</summary>
    public static IEnumerable<ulong> Range(ulong from, int count)
    {
        for (var i = 0; i < count; i++)
            yield return from + (ulong)i;
    }

    /// <summary>Returns the next seeds that have a workload.</summary>
    public static IEnumerable<ulong> With(WorkloadKinds workload, ulong from, int count, Func<ulong, SimulationOptions>? draw = null) =>
        Range(from, int.MaxValue).Where(seed => (draw ?? SimulationOptions.Draw)(seed).Workloads.HasFlag(workload)).Take(count);

    /// <summary>Runs all seeds.</summary>
    public void Run()
    {
        var workers = Enumerable.Range(0, threads).Select(_ => new Thread(Work) { IsBackground = true, Name = "seeds" }).ToList();
        workers.ForEach(w => w.Start());
        workers.ForEach(w => w.Join());
    }

    private void Work()
    {
        while (TryTake(out var seed))
        {
            SimulationResult result;
            Scheduler? scheduler = null;
            var seen = -1L;
            using (new Timer(_ => Watch(), null, LongestEvent, LongestEvent))
                result = Simulation.Run(Draw(seed), started: s => scheduler = s);
            lock (_gate)
            {
                tally.Add(result);
                _stops |= stopAtFirst && result.Failure is not null;
                onResult(result);
            }

            void Watch()
            {
                var events = scheduler?.Events ?? 0;
                if (events == seen)
                    Environment.FailFast($"seed {seed} does not end: the simulation stands still in one of its events");
                seen = events;
            }
        }
    }

    private bool TryTake(out ulong seed)
    {
        lock (_gate)
        {
            seed = 0;
            if (_stops || System.Diagnostics.Stopwatch.GetElapsedTime(_started) > time || !_left.MoveNext())
                return false;
            seed = _left.Current;
            return true;
        }
    }
}
