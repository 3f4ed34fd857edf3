using System.Reflection;
using System.Runtime.InteropServices;
using RaftKv.Hosting;
using RaftKv.Testing;

namespace RaftKv.Tests.Jepsenish.Newcomers.Programs;

/// <summary>
/// The program that the tests of each platform run. The files of this folder are compiled again outside the repository, against the
/// packages, so they can use only the public API. A failed check ends the program with exit code 1.
/// </summary>
internal static class Driver
{
    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(3);

    public static async Task<int> RunAsync(string[] arguments)
    {
        Console.WriteLine($"running on {RuntimeInformation.RuntimeIdentifier}");
        try
        {
            // The tool's package has no executable for another system, so this process lends its runtime.
            if (arguments is ["tool", var assembly, .. var words])
                return (int)Assembly.LoadFrom(assembly).EntryPoint!.Invoke(null, [words])!;
            await (arguments switch
            {
                ["nodes", var security, .. var ports] => new NodeCommands(security, ports).RunAsync(),
                ["kill-lock-run", .. var lockRun] => LockRunCheck.KillAsync(lockRun),
                ["finish-lock-run", .. var lockRun] => LockRunCheck.FinishAsync(lockRun),
                ["job", var role] => LockRunCheck.RunJobAsync(role),
                _ => throw new ArgumentException($"unknown command: {string.Join(' ', arguments)}"),
            });
            return Environment.ExitCode;
        }
        catch (Exception e)
        {
            Console.WriteLine(e);
            return 1;
        }
    }

    public static void AllowSlowMachine(RaftKvOptions options) =>
        (options.ElectionTimeout, options.RequestTimeout) = (TimeSpan.FromSeconds(3), Patience);

    public static void Require(bool condition, string problem)
    {
        if (!condition)
            throw new InvalidOperationException(problem);
    }

    public static async Task UseTestClusterAsync()
    {
        var day = TimeSpan.FromDays(1);
        await using var cluster = await TestCluster.StartAsync(nodes: 3, AllowSlowMachine);
        await cluster.Tenant.PutAsync("cart", "tea", new WriteOptions { ExpiresAfter = day });
        var leader = cluster.Leader;
        await leader.KillAsync();
        var survivor = cluster.Nodes.First(node => node.IsRunning).Tenant;
        Require((await survivor.GetAsync("cart"))?.Text == "tea", "the key was lost with the leader");
        await survivor.PutAsync("order", "paid");
        await cluster.Clock.AdvanceAsync(day);
        await leader.RestartAsync();
        Require(await leader.Tenant.GetAsync("cart") is null, "the key has not expired");
        Require((await leader.Tenant.GetAsync("order"))?.Text == "paid", "the restarted node misses a write");
    }
}
