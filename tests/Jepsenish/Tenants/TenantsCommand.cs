using System.CommandLine;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Tenants;

/// <summary>Command <c>tenants</c>: runs a <see cref="TenantSoak"/>.</summary>
internal static class TenantsCommand
{
    public static Command Create()
    {
        var minutes = Number("--minutes", "duration of the load", 30);
        var tenants = Number("--tenants", "number of tenants", 200);
        var rate = Number("--rate", "commands in a second, of all tenants together", 600);
        var memory = Number("--memory", "MiB of memory for each node", 384);
        var disk = Number("--disk", "MiB of disk for each node", 512);
        var server = new Option<string>("--server") { Description = "the host raftkv; defaults to the one that was built with the tests" };
        var command = new Command("tenants", "many tenants on three small machines, with splits, a backup and a restore")
        {
            minutes, tenants, rate, memory, disk, server,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (command.Options.OfType<Option<int>>().FirstOrDefault(option => parsed.GetValue(option) < 1) is { } wrong)
            {
                await Console.Error.WriteLineAsync($"{wrong.Name} must be above 0", cancellation);
                return Commands.Unknown;
            }

            var directory = Directory.CreateTempSubdirectory("raftkv-tenants-").FullName;
            using var cluster = new RealCluster(directory, parsed.GetValue(server) ?? RealCluster.BuiltServer());
            var machines = cluster.Nodes.Select(node => new SmallMachine(cluster, node, parsed.GetValue(memory), parsed.GetValue(disk))).ToList();
            try
            {
                var soak = new TenantSoak(cluster, machines, TimeSpan.FromMinutes(parsed.GetValue(minutes)));
                await soak.RunAsync(parsed.GetValue(tenants), parsed.GetValue(rate), cancellation);
            }
            catch (Exception e) when (e is InvalidOperationException or TimeoutException or HttpRequestException or IOException)
            {
                cluster.Report(e.Message);
            }
            finally
            {
                foreach (var machine in machines)
                    await machine.StopAsync();
            }

            foreach (var finding in cluster.Findings)
                Console.WriteLine($"FAILED: {finding}");
            Console.WriteLine(cluster.Findings.Count > 0 ? $"the logs are in {directory}" : "passed");
            if (cluster.Findings.Count > 0)
                return Commands.Bad;
            Directory.Delete(directory, recursive: true);
            return Commands.Good;
        });
        return command;
    }

    private static Option<int> Number(string name, string description, int usual) =>
        new(name) { Description = description, DefaultValueFactory = _ => usual };
}
