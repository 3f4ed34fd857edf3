using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Hosting;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Order;
using RaftKv.Tests.Jepsenish.Simulation.Remote;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

public sealed class RemoteClientTests
{
    /// <summary>The client has the tenure from another node, so the group would accept the later writes.</summary>
    [Fact]
    public void Writes_keep_their_order_while_their_node_learns_of_their_group()
    {
        for (var moment = 10; moment <= 50; moment += 10)
        {
            Play(groups: 1, (stage, client) =>
            {
                var groups = GroupMap.CreateFirst(1, 3).With(DataGroup.New(2, 1, [1]));
                Stage.Tell(stage.Machines[0], groups);
                Stage.Tell(stage.Machines[1], groups);
                var tenant = CreateTenant(stage, client, 2);
                Await(stage, tenant.PutAsync("n", "0").AsTask());
                client.CutOff(stage.Machines[0]);
                client.CutOff(stage.Machines[1]);
                stage.Pass(Millisecond);
                var writes = new List<Task<long>>();
                for (; writes.Count < 100; stage.Pass(10 * Microsecond))
                {
                    writes.Add(tenant.IncrementAsync("n").AsTask());
                    if (writes.Count == moment)
                        Stage.Tell(stage.Machines[2], groups);
                }

                stage.Until(() => writes.TrueForAll(write => write.IsCompleted), "the writes end");
                var answers = writes.Where(write => write.IsCompletedSuccessfully).Select(write => (int)write.Result).ToList();
                Assert.True(writes[^1].IsCompletedSuccessfully);
                Assert.Equal(Enumerable.Range(1, answers.Count), answers);
            });
        }
    }

    /// <summary>The moments reach from before the votes until after the commit.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_transaction_takes_effect_once_if_its_node_is_cut_off_or_killed(bool isKilled)
    {
        for (var moment = 0L; moment <= 2 * Millisecond; moment += 400 * Microsecond)
        {
            Play(groups: 2, (stage, client) =>
            {
                var tenant = CreateTenant(stage, client, 1, 2);
                using var batch = tenant.CreateBatch();
                for (var i = 0; i < 10; i++)
                    batch.Increment($"k{i}");
                Await(stage, tenant.TransactAsync(batch));
                var node = stage.AwaitLeader();
                var transaction = tenant.TransactAsync(batch, options: new() { Timeout = TimeSpan.FromSeconds(5) });
                stage.Pass(moment);
                if (isKilled)
                    stage.Kill(node);
                else
                    stage.Isolate(node);
                Assert.Equal(Enumerable.Repeat(2L, 10), Await(stage, transaction).Items.Select(item => item.Number));
            });
        }
    }

    [Fact]
    public void A_seed_with_clients_repeats_its_run()
    {
        var options = SeedRun.With(WorkloadKinds.Remote, 1, 10, OrderScenario.Draw).Select(OrderScenario.Draw).First(o => o.Faults.Count > 0);
        var first = Simulation.Run(options);
        Assert.Null(first.Failure);
        Assert.Equal(first.Hash, Simulation.Run(options).Hash);
    }

    private static void Play(int groups, Action<Stage, ClientMachine> script) =>
        Stage.Play(Stage.Nodes(3) with { Groups = groups, UpgradedAt = 0 }, stage =>
        {
            var client = new ClientMachine(stage.AwaitLeader().Process!.Cluster, 1) { KnowsOnlyHome = false };
            script(stage, client);
            client.EndProcess();
        });

    /// <summary>Creates a tenant with a partition in each group. All nodes have its record, and the client is connected to them.</summary>
    private static Tenant CreateTenant(Stage stage, ClientMachine client, params uint[] groups)
    {
        var partitions = groups.Select(group => new TenantPartition(group, group)).ToList();
        var record = new TenantRecord { Id = 7, InitialPartitionCount = groups.Length, Partitions = partitions };
        foreach (var partition in record.Partitions)
            stage.Execute(stage.AwaitLeader(partition.Group), partition.Route, into => SetPartitionCommand.Encode(into, default));
        stage.Execute(stage.Machines[0], PartitionRoute.Catalogue, into => PutCommand.Encode(into, TenantRecord.KeyOf("orders"), record.Write()));
        foreach (var machine in stage.Machines)
            machine.Process!.RouterOf("orders").Refresh(machine.Clock.Now + Second, static _ => { });
        var tenant = client.Process.Open("orders");
        stage.Pass(100 * Millisecond);
        return tenant;
    }

    private static T Await<T>(Stage stage, Task<T> call)
    {
        stage.Until(() => call.IsCompleted, "the call ends");
        return call.GetAwaiter().GetResult();
    }
}
