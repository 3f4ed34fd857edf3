using System.Diagnostics;
using System.Globalization;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Newcomers.Programs;

/// <summary>Checks which processes outlive <c>raftkv lock run</c>. Its command is this program, which starts a child process.</summary>
internal static class LockRunCheck
{
    private const int JobExitCode = 7;

    /// <summary>Kills raftkv, and no other process. The command and its child must end.</summary>
    public static async Task KillAsync(string[] lockRun)
    {
        using var raftkv = Start(lockRun, "waiting");
        using var child = await FindChildAsync(raftkv);
        raftkv.Kill();
        // The output ends when all processes that have inherited it have ended.
        await raftkv.StandardOutput.ReadToEndAsync().WaitAsync(Driver.Patience);
    }

    /// <summary>Lets the command end by itself. raftkv must return the command's exit code, and the child must go on.</summary>
    public static async Task FinishAsync(string[] lockRun)
    {
        using var raftkv = Start(lockRun, "leaving");
        using var child = await FindChildAsync(raftkv);
        try
        {
            await raftkv.WaitForExitAsync();
            Driver.Require(raftkv.ExitCode == JobExitCode, $"the exit code is {raftkv.ExitCode}");
            await raftkv.StandardInput.WriteLineAsync("echo");
            Driver.Require(await raftkv.StandardOutput.ReadLineAsync() == "echo", "the child was killed");
        }
        finally
        {
            child.Kill();
        }
    }

    /// <summary>Runs the command, as "waiting" or "leaving", or its "child", which repeats one line of its input.</summary>
    public static async Task RunJobAsync(string role)
    {
        if (role == "child")
        {
            Console.WriteLine($"child {Environment.ProcessId}");
            Console.WriteLine(await Console.In.ReadLineAsync());
            return;
        }

        Process.Start(Environment.ProcessPath!, ["job", "child"]).Dispose();
        if (role == "waiting")
            await RealTime.Pass(Driver.Patience * 2);
        Environment.ExitCode = JobExitCode;
    }

    private static Process Start(string[] lockRun, string role)
    {
        var self = Environment.ProcessPath!;
        var start = new ProcessStartInfo(self, [.. lockRun, role, "--", self, "job", role]);
        start.RedirectStandardInput = start.RedirectStandardOutput = true;
        return Process.Start(start)!;
    }

    private static async Task<Process> FindChildAsync(Process raftkv)
    {
        while (await raftkv.StandardOutput.ReadLineAsync() is { } line)
        {
            Console.WriteLine(line);
            if (line.Split(' ') is ["child", var id])
                return Process.GetProcessById(int.Parse(id, CultureInfo.InvariantCulture));
        }

        throw new InvalidOperationException("the command did not start its child");
    }
}
