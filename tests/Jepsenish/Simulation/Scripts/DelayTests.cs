using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using Xunit;
using Xunit.Abstractions;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Reads, writes, locks, transactions and catch-ups end in time under the delays of a cloud, beside one slow node.</summary>
public sealed class DelayTests(ITestOutputHelper output)
{
    [Theory]
    [InlineData(2, true)]
    [InlineData(30, true)]
    [InlineData(80, true)]
    [InlineData(30, false)]
    public void Reads_at_a_busy_leader_need_no_round_trip_unless_a_short_lease_is_set(int roundTrip, bool isAdaptive) =>
    Stage.Play(Nodes(roundTrip, 5) with { IsLeaseAdaptive = isAdaptive }, stage =>
    {
        stage.Pass(3 * Second);
        var leader = stage.AwaitLeader();
        stage.AskUntilDone(leader, "SET", "k", "v");
        var slowest = 0L;
        for (var from = stage.Now + Second; stage.Now < from + (3 * Second); stage.Pass(7 * Millisecond))
        {
            var began = stage.Now;
            _ = stage.Write(leader, "other", "v");
            stage.Read(leader, 1, "k");
            slowest = began < from ? 0 : Math.Max(slowest, stage.Now - began);
        }

        Stage.Assert((slowest < roundTrip * Millisecond / 2) == isAdaptive, $"the slowest read took {Show(slowest)}");
    });

    /// <summary>The clients begin one after the other, so a write can find a sync in progress and wait for its end.</summary>
    [Theory]
    [MemberData(nameof(Delays.All), MemberType = typeof(Delays))]
    public void Writes_of_many_clients_wait_for_no_earlier_round_trip(int roundTrip, int sync) => Stage.Play(Nodes(roundTrip, sync), stage =>
    {
        const int Clients = 64, Rounds = 20;
        stage.Pass(3 * Second);
        var leader = stage.AwaitLeader();
        stage.AskUntilDone(leader, "SET", "k", "v");
        var began = stage.Now;
        var clients = new List<Task>();
        for (; clients.Count < Clients; stage.Pass(50 * Microsecond))
            clients.Add(WriteAsync($"k{clients.Count}"));
        stage.Until(() => clients.TrueForAll(client => client.IsCompletedSuccessfully), "all writes are done");
        var each = (stage.Now - began) / Rounds;
        output.WriteLine($"a write takes {Show(each)}");
        Assert.InRange(each, 0, (roundTrip + (2 * sync)) * Millisecond);

        async Task WriteAsync(string key)
        {
            for (var i = 0; i < Rounds; i++)
                Assert.Equal(OperationStatus.Completed, (await stage.Write(leader, key, "v"))!.Status);
        }
    });

    [Theory]
    [MemberData(nameof(Delays.All), MemberType = typeof(Delays))]
    public void A_lock_that_is_not_renewed_ends_in_time(int roundTrip, int sync) => Stage.Play(Nodes(roundTrip, sync), stage =>
    {
        stage.Pass(3 * Second);
        var leader = stage.AwaitLeader();
        stage.AskUntilDone(leader, "SET", "k", "v");
        var began = stage.Now;
        Assert.False(stage.AskUntilDone(leader, "LOCK.ACQUIRE", "lock", "a", "3000").IsNil);
        var limit = (3100 + (4 * (roundTrip + sync))) * Millisecond;
        while (stage.AskUntilDone(leader, "LOCK.ACQUIRE", "lock", "b", "3000").IsNil && stage.Now - began <= limit)
            stage.Pass(20 * Millisecond);
        Assert.InRange(stage.Now - began, 3 * Second, limit);
    });

