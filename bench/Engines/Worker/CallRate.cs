using System.Diagnostics;

namespace RaftKv.Bench.Engines.Worker;

/// <summary>Repeats a call in a closed loop. Each caller of a blocking engine gets a thread.</summary>
internal static class CallRate
{
    /// <summary>Returns calls a second. Each caller makes at least one call, and the time runs until the last call has ended.</summary>
    public static double Measure(TimeSpan duration, Func<ValueTask> call, int callers, bool isBlocking)
    {
        var isOver = duration == TimeSpan.Zero;
        var options = isBlocking ? TaskCreationOptions.LongRunning : TaskCreationOptions.None;
        using var threads = new Barrier(isBlocking ? callers + 1 : 1);
        var loops = Task.WhenAll(Enumerable.Range(0, callers).Select(_ => Task.Factory.StartNew(LoopAsync, options).Unwrap()));
        threads.SignalAndWait();
        Thread.Sleep(duration);
        Volatile.Write(ref isOver, true);
        var results = loops.GetAwaiter().GetResult();
        var time = Stopwatch.GetElapsedTime(results.Min(loop => loop.Began), results.Max(loop => loop.Ended));
        return results.Sum(loop => loop.Calls) / time.TotalSeconds;

        async Task<(long Calls, long Began, long Ended)> LoopAsync()
        {
            // The creation of threads is not measured.
            if (isBlocking)
                threads.SignalAndWait();
            var (calls, began) = (0L, Stopwatch.GetTimestamp());
            for (; calls == 0 || !Volatile.Read(ref isOver); calls++)
                await call();
            return (calls, began, Stopwatch.GetTimestamp());
        }
    }
}
