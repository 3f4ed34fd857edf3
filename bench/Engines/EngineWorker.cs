using System.Diagnostics;
using System.Globalization;
using RaftKv.Bench.Processes;
using static RaftKv.Bench.Engines.EngineResults;

namespace RaftKv.Bench.Engines;

/// <summary>The process of one engine, with a new data directory. Disposing ends the process and deletes the data.</summary>
internal sealed class EngineWorker : IDisposable
{
    public const int KeyBytes = 16, UsualValueBytes = 256;

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-engines-").FullName;
    private readonly WorkerProcess _process;
    private readonly CancellationToken _cancellation;

    /// <summary>Prepares the process. A budget of 0 is RaftKv's default.</summary>
    public EngineWorker(string engine, string program, int keys, int valueBytes, long budgetBytes, CancellationToken cancellation)
    {
        var arguments = $"{(engine == Previous ? Ours : engine)} \"{_directory}\" {keys} {LoopbackPorts.Free(1)[0]} {valueBytes} {budgetBytes}";
        _process = new WorkerProcess(engine, arguments, program);
        _cancellation = cancellation;
        DataMebibytes = (double)keys * (KeyBytes + valueBytes) / (1 << 20);
    }

    /// <summary>Size of the keys and values of a load.</summary>
    public double DataMebibytes { get; }

    public Task StartAsync() => _process.StartAsync().WaitAsync(_cancellation);

    /// <summary>Stops the engine cleanly, and opens its data in a new process.</summary>
    public async Task RestartAsync()
    {
        await _process.StopAsync().WaitAsync(_cancellation);
        await StartAsync();
    }

    /// <summary>Runs a step, and returns its figure.</summary>
    public async Task<double> AskAsync(string step, double seconds = 0) => double.Parse(
        await _process.AskAsync(FormattableString.Invariant($"{step} {seconds}")).WaitAsync(_cancellation), CultureInfo.InvariantCulture);

    /// <summary>Returns the MiB of the allocated blocks. Lengths of files would count holes, and miss space that is reserved behind them.</summary>
    public async Task<double> MeasureDiskAsync()
    {
        var start = new ProcessStartInfo("du", ["-sk", _directory]) { RedirectStandardOutput = true, RedirectStandardError = true };
        using var du = Process.Start(start)!;
        // If the engine deletes a file meanwhile, du complains, but still prints the sum.
        var texts = await Task.WhenAll(du.StandardOutput.ReadToEndAsync(_cancellation), du.StandardError.ReadToEndAsync(_cancellation));
        return long.TryParse(texts[0].Split('\t')[0], out var kibibytes) ? kibibytes / 1024.0 : throw new IOException(texts[1]);
    }

    public void Dispose()
    {
        _process.Dispose();
        Directory.Delete(_directory, recursive: true);
    }
}
