using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;

namespace RaftKv.Bench.Processes;

/// <summary>A server process for a measurement. Its output goes to a log file.</summary>
/// <param name="name">Name for messages.</param>
/// <param name="log">The log file.</param>
/// <param name="program">The program; <c>dotnet</c> runs a .dll.</param>
/// <param name="arguments">The command line.</param>
public sealed partial class ServerProcess(string name, string log, string program, string arguments) : IDisposable
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(60);
    private Process? _process;

    /// <summary>Processor time used in seconds. On Linux it includes children that have ended, such as those that rewrite Redis' log.</summary>
    public double ProcessorSeconds => Refreshed.TotalProcessorTime.TotalSeconds + (OperatingSystem.IsLinux() ? SecondsOfChildren : 0);

    /// <summary>Resident memory in bytes.</summary>
    public long ResidentBytes => Refreshed.WorkingSet64;

    /// <summary>Most resident memory since the start, in bytes.</summary>
    public long PeakResidentBytes => Refreshed.PeakWorkingSet64;

    /// <summary>Additional environment variables for the next start.</summary>
    public Dictionary<string, string> Variables { get; } = [];

    /// <summary>Fields 16 and 17 of proc_pid_stat(5), in hundredths of a second. The name before field 3 can contain spaces.</summary>
    private double SecondsOfChildren => File.ReadAllText($"/proc/{Refreshed.Id}/stat").Split(')')[^1].Trim().Split(' ')[13..15]
        .Sum(ticks => double.Parse(ticks, CultureInfo.InvariantCulture)) / 100;

    private Process Refreshed
    {
        get
        {
            var running = _process ?? throw new InvalidOperationException($"{name} does not run");
            running.Refresh();
            return running;
        }
    }

    /// <summary>Starts the process.</summary>
    public void Start()
    {
        var isLibrary = program.EndsWith(".dll", StringComparison.OrdinalIgnoreCase);
        var start = new ProcessStartInfo(isLibrary ? "dotnet" : program, isLibrary ? $"\"{program}\" {arguments}" : arguments)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        foreach (var (variable, value) in Variables)
            start.Environment[variable] = value;
        _process = Process.Start(start) ?? throw new InvalidOperationException($"{program} did not start");
        _process.OutputDataReceived += (_, line) => Log(line.Data);
        _process.ErrorDataReceived += (_, line) => Log(line.Data);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    /// <summary>Waits until a condition holds that depends on servers.</summary>
    /// <exception cref="InvalidOperationException">A server has ended.</exception>
    /// <exception cref="TimeoutException">The condition did not hold within a minute.</exception>
    public static Task UntilAsync(string what, Func<Task<bool>> condition, IReadOnlyCollection<ServerProcess> servers,
        CancellationToken cancellation) => UntilAsync(what, condition, servers, Limit, cancellation);

    /// <summary>Waits until a condition holds that depends on servers, for at most <paramref name="limit"/>.</summary>
    public static async Task UntilAsync(string what, Func<Task<bool>> condition, IReadOnlyCollection<ServerProcess> servers, TimeSpan limit,
        CancellationToken cancellation)
    {
        var began = Stopwatch.GetTimestamp();
        while (!await condition())
        {
            foreach (var server in servers)
                server.CheckAlive();
            if (Stopwatch.GetElapsedTime(began) > limit)
                throw new TimeoutException($"waited {limit.TotalSeconds} s until {what}, in vain");
            await Task.Delay(10, cancellation);
        }
    }

    /// <summary>Kills the process.</summary>
    public void Kill() => End(ProcessSignal.Kill);

    /// <summary>Sends a signal.</summary>
    public void Send(ProcessSignal signal)
    {
        if (_process is not null)
            _ = kill(_process.Id, (int)signal);
    }

    /// <summary>Sends a signal and waits for the end of the process.</summary>
    public void End(ProcessSignal signal)
    {
        Send(signal);
        _process?.WaitForExit();
        _process?.Dispose();
        _process = null;
    }

    /// <inheritdoc/>
    public void Dispose() => Kill();

#pragma warning disable IDE1006 // The name of the C library.
    [LibraryImport("libc")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static partial int kill(int process, int signal);
#pragma warning restore IDE1006

    private void CheckAlive()
    {
        if (_process is not { HasExited: true } ended)
            return;
        // The last lines may still be on their way to the log.
        ended.WaitForExit();
        throw new InvalidOperationException(
            $"{name} ended with code {ended.ExitCode}: {(File.Exists(log) ? File.ReadLines(log).LastOrDefault() : "it said nothing")}");
    }

    private void Log(string? line)
    {
        if (line is null)
            return;
        lock (log)
            File.AppendAllText(log, line + Environment.NewLine);
    }
}
