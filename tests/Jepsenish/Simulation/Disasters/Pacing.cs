using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Disasters;

/// <summary>Draws, pauses and repetitions in simulated time.</summary>
internal static class Pacing
{
    private static readonly TimeSpan LongestOutage = TimeSpan.FromMinutes(1);

    public static T Pick<T>(this Random random, IReadOnlyList<T> items) => items[random.Next(items.Count)];

    public static bool OneIn(this Random random, int cases) => random.Next(cases) == 0;

    /// <summary>Waits for a drawn number of milliseconds.</summary>
    public static Task SleepAsync(int from, int to) => Ambient.Random.SleepAsync(from, to);

    /// <summary>Waits for a number of milliseconds from another generator than the product's.</summary>
    public static Task SleepAsync(this Random random, int from, int to) =>
        ClientClock.Default.DelayAsync(TimeSpan.FromMilliseconds(random.Next(from, to)), CancellationToken.None);

    /// <summary>Returns the outage that a request has met; null if the request has succeeded.</summary>
    public static async Task<RaftKvException?> TryAsync(Func<Task> request)
    {
        try
        {
            await request();
            return null;
        }
        catch (RaftKvException e) when (e is UnavailableException or OutcomeUnknownException)
        {
            return e;
        }
    }

    /// <summary>Repeats a request until it succeeds. The run fails if the outage lasts.</summary>
    public static async Task RepeatAsync(string subject, Func<Task> request)
    {
        for (var began = Ambient.Time.GetTimestamp(); await TryAsync(request) is { } outage; await SleepAsync(100, 300))
        {
            if (Ambient.Time.GetElapsedTime(began) > LongestOutage)
                throw new SimulationViolationException($"{subject} does not work: {outage.Message}");
        }
    }
}
