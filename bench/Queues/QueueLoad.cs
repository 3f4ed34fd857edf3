using System.Diagnostics;
using RaftKv.Bench.Load;

namespace RaftKv.Bench.Queues;

/// <summary>The loads on a queue. Each ends when all its messages are completed, and checks that each was handled exactly once.</summary>
internal static class QueueLoad
{
    /// <summary>Enough to keep the workers busy while the producers pause.</summary>
    private const int BacklogPerWorker = 64;

    /// <summary>Time for a worker to complete a message and to wait again.</summary>
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(5);

    /// <summary>Time for the last messages. It exceeds a lease, so that a repeated message is reported as such.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    /// <summary>Returns the messages a second, from the first call that enqueues to the last completion.</summary>
    public static Task<double> MeasureRateAsync(IMeasuredQueue queue, int workers, TimeSpan duration, CancellationToken cancellation) =>
        WithWorkersAsync(queue, duration, async (ledger, limit) =>
        {
            var clock = Stopwatch.StartNew();
            await Task.WhenAll(Enumerable.Range(0, workers).Select(ProduceAsync));
            await DrainAsync(queue, limit);
            return ledger.Count / clock.Elapsed.TotalSeconds;

            async Task ProduceAsync(int producer)
            {
                while (clock.Elapsed < duration)
                {
                    if (ledger.Backlog < BacklogPerWorker * workers)
                        await queue.EnqueueAsync(producer, ledger.Create(), limit);
                    else
                        await Task.Delay(1, limit);
                }
            }
        }, cancellation);

    /// <summary>Returns the times from the call that enqueues to the start of the handler. The producers take turns.</summary>
    public static Task<LatencyHistogram> MeasureHandOverAsync(IMeasuredQueue queue, int workers, TimeSpan duration, CancellationToken cancellation) =>
        WithWorkersAsync(queue, duration, async (ledger, limit) =>
        {
            var (times, clock) = (new LatencyHistogram(), Stopwatch.StartNew());
            for (var i = 0; i == 0 || clock.Elapsed < duration; i++)
            {
                await Task.Delay(Pause, limit);
                var (message, handled) = (ledger.Create(), ledger.NextCatchUpAsync());
                var began = Stopwatch.GetTimestamp();
                await queue.EnqueueAsync(i % workers, message, limit);
                times.Record((long)Stopwatch.GetElapsedTime(began, await handled.WaitAsync(limit)).TotalNanoseconds);
            }

            await DrainAsync(queue, limit);
            return times;
        }, cancellation);

    private static async Task DrainAsync(IMeasuredQueue queue, CancellationToken limit)
    {
        while (!await queue.IsEmptyAsync(limit))
            await Task.Delay(1, limit);
    }

    private static async Task<T> WithWorkersAsync<T>(IMeasuredQueue queue, TimeSpan duration, Func<MessageLedger, CancellationToken, Task<T>> load,
        CancellationToken cancellation)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        limit.CancelAfter(duration + Patience);
        var ledger = new MessageLedger();
        var working = queue.ProcessAsync(ledger.Handle, limit.Token);
        T result;
        try
        {
            await Task.Delay(Pause * 10, limit.Token);
            result = await load(ledger, limit.Token);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new TimeoutException($"the queue did not become empty; {ledger.Backlog} of {ledger.Count} messages were not handled");
        }
        finally
        {
            await limit.CancelAsync();
            await working;
        }

        ledger.Check();
        return result;
    }
}
