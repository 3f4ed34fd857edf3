using System.Diagnostics;
using System.Runtime.InteropServices;

namespace RaftKv.Server.Cli.Processes;

/// <summary>
/// Forwards signals to a command that this process runs, and ends with the command. Signals before the command's start
/// cancel the work of this process.
/// </summary>
internal sealed partial class SignalRelay : IDisposable
{
    private const int Interrupt = 2, HangUp = 1, Terminate = 15;

    private static readonly int StopProcess = OperatingSystem.IsLinux() ? 19 : 17;

    /// <summary>Windows ends a process five seconds after its console was closed, or as soon as the handler of that event returns.</summary>
    private static readonly TimeSpan TimeToClose = TimeSpan.FromSeconds(4);

    private readonly Lock _gate = new();
    private readonly CancellationTokenSource _ended;
    private readonly PosixSignalRegistration[] _registrations;
    private readonly TaskCompletionSource _disposed = new();
    private Process? _command;
    private InterruptProbe? _probe;
    private Task _interrupting = Task.CompletedTask;

    /// <param name="cancellation">Cancels the work like a signal.</param>
    public SignalRelay(CancellationToken cancellation)
    {
        _ended = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        _registrations =
        [
            PosixSignalRegistration.Create(PosixSignal.SIGINT, signal => OnSignal(signal, Interrupt)),
            PosixSignalRegistration.Create(PosixSignal.SIGTERM, signal => OnSignal(signal, Terminate)),
            PosixSignalRegistration.Create(PosixSignal.SIGHUP, signal => OnSignal(signal, HangUp)),
        ];
        // Ctrl-Break.
        if (OperatingSystem.IsWindows())
            _registrations = [.. _registrations, PosixSignalRegistration.Create(PosixSignal.SIGQUIT, signal => OnSignal(signal, Interrupt))];
    }

    /// <summary>Cancelled by a signal before the command's start.</summary>
    public CancellationToken Ended => _ended.Token;

    /// <summary>Starts the command, unless a signal has arrived. Later signals are forwarded.</summary>
    /// <exception cref="OperationCanceledException">A signal has arrived.</exception>
    public Process Start(Func<Process> start)
    {
        lock (_gate)
        {
            _ended.Token.ThrowIfCancellationRequested();
            _probe = new InterruptProbe();
            return _command = start();
        }
    }

    /// <summary>Called when the command has ended. Later signals are ignored.</summary>
    public void Stop()
    {
        lock (_gate)
            _command = null;
    }

    public void Dispose()
    {
        _disposed.TrySetResult();
        Array.ForEach(_registrations, r => r.Dispose());
        _probe?.Dispose();
        _ended.Dispose();
    }

    /// <summary>Suspends this process until it gets SIGCONT, as Ctrl-Z does without a handler.</summary>
    public static void Suspend() => _ = Kill(Environment.ProcessId, StopProcess);

    private void OnSignal(PosixSignalContext signal, int number)
    {
        signal.Cancel = true;
        Forward(number);
        if (OperatingSystem.IsWindows() && number != Interrupt)
            _disposed.Task.Wait(TimeToClose);
    }

    private void Forward(int number)
    {
        lock (_gate)
        {
            if (_command is null)
                _ended.Cancel();
            else if (OperatingSystem.IsWindows())
                return; // Windows sends these events to every process of the console, so the command has received this one.
            else if (number == Interrupt)
                _interrupting = _interrupting.IsCompleted ? InterruptAsync(_probe!) : _interrupting;
            else
                _ = Kill(_command.Id, number);
        }
    }

    /// <summary>
    /// Forwards SIGINT, unless the command has received it too. Many programs end without cleanup at the second one.
    /// </summary>
    private async Task InterruptAsync(InterruptProbe probe)
    {
        if (await probe.IsForGroupAsync())
            return;
        lock (_gate)
        {
            if (_command is not null)
                _ = Kill(_command.Id, Interrupt);
        }
    }

    // A system call, because many containers have no program "kill".
    [LibraryImport("libc", EntryPoint = "kill")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static partial int Kill(int process, int signal);
}
