using System.Diagnostics;
using System.Threading.Channels;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Newcomers.Platforms;

/// <summary>A process that a test controls by lines of text, on any system. Its output goes to that of the test. Disposal kills it.</summary>
public sealed class RunningProgram : IAsyncDisposable
{
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(5);

    private readonly Channel<string> _lines = Channel.CreateUnbounded<string>();
    private readonly Process _process;
    private readonly Task _ended;

    public RunningProgram(ProcessStartInfo start, ITestOutputHelper output)
    {
        start.RedirectStandardInput = start.RedirectStandardOutput = start.RedirectStandardError = true;
        // A killed runtime would leave its diagnostic pipes behind.
        start.Environment["DOTNET_EnableDiagnostics"] = "0";
        _process = Process.Start(start)!;
        _ended = ReadToEndAsync(output);
    }

    /// <summary>Waits for the next line that contains a text, and returns the rest of that line.</summary>
    public async Task<string> ExpectAsync(string text)
    {
        using var limit = new CancellationTokenSource(Patience);
        try
        {
            while (true)
            {
                if ((await _lines.Reader.ReadAsync(limit.Token)).Split(text, 2) is [_, var rest])
                    return rest;
            }
        }
        catch (Exception e) when (e is OperationCanceledException or ChannelClosedException)
        {
            var state = _process.HasExited ? $"ended with code {_process.ExitCode}" : $"still runs after {Patience}";
            throw new InvalidOperationException($"process {_process.Id} did not print '{text}', and {state}", e);
        }
    }

    /// <summary>Runs commands of <see cref="Programs.NodeCommands"/>, one after another.</summary>
    public async Task RunAsync(params string[] commands)
    {
        foreach (var command in commands)
        {
            await _process.StandardInput.WriteLineAsync(command);
            await ExpectAsync($"done: {command}");
        }
    }

    /// <summary>Ends the input, and returns the exit code.</summary>
    public async Task<int> FinishAsync()
    {
        _process.StandardInput.Close();
        await _ended.WaitAsync(Patience);
        return _process.ExitCode;
    }

    /// <summary>Kills the process, as a crash would. Returns after its end.</summary>
    public Task KillAsync()
    {
        _process.Kill(entireProcessTree: true);
        return _ended.WaitAsync(Patience);
    }

    public async ValueTask DisposeAsync()
    {
        await KillAsync();
        _process.Dispose();
    }

    private async Task ReadToEndAsync(ITestOutputHelper output)
    {
        var age = Stopwatch.StartNew();
        await Task.WhenAll(CopyAsync(_process.StandardOutput), CopyAsync(_process.StandardError), _process.WaitForExitAsync());
        _lines.Writer.Complete();

        async Task CopyAsync(StreamReader reader)
        {
            while (await reader.ReadLineAsync() is { } line)
            {
                output.WriteLine($"[{_process.Id} {age.Elapsed.TotalSeconds:F1} s] {line}");
                _lines.Writer.TryWrite(line);
            }
        }
    }
}
