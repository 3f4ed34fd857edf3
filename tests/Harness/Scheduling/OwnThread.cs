using System.Runtime.ExceptionServices;
using RaftKv.Consensus.Groups.Turns;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>
/// Runs a simulation on a new thread. Counters per thread, such as those of reads for leader placement, then start like in a new process,
/// so a run does not depend on earlier ones. Without a synchronization context, continuations run where they are completed.
/// </summary>
internal static class OwnThread
{
    // Steps are nested while a simulated thread is suspended.
    public const int StackBytes = 16 << 20;

    /// <summary>True on a command's thread, which applies entries while the simulation's thread waits for it.</summary>
    public static bool IsInCommand => Thread.CurrentThread.Name == CommandThread.Name;

    /// <summary>Runs an action on a new thread and waits for its end.</summary>
    public static void Run(Action work)
    {
        ExceptionDispatchInfo? failure = null;
        var thread = new Thread(
            () =>
            {
                try
                {
                    work();
                }
#pragma warning disable CA1031 // it is thrown below, where it can be caught
                catch (Exception e)
#pragma warning restore CA1031
                {
                    failure = ExceptionDispatchInfo.Capture(e);
                }
            },
            StackBytes)
        { IsBackground = true, Name = "simulation" };
        thread.Start();
        thread.Join();
        failure?.Throw();
    }
}
