using System.CommandLine;
using System.Diagnostics;
using RaftKv.Bench.Load;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Tenants.Balancing;

namespace RaftKv.Bench.Placement;

/// <summary>Command <c>planner</c>: measures how long the cluster needs to choose the next partition that moves.</summary>
public static class PlannerCommand
{
    private const int Plans = 7;

    private static readonly (int Tenants, int Nodes, int Groups)[] Sizes =
        [(10_000, 50, 100), (200, 9, 8), (1_000, 50, 100), (100_000, 50, 100), (10_000, 50, 1_000)];

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var command = new Command("planner", "measure the time of a plan for tenants with loads and sizes by Zipf's law");
        command.SetAction(_ =>
        {
            Console.WriteLine("| tenants | nodes | groups | first plan, ms | median, ms | plans with a move |\n|-|-|-|-|-|-|");
            foreach (var (tenants, nodes, groups) in Sizes)
                Measure(tenants, nodes, groups);
            return 0;
        });
        return command;
    }

    private static void Measure(int tenantCount, int nodes, int groups)
    {
        var map = new GroupMap(1, (uint)groups, 3, [.. Enumerable.Range(1, groups)
            .Select(g => DataGroup.New((uint)g, 1, [.. Enumerable.Range(3 * g, 3).Select(n => (ulong)(n % nodes) + 1).Order()]))]);
        var ring = new HashRing(map.Groups.Select(g => new WeightedGroup(g.Number)));
        List<(string Name, TenantRecord Record)> tenants = [.. Enumerable.Range(1, tenantCount).Select(i => (uint)i).Select(i =>
            ($"t{i}", new TenantRecord { Id = i, InitialPartitionCount = 1, Partitions = [new(i, ring.GroupOf(i))] }))];
        var partitions = tenants.ToLookup(t => t.Record.Partitions[0].Group, t =>
            new PartitionReport(t.Record.Id, nodes * 4096L * 5_000 / t.Record.Id, Bytes: (100L << 30) / (tenantCount + 1 - t.Record.Id)));
        var numbers = Enumerable.Range(1, nodes).Select(n => (ulong)n);
        List<LoadReport> reports = [.. numbers.Select(node => new LoadReport(node, IsManual: false, Shards: 4, 1L << 40, 1L << 40,
        [
            .. map.Groups.Where(g => g.Replicas.Contains(node))
                .Select(g => new ReplicaReport(g.Number, map.PreferredLeaderOf(g.Number) == node, 0.5, 0, [.. partitions[g.Number]])),
        ]))];
        var balancer = new Balancer(new(), node => $"n{node}");
        while (!balancer.IsReady)
            balancer.Add(reports, map);
        var (times, moves) = (new List<double>(), 0);
        for (var i = 0; i < Plans; i++)
        {
            var began = Stopwatch.GetTimestamp();
            var step = balancer.Next(map, tenants, new HashSet<uint>());
            times.Add(Stopwatch.GetElapsedTime(began).TotalMilliseconds);
            if (step is not PlannedMove { Move: var move })
                continue;
            var index = (int)move.Partition - 1;
            tenants[index] = (move.Tenant, tenants[index].Record.With(0, new TenantPartition(move.Partition, move.To)));
            moves++;
        }

        Console.WriteLine($"| {tenantCount:N0} | {nodes} | {groups} | {times[0]:0} | {Median.Of(times):0} | {moves} of {Plans} |");
    }
}