    /// <summary>The recovery begins after a second. It asks the other group and then ends the transaction, each with a forwarded write.</summary>
    [Theory]
    [MemberData(nameof(Delays.All), MemberType = typeof(Delays))]
    public void A_transaction_whose_coordinator_has_died_ends_in_time(int roundTrip, int sync) =>
    Stage.Play(Nodes(roundTrip, sync) with { Groups = 2, MovesPartitions = true }, stage =>
    {
        stage.Pass(3 * Second);
        var record = new TenantRecord { Id = 7, InitialPartitionCount = 2, Partitions = [new(101, 1), new(102, 2)] };
        foreach (var partition in record.Partitions)
            stage.Execute(stage.Machines[0], partition.Route, into => SetPartitionCommand.Encode(into, default));
        stage.Execute(stage.Machines[0], PartitionRoute.Catalogue,
            into => PutCommand.Encode(into, TenantRecord.KeyOf(Rebalancer.TenantOf(1)), record.Write()));
        var (one, other) = (stage.AwaitLeader(1), stage.AwaitLeader(2));
        var coordinator = stage.Others(one, other)[^1];
        string[] keys = ["a", "b", "c", "d", "e", "f", "g", "h"];
        stage.AskUntilDone(coordinator, ["MGET", .. keys]);
        _ = stage.Begin(coordinator, ["MSET", .. keys.SelectMany(key => new[] { key, "v" })]);
        stage.Until(IsPrepared, "the transaction is prepared");
        stage.Kill(coordinator);
        var killedAt = stage.Now;
        stage.Until(() => !IsPrepared(), "the transaction ends", (1300 + (8 * (roundTrip + sync))) * Millisecond);
        output.WriteLine($"the transaction ends after {Show(stage.Now - killedAt)}");
        Assert.Single(stage.AskUntilDone(one, ["MGET", .. keys]).Items!.Select(value => value.Text).Distinct());

        bool IsPrepared() => Stage.Replica(one, 1).Machine.Prepared.Concat(Stage.Replica(other, 2).Machine.Prepared).Any();
    });

    /// <summary>A snapshot has about a thousand chunks, like one of 256 MiB, and a simulated node reads one in a millisecond.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_catch_up_at_30_ms_has_half_its_rate_without_delay(bool needsSnapshot) =>
        Assert.InRange(MeasureCatchUp(Delays.Nodes(3, 30, 5), needsSnapshot), 0, 2 * MeasureCatchUp(Delays.Nodes(3, 0, 5), needsSnapshot));

    [Theory]
    [MemberData(nameof(Delays.All), MemberType = typeof(Delays))]
    public void A_slow_node_catches_up_in_time(int roundTrip, int sync)
    {
        var answer = ((roundTrip + sync) * Millisecond) + (2 * SimulationOptions.SlowNodeDelay) + SimulationOptions.SlowNodeSyncTime;
        Assert.InRange(MeasureCatchUp(Nodes(roundTrip, sync), needsSnapshot: false), 0, (1200 * Millisecond) + (8 * answer));
        Assert.InRange(MeasureCatchUp(Nodes(roundTrip, sync), needsSnapshot: true), 0, 48 * answer);
    }

    private static SimulationOptions Nodes(int roundTrip, int sync) => Delays.Nodes(3, roundTrip, sync) with { SlowNode = 3 };

    /// <summary>Returns the time in which the third node receives a thousand values, each in a message of its own.</summary>
    private long MeasureCatchUp(SimulationOptions options, bool needsSnapshot)
    {
        var time = 0L;
        options = options with { ChunkBytes = 256, AppendBytes = 256, CachedBytes = 0, RetainedLogBytes = needsSnapshot ? 0 : 1 << 30 };
        Stage.Play(options, stage =>
        {
            stage.Pass(3 * Second);
            var away = stage.Machines[2];
            stage.Kill(away);
            var leader = stage.AwaitLeader();
            var writes = Enumerable.Range(0, 1000).Select(i => stage.Write(leader, $"k{i}", new string('v', 256))).ToList();
            stage.Until(() => writes[^1].IsCompleted, "the writes end");
            stage.Pass(Second);
            stage.Start(away);
            stage.Until(() => leader.Process!.Transport.IsConnected(away.Number), "the node is back");
            var (began, index) = (stage.Now, Stage.Replica(leader).Core.LastIndex);
            stage.Until(() => Stage.Replica(away).Machine.Applied.Index >= index, "the node catches up", 60 * Second);
            time = stage.Now - began;
            Assert.Equal(needsSnapshot, stage.Saw(Sometimes.SnapshotInstalled) > 0);
        });
        output.WriteLine($"the catch-up takes {Show(time)}");
        return time;
    }
}
