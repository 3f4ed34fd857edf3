using System.CommandLine;
using RaftKv.Tests.Jepsenish.Loads;
using RaftKv.Tests.Jepsenish.Scenarios;
using RaftKv.Tests.Jepsenish.Simulation;
using RaftKv.Tests.Jepsenish.Simulation.Balancing;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Members;
using RaftKv.Tests.Jepsenish.Simulation.Records;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using RaftKv.Tests.Jepsenish.Tenants;
using RaftKv.Tests.Jepsenish.Upgrades;

namespace RaftKv.Tests.Jepsenish;

/// <summary>Command line of the test program.</summary>
internal static class Commands
{
    /// <summary>Exit codes: no errors found, errors found, undecided.</summary>
    public const int Good = 0, Bad = 1, Unknown = 2;

    /// <summary>Runs a command and returns its exit code.</summary>
    public static Task<int> RunAsync(string[] arguments)
    {
        var root = new RootCommand("Runs nodes under faults: simulated ones, and real ones.")
        {
            SimCommand.Create(), RealCommand.Create(), MutantsCommand.Mutants(), MutantsCommand.Core(), MutantsCommand.Store(),
            ReleaseCommand.Create(), RefuseCommand.Create(), TenantsCommand.Create(), LoadsCommand.Create(), WholeCommand.Create(),
            WholeCommand.Create("disasters", "Searches for a sequence of disasters and procedures that ends badly.", seed => new DisasterRun(seed)),
            WholeCommand.Create("records", "Searches the life of a service for a wrong answer or an endless call.", seed => new RecordsRun(seed)),
            WholeCommand.Create("balance", "Searches for an event that harms an automatic move or split.", seed => new BalanceRun(seed)),
            WholeCommand.Create("members", "Searches for mounts, disks and absences that harm a cluster.", seed => new MembersRun(seed)),
            WholeCommand.Create("zipf", "Grows a cluster with uneven tenants, and watches it for an hour.", seed => new ZipfRun(seed, new(1, 0, 0))),
            WholeCommand.Create("zipf-day", "Likewise, and watches it for a day.", seed => new ZipfRun(seed, TimeSpan.FromDays(1))),
            FullHeapApplication.Create(),
        };
        var parsed = root.Parse(arguments);
        if (parsed.Errors.Count == 0)
            return parsed.InvokeAsync();
        Console.Error.WriteLine(string.Join(' ', parsed.Errors.Select(e => e.Message)));
        return Task.FromResult(Unknown);
    }
}
