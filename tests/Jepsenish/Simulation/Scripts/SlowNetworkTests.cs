using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Commands.Strings;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Nodes far from each other: an answer takes 300 ms, and the election timeout is raised, as the guide says.</summary>
public sealed class SlowNetworkTests
{
    private static SimulationOptions Nodes =>
        Stage.Nodes(3) with { MinDelay = 150 * Millisecond, MaxDelay = 150 * Millisecond, ElectionTimeout = 1500 * Millisecond };

    /// <summary>The first request reads the tenant's record, which takes two answers at a follower.</summary>
    [Fact]
    public void A_tenant_can_be_used_at_every_node() => Stage.Play(Nodes, stage =>
    {
        // Its partition is that of the default tenant.
        var record = new TenantRecord { Id = 7, InitialPartitionCount = 1, Partitions = [new TenantPartition(0, 1)] };
        stage.Execute(stage.AwaitLeader(0), PartitionRoute.Catalogue, into => PutCommand.Encode(into, TenantRecord.KeyOf("orders"), record.Write()));
        foreach (var machine in stage.Machines)
        {
            var write = stage.Write(machine, "k", machine.Name, machine.Process!.RouterOf("orders"));
            stage.Until(() => write.IsCompleted, "the write ends");
            Stage.Assert(write.Result is { Status: OperationStatus.Completed }, $"{machine.Name}: {write.Result?.Reason}");
        }
    });

    /// <summary>An answer takes 600 ms, and the accepting node waits for four of them. That is more than the default limit of a handshake.</summary>
    [Fact]
    public void Nodes_with_TLS_connect_to_each_other() =>
    Stage.Play(Nodes with { HasTlsRoundTrips = true, MinDelay = 300 * Millisecond, MaxDelay = 300 * Millisecond, ElectionTimeout = 3 * Second },
        stage =>
    {
        var leader = stage.AwaitLeader();
        var node = stage.Others(leader)[0];
        var began = stage.Now;
        stage.Reconnect(node, leader);
        stage.Until(() => node.Process!.Transport.IsConnected(leader.Number) && leader.Process!.Transport.IsConnected(node.Number),
            "the nodes are connected again");
        Stage.Assert(stage.Now - began > 2400 * Millisecond, "the connection had no round trips of TLS");
    });

    /// <summary>The new connection needs several answers, and the next leader some more.</summary>
    [Fact]
    public void The_cluster_survives_the_loss_of_its_leader() => Stage.Play(Nodes, stage =>
    {
        var leader = stage.AwaitLeader();
        stage.AskUntilDone(leader, "SET", "k", "1");
        stage.Kill(leader);
        var next = stage.AwaitLeader(otherThan: leader);
        stage.Start(leader);
        stage.Until(() => next.Process!.Transport.IsConnected(leader.Number), "the old leader is connected again", 5 * Second);
        Stage.Assert(stage.AskUntilDone(leader, "GET", "k").Text == "1", "the write is lost");
    });
}
