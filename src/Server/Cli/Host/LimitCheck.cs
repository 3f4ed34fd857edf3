using RaftKv.Engine.Io;
using RaftKv.Redis.Listeners;

namespace RaftKv.Server.Cli;

/// <summary>
/// Refuses to start nodes if limits of the process (ulimit) are too low. It runs before all other code, because loading
/// an assembly needs a descriptor, and a thread needs address space. Without them the process could not report the
/// error.
/// </summary>
internal static class LimitCheck
{
    /// <summary>
    /// The runtime reserves half of the limit for its heap, and each thread uses 8 MiB for its stack. With less, the
    /// process ends while the node starts.
    /// </summary>
    private const long MinAddressSpace = 4352L << 20;

    /// <summary>Returns an exit code, or null to continue.</summary>
    public static int? Run(string[] arguments)
    {
        if (arguments is not ["serve" or "dev", ..])
            return null;
        var problem = DescriptorBudget.OfProcess().Limit is var files && files < DescriptorBudget.Minimum
            ? $"the limit of open files is {files}, but a node needs {DescriptorBudget.Minimum}; raise it with ulimit -n"
            : ProcessLimits.MaxAddressSpace is { } bytes && bytes < MinAddressSpace
                ? $"the limit of address space is {bytes >> 20} MiB, but a node needs {MinAddressSpace >> 20} MiB; raise it with ulimit -v"
                : null;
        if (problem is null)
            return null;
        Console.Error.WriteLine($"raftkv: {problem}");
        return ExitCode.CannotStart;
    }
}
