using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>
/// Two of three nodes cannot reach each other, but both reach the third. Every node is connected to a majority and must serve all keys.
/// </summary>
public sealed class PartialPartitionTests
{
    private const int Keys = 12;

    /// <summary>
    /// Detecting the lost connection takes a quarter of a second, finding the leader an election timeout, and settling a transaction a
    /// second.
    /// </summary>
    private const long LongestGap = 3 * Second;

    /// <summary>
    /// Transactions over several groups hold keys when the link is cut. A leader must settle them through nodes that it reaches, or the
    /// keys stay blocked until leaderships move.
    /// </summary>
    [Theory]
    [InlineData(0, 1)]
    [InlineData(0, 2)]
    [InlineData(1, 2)]
    [Trait(Tier.Name, Tier.Gate)]
    public void No_key_stays_blocked_on_any_node_while_one_link_is_cut(int one, int other) =>
    Stage.Play(Stage.Nodes(3) with { Groups = 3, MovesPartitions = true }, stage =>
    {
        var (left, right) = (stage.Machines[one], stage.Machines[other]);
        CreateTenant(stage);
        // Each of the two nodes leads a group that the other one needs.
        stage.LetLead(left, 1);
        stage.LetLead(right, 2);
        var writes = new Writes(stage);
        writes.Run(Second);
        stage.CutOneWay(left, right);
        stage.CutOneWay(right, left);
        writes.Run(10 * Second);
        stage.Heal();
        writes.Run(2 * Second);
        Stage.Assert(stage.Saw(Engine.Sometimes.RequestRelayed) > 0, "no request was passed on");
    });

    private static void CreateTenant(Stage stage)
    {
        var record = new TenantRecord
        {
            Id = 101, InitialPartitionCount = 3,
            Partitions = [new TenantPartition(101, 1), new TenantPartition(102, 2), new TenantPartition(103, 3)]
        };
        foreach (var partition in record.Partitions)
            stage.Execute(stage.Machines[0], partition.Route, into => SetPartitionCommand.Encode(into, default));
        stage.Execute(stage.Machines[0], PartitionRoute.Catalogue,
            into => PutCommand.Encode(into, TenantRecord.KeyOf(Rebalancer.TenantOf(1)), record.Write()));
    }

    /// <summary>
    /// Writes three keys at once through each node, repeatedly, and records the last successful write of each key and node.
    /// </summary>
    private sealed class Writes(Stage stage)
    {
        private readonly Dictionary<(Machine, int), long> _written = [];
        private readonly List<(Task<RespReply?> Request, Machine Machine, int[] Keys)> _underWay = [];
        private int _next;

        public void Run(long time)
        {
            for (var until = stage.Now + time; stage.Now < until; stage.Pass(20 * Millisecond))
            {
                foreach (var machine in stage.Machines)
                {
                    int[] keys = [_next % Keys, (_next + 1) % Keys, (_next + 5) % Keys];
                    _next++;
                    _underWay.Add((stage.Begin(machine, ["MSET", .. keys.SelectMany(k => new[] { Name(k), "1" })]), machine, keys));
                }

                foreach (var (_, machine, keys) in _underWay.Where(w => w.Request is { IsCompleted: true, Result.IsError: false }))
                {
                    foreach (var key in keys)
                        _written[(machine, key)] = stage.Now;
                }

                _underWay.RemoveAll(w => w.Request.IsCompleted);
                foreach (var ((machine, key), since) in _written)
                    Stage.Assert(stage.Now - since < LongestGap,
                        $"{Name(key)} could not be written through {machine.Name} for {Show(stage.Now - since)}");
            }
        }

        private static string Name(int key) => string.Create(CultureInfo.InvariantCulture, $"key {key}");
    }
}
