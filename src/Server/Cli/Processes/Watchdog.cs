using System.Diagnostics;
using System.Globalization;

namespace RaftKv.Server.Cli.Processes;

/// <summary>
/// Kills a command and its child processes if this process is killed. A shell waits for the end of its input, which the
/// system closes together with this process. On Windows, a <see cref="JobObject"/> replaces the shell. Dispose ends the watch.
/// </summary>
/// <remarks>
/// PR_SET_PDEATHSIG is not usable: it does not reach the command's child processes.
/// Invariant: the shell runs before the command starts. If this process is killed before it has sent the command's
/// process id, the shell finds the command by <see cref="Marker"/>. A new process keeps the input open until its
/// program runs, so the marker exists when the input ends (LockRunTests).
/// Invariant: signals do not end or stop the shell. It ends after <see cref="Dispose"/> or after it has killed the
/// command (LockRunTests).
/// </remarks>
internal sealed class Watchdog : IDisposable
{
    /// <summary>Environment variable by which the shell finds the command.</summary>
    public const string Marker = "RAFTKV_LOCK_OWNER";

    /// <summary>
    /// Reads the command's process id, then a line when the command has ended. It stops processes before it kills them,
    /// so that they cannot start further ones. Without /proc, as on macOS, it uses pgrep and ps. The brackets keep grep from finding itself.
    /// </summary>
    public const string Script = $$"""
        trap '' INT TERM HUP QUIT TSTP TTIN TTOU
        exec >/dev/null 2>&1
        children() { cat /proc/"$1"/task/*/children || pgrep -P "$1"; }
        end() { kill -STOP "$1"; for child in $(children "$1"); do end "$child"; done; kill -KILL "$1"; }
        marked() {
          if [ -d /proc/self ]; then grep -l "{{Marker}}=$1" /proc/[0-9]*/environ | tr -cd '0-9\n'
          else ps axeww | grep "{{Marker}}[=]$1" | while read -r process rest; do echo "$process"; done; fi
        }
        read -r command || command=$(marked "$0")
        read -r done && exit
        for process in $command; do end "$process"; done
        """;

    private static readonly TimeSpan EndTime = TimeSpan.FromSeconds(1);

    private readonly JobObject? _job;
    private readonly Process? _shell;

    /// <summary>Null after the warning, and after the command's end.</summary>
    private TextWriter? _warnings;

    /// <param name="marker">Unique value of <see cref="Marker"/> in the command's environment.</param>
    /// <param name="warnings">Gets one line if the watchdog cannot start, or ends before the command.</param>
    public Watchdog(string marker, TextWriter warnings)
    {
        _warnings = warnings;
        if (OperatingSystem.IsWindows())
        {
            _job = JobObject.TryEnter();
            if (_job is null)
                Warn("Windows refused a job object");
            return;
        }

        _shell = Shell.TryStart(Script, marker);
        if (_shell is null)
        {
            Warn("the watchdog needs /bin/sh, which could not be started");
            return;
        }

        _shell.Exited += (_, _) => Warn("the watchdog process has ended");
        _shell.EnableRaisingEvents = true;
    }

    public void Watch(Process command) => WriteLine(command.Id.ToString(CultureInfo.InvariantCulture));

    /// <summary>Ends the watch. The command has ended.</summary>
    public void Dispose()
    {
        Volatile.Write(ref _warnings, null);
        if (OperatingSystem.IsWindows())
            _job?.Dispose();
        WriteLine("done");
        Shell.CloseInput(_shell);
        _shell?.WaitForExit(EndTime);
        _shell?.Dispose();
    }

    private void Warn(string reason) =>
        Interlocked.Exchange(ref _warnings, null)?.WriteLine($"raftkv: {reason}; if raftkv is killed, the command continues without the lock");

    private void WriteLine(string line)
    {
        try
        {
            _shell?.StandardInput.Write(line + "\n");
            _shell?.StandardInput.Flush();
        }
        catch (IOException)
        {
            // The shell was killed.
        }
    }
}
