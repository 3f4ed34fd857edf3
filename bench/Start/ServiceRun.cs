using System.Diagnostics;
using System.Runtime.InteropServices;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Start;

/// <summary>
/// The first seconds of a restarted instance of <c>bench/Service</c>, beside two warm ones. Each instance writes from the moment when it is
/// ready, and at the end the leader is killed.
/// </summary>
/// <param name="Duration">Time from the first write until the kill.</param>
/// <param name="Ready">Time from the start of the restarted process until it was ready.</param>
/// <param name="Writes">The writes of the restarted instance.</param>
/// <param name="KilledAt">Timestamp of the kill.</param>
internal sealed record ServiceRun(TimeSpan Duration, TimeSpan Ready, IReadOnlyList<ServiceRun.Write> Writes, long KilledAt)
{
    private const int MaxAttempts = 5;
    private static readonly TimeSpan AfterKill = TimeSpan.FromSeconds(1);

    /// <summary>The longest write that ended after the kill, in milliseconds.</summary>
    public double Gap => Writes.Where(write => write.End > KilledAt).Max(write => write.Time.TotalMilliseconds);

    /// <summary>Runs the instances with their data in a new directory, and deletes it.</summary>
    public static async Task<ServiceRun> RunAsync(
        string program, TimeSpan warmUp, TimeSpan duration, string directory, CancellationToken cancellation)
    {
        string[] names = ["n1", "n2", "n3"];
        var members = string.Join(' ', names.Zip(LoopbackPorts.Free(names.Length), (name, port) => $"{name}=127.0.0.1:{port}"));
        Directory.CreateDirectory(directory);
        List<WorkerProcess> instances = [.. names.Select(name => new WorkerProcess(name, $"{name} \"{directory}/{name}\" {members}", program))];
        try
        {
            await Task.WhenAll(instances.Select(StartAsync));
            for (var attempt = 0; attempt < MaxAttempts; attempt++)
            {
                await Task.Delay(warmUp, cancellation);
                var leader = await FindLeaderAsync();
                var restarted = instances.Last(instance => instance != leader);
                await AskAsync(restarted, "stop");
                await restarted.StopAsync().WaitAsync(cancellation);
                var ready = await StartAsync(restarted);
                await Task.Delay(duration, cancellation);

                // The restarted instance has to survive.
                leader = await FindLeaderAsync();
                if (leader == restarted)
                    continue;
                var killedAt = Stopwatch.GetTimestamp();
                leader.Kill();
                await Task.Delay(AfterKill, cancellation);
                var writes = Convert.FromBase64String(await AskAsync(restarted, "stop"));
                return new ServiceRun(duration, ready, MemoryMarshal.Cast<byte, Write>(writes).ToArray(), killedAt);
            }

            throw new InvalidOperationException("the restarted instance becomes the leader again and again");
        }
        finally
        {
            instances.ForEach(instance => instance.Dispose());
            Directory.Delete(directory, recursive: true);
        }

        Task<string> AskAsync(WorkerProcess instance, string command) => instance.AskAsync(command).WaitAsync(cancellation);

        async Task<WorkerProcess> FindLeaderAsync() => instances[Array.IndexOf(names, await AskAsync(instances[0], "leader"))];

        async Task<TimeSpan> StartAsync(WorkerProcess instance)
        {
            var began = Stopwatch.GetTimestamp();
            await instance.StartAsync().WaitAsync(cancellation);
            await AskAsync(instance, "leader");
            var ready = Stopwatch.GetElapsedTime(began);
            await AskAsync(instance, "write");
            return ready;
        }
    }

    /// <summary>Returns the latencies of the writes that began between two times after the first, and ended before the kill.</summary>
    public LatencyHistogram Between(TimeSpan from, TimeSpan to)
    {
        var first = Writes.Min(write => write.Start);
        var latencies = new LatencyHistogram();
        foreach (var write in Writes.Where(write => write.End < KilledAt))
        {
            if (Stopwatch.GetElapsedTime(first, write.Start) is var age && age >= from && age < to)
                latencies.Record((long)write.Time.TotalNanoseconds);
        }

        return latencies;
    }

    /// <summary>Timestamps of a write. All processes of a machine have the same clock.</summary>
    internal readonly record struct Write(long Start, long End)
    {
        public TimeSpan Time => Stopwatch.GetElapsedTime(Start, End);
    }
}
