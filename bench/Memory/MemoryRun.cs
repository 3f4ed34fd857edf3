using System.Diagnostics;
using System.Globalization;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Memory;

/// <summary>The steps of <see cref="MemoryCommand"/>. Each prints a line.</summary>
/// <param name="program">The host raftkv.</param>
/// <param name="directory">An empty directory for the nodes and the backup.</param>
/// <param name="container">Bytes that .NET takes for the size of the nodes' container; null for no limit.</param>
/// <param name="cancellation">Ends the run.</param>
internal sealed class MemoryRun(string program, string directory, long? container, CancellationToken cancellation)
{
    private readonly MemoryLoad _load = new();
    private long _peak;

    /// <summary>Returns false if the resident memory of a node has exceeded the container.</summary>
    public async Task<bool> RunAsync(long writes)
    {
        using var node = CreateNode("first");
        await StartAsync(node, "empty start");
        await LoadAsync(node, Path.Combine(directory, "first", node.Id), writes);
        if (container is null)
        {
            await _load.CheckAsync(node, cancellation);
            return true;
        }

        // The restart has entries to replay. The backup then runs in a process that has seen writes too.
        node.Process.Kill();
        await StartAsync(node, "restart after kill -9");
        await _load.CheckAsync(node, cancellation);
        await _load.WriteAsync(node, writes / 10, cancellation);
        await RunClientAsync(node, "backup");
        Report(node, "more writes, backup");
        node.Process.Kill();

        using var empty = CreateNode("second");
        await StartAsync(empty, "empty start");
        await RunClientAsync(empty, "restore");
        await _load.CheckAsync(empty, cancellation);
        Report(empty, "restore");
        var fits = _peak <= container;
        Console.WriteLine($"all values are right; the peak of {_peak >> 20} MiB {(fits ? "fits into" : "exceeds")} {container >> 20} MiB");
        return fits;
    }

    private RaftKvServer CreateNode(string name)
    {
        var node = RaftKvServer.Cluster(program, 1, Directory.CreateDirectory(Path.Combine(directory, name)).FullName)[0];
        if (container is { } bytes)
        {
            node.Process.Variables["DOTNET_GCTotalPhysicalMemory"] = bytes.ToString("x", CultureInfo.InvariantCulture);
            node.Process.Variables["DOTNET_GCHeapHardLimit"] = (bytes / 4 * 3).ToString("x", CultureInfo.InvariantCulture);
        }

        return node;
    }

    private async Task StartAsync(RaftKvServer node, string step)
    {
        node.Process.Start();
        await ServerProcess.UntilAsync("the node is ready", () => node.IsReadyAsync(cancellation), [node.Process], cancellation);
        Report(node, step);
    }

    private async Task LoadAsync(RaftKvServer node, string data, long writes)
    {
        var writing = _load.WriteAsync(node, writes, cancellation);
        var sizes = new List<(long Log, long All)>();
        do
        {
            await Task.WhenAny(writing, Task.Delay(500, cancellation));
            sizes.Add((await MeasureDiskAsync(Path.Combine(data, "wal")), await MeasureDiskAsync(data)));
        }
        while (!writing.IsCompleted);
        await writing;
        Report(node, $"{writes} writes");
        Console.WriteLine($"{"data directory",-22} {sizes[^1].All >> 20} MiB, peak {sizes.Max(s => s.All) >> 20} MiB; "
            + $"its log {sizes[^1].Log >> 20} MiB, peak {sizes.Max(s => s.Log) >> 20} MiB");
        await Task.Delay(TimeSpan.FromSeconds(5), cancellation);
        Console.WriteLine($"{"five seconds later",-22} {await MeasureDiskAsync(data) >> 20} MiB; "
            + $"its log {await MeasureDiskAsync(Path.Combine(data, "wal")) >> 20} MiB");
    }

    /// <summary>Returns the allocated bytes: the store's files have holes. A file that vanishes meanwhile is no error.</summary>
    private async Task<long> MeasureDiskAsync(string path)
    {
        using var du = Process.Start(new ProcessStartInfo("du", ["-sk", path]) { RedirectStandardOutput = true, RedirectStandardError = true })!;
        return long.Parse((await du.StandardOutput.ReadToEndAsync(cancellation)).Split('\t')[0], CultureInfo.InvariantCulture) << 10;
    }

    private Task<string> RunClientAsync(RaftKvServer node, string command) => ProgramRun.OutputAsync(
        new ProcessStartInfo(program, [command, Path.Combine(directory, "backups"), "--endpoint", $"127.0.0.1:{node.HttpPort}"]), cancellation);

    private void Report(RaftKvServer node, string step)
    {
        var resident = node.Process.ResidentBytes;
        var peak = node.Process.PeakResidentBytes;
        _peak = Math.Max(_peak, peak);
        Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
            $"{step,-22} resident {resident >> 20} MiB, peak {peak >> 20} MiB; {node.Process.ProcessorSeconds:F1} s of processor time"));
    }
}
