using System.Diagnostics;
using System.Runtime.InteropServices;
using RaftKv.Bench.Load;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Start;

/// <summary>
/// The life of three new instances of <c>bench/Service</c>. Each writes from the moment when all are ready, and at the end the leader is
/// killed.
/// </summary>
/// <param name="Duration">Time from the first write until the kill.</param>
/// <param name="Ready">Time from the start of the processes until all were ready.</param>
/// <param name="Writes">The writes of the two other instances.</param>
/// <param name="KilledAt">Timestamp of the kill.</param>
internal sealed record ServiceRun(TimeSpan Duration, TimeSpan Ready, IReadOnlyList<ServiceRun.Write> Writes, long KilledAt)
{
    private static readonly TimeSpan AfterKill = TimeSpan.FromSeconds(1);

    /// <summary>The longest write that ended after the kill, in milliseconds.</summary>
    public double Gap => Writes.Where(write => write.End > KilledAt).Max(write => write.Time.TotalMilliseconds);

    /// <summary>Runs the instances with their data in a new directory, and deletes it.</summary>
    public static async Task<ServiceRun> RunAsync(string program, TimeSpan duration, string directory, CancellationToken cancellation)
    {
        string[] names = ["n1", "n2", "n3"];
        var members = string.Join(' ', names.Zip(LoopbackPorts.Free(names.Length), (name, port) => $"{name}=127.0.0.1:{port}"));
        Directory.CreateDirectory(directory);
        List<WorkerProcess> instances = [.. names.Select(name => new WorkerProcess(name, $"{name} \"{directory}/{name}\" {members}", program))];
        try
        {
            var began = Stopwatch.GetTimestamp();
            await Task.WhenAll(instances.Select(instance => instance.StartAsync())).WaitAsync(cancellation);
            await AskAsync(instances, "leader");
            var ready = Stopwatch.GetElapsedTime(began);
            await AskAsync(instances, "write");
            await Task.Delay(duration, cancellation);

            var leader = (await AskAsync(instances[..1], "leader"))[0];
            var killedAt = Stopwatch.GetTimestamp();
            instances.First(instance => instance.Name == leader).Kill();
            await Task.Delay(AfterKill, cancellation);
            var answers = await AskAsync(instances.Where(instance => instance.Name != leader), "stop");
            List<Write> writes = [.. answers.SelectMany(answer => MemoryMarshal.Cast<byte, Write>(Convert.FromBase64String(answer)).ToArray())];
            return new ServiceRun(duration, ready, writes, killedAt);
        }
        finally
        {
            instances.ForEach(instance => instance.Dispose());
            Directory.Delete(directory, recursive: true);
        }

        Task<string[]> AskAsync(IEnumerable<WorkerProcess> asked, string command) =>
            Task.WhenAll(asked.Select(instance => instance.AskAsync(command))).WaitAsync(cancellation);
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
