using System.Diagnostics;

namespace RaftKv.Server.Cli.Processes;

/// <summary>
/// Distinguishes a SIGINT to the whole process group, as a terminal sends it, from one to this process only. .NET does
/// not report the sender. So a shell in the same group waits for the signal, which ends it.
/// </summary>
internal sealed class InterruptProbe : IDisposable
{
    /// <summary>A shell that gets the signal ends within milliseconds, unless the machine is overloaded.</summary>
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(1);

    private Process? _shell = Start();

    /// <summary>Returns true if the whole group got the signal that this process has just received. One call at a time.</summary>
    public async Task<bool> IsForGroupAsync()
    {
        if (_shell is not { } shell)
            return false;
        using var late = new CancellationTokenSource(Timeout);
        await shell.WaitForExitAsync(late.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!shell.HasExited)
            return false;
        shell.Dispose();
        _shell = Start();
        return true;
    }

    public void Dispose()
    {
        // The shell ends with its input.
        Shell.CloseInput(_shell);
        _shell?.Dispose();
    }

    private static Process? Start() => Shell.TryStart("exec >/dev/null 2>&1; read -r end", "sh");
}
