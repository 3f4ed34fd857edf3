using System.ComponentModel;
using System.Diagnostics;

namespace RaftKv.Server.Cli.Processes;

/// <summary>Starts shells that watch over this process. Each waits for the end of its input, which this process holds open.</summary>
internal static class Shell
{
    /// <summary>Starts a script; <paramref name="name"/> is its <c>$0</c>. Returns null on a machine without a shell.</summary>
    public static Process? TryStart(string script, string name)
    {
        if (OperatingSystem.IsWindows())
            return null;
        // A raw string has the line ends of its source file, and a shell rejects CRLF.
        var start = new ProcessStartInfo("/bin/sh", ["-c", script.ReplaceLineEndings("\n"), name])
        {
            UseShellExecute = false,
            RedirectStandardInput = true,
            WorkingDirectory = "/",
        };
        try
        {
            return Process.Start(start);
        }
        catch (Win32Exception)
        {
            return null;
        }
    }

    /// <summary>Ends the input of a shell, which may have ended already.</summary>
    public static void CloseInput(Process? shell)
    {
        try
        {
            shell?.StandardInput.Close();
        }
        catch (IOException)
        {
            // The shell was killed.
        }
    }
}
