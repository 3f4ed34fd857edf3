using System.CommandLine;
using System.Globalization;
using RaftKv.Bench.Processes;
using RaftKv.Hosting;

namespace RaftKv.Bench.Costs;

/// <summary>Command <c>cost</c>: measures whether the processor time of a request grows faster than its size, on all ports.</summary>
public static class CostCommand
{
    /// <summary>Ten times the size can cost more than ten times the time, because of sorting, caches and garbage. Quadratic work costs 100.</summary>
    private const double MaxRatio = 35;

    /// <summary>The system counts processor time in steps of up to 16 ms, so a request is repeated for this time.</summary>
    private const double MinSeconds = 0.3;

    private const string TenantName = "cost";

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var server = new Option<FileInfo>("--server") { Description = "the host raftkv", Required = true };
        var partitions = new Option<int>("--partitions") { Description = "partitions of the tenant", DefaultValueFactory = _ => 1 };
        var only = new Option<string>("--only") { Description = "a part of the names of the requests", DefaultValueFactory = _ => "" };
        var command = new Command("cost", "measure the processor time of requests at two sizes") { server, partitions, only };
        command.SetAction(async (parsed, cancellation) =>
        {
            var directory = Directory.CreateTempSubdirectory("raftkv-cost-");
            var clients = $"127.0.0.1:{LoopbackPorts.Free(1)[0]}";
            try
            {
                using var node = RaftKvServer.Cluster(
                    parsed.GetValue(server)!.FullName, 1, directory.FullName, $"--client-address {clients} --notify-keyspace-events KA")[0];
                // Otherwise the compiler's time counts for whichever request comes first.
                node.Process.Variables["DOTNET_TieredCompilation"] = "0";
                node.Process.Start();
                await ServerProcess.UntilAsync("the node is ready", () => node.IsReadyAsync(cancellation), [node.Process], cancellation);
                var token = await node.CreateTenantAsync(TenantName, parsed.GetValue(partitions), cancellation);
                using var client = new RaftKvClient(new() { Addresses = clients, Tenant = TenantName, Token = token });
                using var requests = new SizedRequests(node, TenantName, token, client.Tenant);
                return await CompareAsync(node.Process, requests, parsed.GetValue(only)!, cancellation) ? 0 : 1;
            }
            finally
            {
                directory.Delete(recursive: true);
            }
        });
        return command;
    }

    /// <summary>Prints the table. Returns false if a request is above the bar.</summary>
    private static async Task<bool> CompareAsync(ServerProcess node, SizedRequests requests, string only, CancellationToken cancellation)
    {
        Console.WriteLine("| request | parts | ms for a tenth | ms for all | ratio |\n|---|---|---|---|---|");
        var passes = true;
        foreach (var (name, parts, send) in requests.All.Where(request => request.Name.Contains(only, StringComparison.Ordinal)))
        {
            await requests.ClearAsync();
            await send(parts / 10);
            var (small, large) = (await MeasureAsync(() => send(parts / 10)), await MeasureAsync(() => send(parts)));
            passes &= large <= MaxRatio * small;
            Console.WriteLine(string.Create(CultureInfo.InvariantCulture, $"| {name} | {parts} | {small:F1} | {large:F1} | {large / small:F0} |"));
        }

        return passes;

        async Task<double> MeasureAsync(Func<Task> send)
        {
            var (began, count) = (node.ProcessorSeconds, 0);
            for (; count == 0 || node.ProcessorSeconds - began < MinSeconds; count++)
                await send().WaitAsync(cancellation);
            return 1000 * (node.ProcessorSeconds - began) / count;
        }
    }
}
