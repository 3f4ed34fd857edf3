using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using Xunit;
using Xunit.Abstractions;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Every caller of a busy key progresses, wherever it runs.</summary>
public sealed class BusyKeyTests(ITestOutputHelper output)
{
    [Theory]
    [InlineData(2, 1)]
    [InlineData(2, 5)]
    [InlineData(30, 5)]
    [InlineData(150, 5)]
    public void Each_of_three_instances_gets_a_fifth_of_the_updates(int roundTrip, int sync) => Play(3, roundTrip, sync, stage =>
    {
        var done = Repeat(stage, stage.Machines, 200 * (roundTrip + sync) * Millisecond, (tenant, _) => tenant.UpdateAsync("1", Next));
        Assert.True(5 * done.Min() >= done.Sum());
        Assert.Contains($"{done.Sum()}", stage.Read(stage.AwaitLeader(), 1, "1"), StringComparison.Ordinal);
    });

    [Fact]
    public void Many_callers_of_one_node_take_turns() => Play(1, 2, 5, stage =>
    {
        var done = Repeat(stage, Enumerable.Repeat(stage.Machines[0], 64), 6 * Second, (tenant, _) => tenant.UpdateAsync("1", Next));
        Assert.True(2 * done.Min() >= done.Max());
    });

    [Fact]
    public void Plain_writes_and_updates_do_not_starve_each_other() => Play(3, 2, 5, stage =>
    {
        var leader = stage.AwaitLeader();
        var done = Repeat(stage, [leader, leader, .. stage.Others(leader)], Second,
            (tenant, caller) => caller < 2 ? tenant.IncrementAsync("1").AsTask() : tenant.UpdateAsync("1", Next));
        Assert.True(done.Min() >= 15);
    });

    [Theory]
    [InlineData("1a 1b 1c")]
    [InlineData("1a 2b 2c")]
    [InlineData("1a 2b")]
    public void Transactions_that_use_keys_in_different_orders_do_not_wait_for_each_other_in_a_circle(string names) => Play(3, 2, 5, stage =>
    {
        var keys = names.Split(' ');
        var done = Repeat(stage, [.. stage.Machines, .. stage.Machines], 3 * Second, (tenant, caller) => TransactAsync(tenant, async tx =>
        {
            foreach (var key in new[] { keys[caller % keys.Length], keys[(caller + 1) % keys.Length] })
                tx.Put(key, Next((await tx.GetAsync(key).ConfigureAwait(false))?.Text));
        }));
        Assert.True(done.Min() >= 8);
    });

    [Theory]
    [InlineData("1{a}", "1{a}", "1{a}")]
    [InlineData("", "1", "2")]
    public void Each_caller_gets_to_add_to_a_range_that_all_have_counted(string prefix, string even, string odd) => Play(3, 2, 5, stage =>
    {
        var done = Repeat(stage, stage.Machines, 2 * Second, (tenant, caller) => TransactAsync(tenant, async tx =>
            tx.Put($"{(caller % 2 == 0 ? even : odd)}{await tx.CountAsync(KeyRange.Prefix(prefix)).ConfigureAwait(false)}", "")));
        Assert.True(done.Min() >= 6);
    });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_waiting_callers_of_a_killed_node_delay_the_others_briefly(bool isLeader) => Play(3, 2, 5, stage =>
    {
        var victim = isLeader ? stage.AwaitLeader() : stage.Others(stage.AwaitLeader())[0];
        var (dying, surviving) = (Open(victim), Open(stage.Others(victim)[0]));
        for (var i = 0; i < 64; i++)
            _ = dying.UpdateAsync("1", Next);
        var update = Task.WhenAll(Enumerable.Range(0, 8).Select(_ => surviving.UpdateAsync("1", Next)));
        stage.Pass(40 * Millisecond);
        stage.Kill(victim);
        stage.Until(() => update.IsCompletedSuccessfully, "the other updates end", 700 * Millisecond);
    });

    [Theory]
    [InlineData(700, "1")]
    [InlineData(2_200, "1")]
    [InlineData(1_500, "1 2")]
    public void A_slow_delegate_gets_its_turn_and_the_other_callers_outlast_it(int milliseconds, string keys) => Play(3, 2, 5, stage =>
        Repeat(stage, stage.Machines, 5 * Second, (tenant, caller) =>
            caller == 0 ? tenant.IncrementAsync("1").AsTask() : UpdateSlowlyAsync(tenant, caller == 1 ? milliseconds : 1, keys)));

    [Fact]
    public void Too_many_slow_callers_waste_no_turn_and_fail_no_quick_one() => Play(1, 2, 5, stage =>
    {
        var committed = 0;
        Repeat(stage, Enumerable.Repeat(stage.Machines[0], 20), 15 * Second, async (tenant, caller) =>
        {
            await tenant.Client.Clock.DelayAsync(TimeSpan.FromMilliseconds(10 + (100 * caller)), default).ConfigureAwait(false);
            var update = UpdateSlowlyAsync(tenant, caller == 0 ? 1 : 1_000, "1");
            await update.ConfigureAwait(caller == 0 ? ConfigureAwaitOptions.None : ConfigureAwaitOptions.SuppressThrowing);
            committed += caller > 0 && update.IsCompletedSuccessfully ? 1 : 0;
        });
        Assert.InRange(committed, 10, 22);
    });

    [Fact]
    public void A_key_stays_reserved_while_its_caller_waits_for_another_partition() => Play(3, 2, 5, stage =>
        Repeat(stage, [.. stage.Machines, .. stage.Machines], 6 * Second, (tenant, caller) =>
            caller == 0 ? UpdateSlowlyAsync(tenant, 10, "1 2")
            : caller < 3 ? tenant.IncrementAsync("1").AsTask() : UpdateSlowlyAsync(tenant, 200, "2")));

    [Fact]
    public void A_node_without_a_connection_to_the_leader_gets_its_turns_through_a_relay() => Play(3, 2, 5, stage =>
    {
        var leader = stage.AwaitLeader();
        var relayed = stage.Others(leader)[0];
        stage.CutOneWay(leader, relayed);
        stage.CutOneWay(relayed, leader);
        stage.AskUntilDone(relayed, "SET", "session", "open");
        Repeat(stage, [relayed], Second, (tenant, _) => tenant.UpdateAsync("1", Next));
        var before = stage.Saw(Engine.Sometimes.RequestRelayed);
        var done = Repeat(stage, stage.Machines, 2 * Second, (tenant, _) => tenant.UpdateAsync("1", Next));
        Assert.True(5 * done.Min() >= done.Sum());
        Assert.True(stage.Saw(Engine.Sometimes.RequestRelayed) - before >= done.Min());
    });

    [Theory]
    [InlineData("1", false)]
    [InlineData("1", true)]
    [InlineData("2", false)]
    [InlineData("2", true)]
    public void The_second_batch_runs_although_the_key_of_the_failed_condition_is_busy(string key, bool writes) => Play(3, 2, 5, stage =>
    {
        var leader = stage.AwaitLeader();
        var done = Repeat(stage, [stage.Others(leader)[0], leader, leader], 2 * Second,
            (tenant, caller) => caller == 0 ? FailConditionAsync(tenant) : tenant.IncrementAsync("1").AsTask());
        Assert.True(done.Min() >= 15);

        async Task FailConditionAsync(Tenant tenant)
        {
            using TenantBatch batch = tenant.CreateBatch(), otherwise = tenant.CreateBatch();
            batch.Require("1 absent", 0).RequireValue("1", "never").Increment("1");
            var result = await tenant.TransactAsync(batch, writes ? otherwise.Increment(key) : otherwise.Get(key)).ConfigureAwait(false);
            Assert.Equal((false, 1), (result.Succeeded, result.FailedCondition));
            Assert.Single(result.Items);
        }
    });

    [Fact]
    public void No_commit_begins_in_the_last_round_trip() => Play(3, 30, 5, stage =>
    {
        var tenant = Open(stage.Others(stage.AwaitLeader())[0]);
        var late = tenant.TransactAsync(async tx =>
        {
            await tenant.Client.Clock.DelayAsync(TimeSpan.FromMilliseconds(4_980), default).ConfigureAwait(false);
            tx.Put("1", "late");
        });
        stage.Until(() => late.IsCompleted, "the slow transaction ends");
        Assert.IsType<UnavailableException>(late.Exception?.InnerException);
        for (var timeout = 400; timeout < 1_200; timeout += 30)
        {
            var hopeless = tenant.TransactAsync(
                async tx =>
                {
                    tx.Put("1", Next((await tx.GetAsync("1").ConfigureAwait(false))?.Text));
                    await tenant.IncrementAsync("1").ConfigureAwait(false);
                },
                new RequestOptions { Timeout = TimeSpan.FromMilliseconds(timeout) });
            stage.Until(() => hopeless.IsCompleted, "the conflicting transaction ends");
            Assert.IsType<TransactionConflictException>(hopeless.Exception?.InnerException);
        }
    });

    private static string Next(string? number) => $"{int.Parse(number ?? "0", CultureInfo.InvariantCulture) + 1}";

    private static Task UpdateSlowlyAsync(Tenant tenant, int milliseconds, string keys) => tenant.TransactAsync(async tx =>
    {
        foreach (var key in keys.Split(' '))
            tx.Put(key, Next((await tx.GetAsync(key).ConfigureAwait(false))?.Text));
        await tenant.Client.Clock.DelayAsync(TimeSpan.FromMilliseconds(milliseconds), default).ConfigureAwait(false);
    });

    /// <summary>The first run finds the keys. The second has them reserved, unless an earlier vote still holds one.</summary>
    private static async Task TransactAsync(Tenant tenant, Func<TenantTransaction, Task> action)
    {
        var runs = 0;
        await tenant.TransactAsync(tx =>
        {
            runs++;
            return action(tx);
        }).ConfigureAwait(false);
        Assert.InRange(runs, 1, 3);
    }

    private static void Play(int nodes, int roundTrip, int sync, Action<Stage> script) =>
        Stage.Play(Delays.Nodes(nodes, roundTrip, sync) with { Groups = 2 }, stage =>
        {
            stage.Pass(5 * Second);
            foreach (var machine in stage.Machines)
                stage.AskUntilDone(machine, "SET", "session", "open");
            script(stage);
        });

    private static Tenant Open(Machine machine) =>
        new(new TenantClient(new SimulatedExecutor(machine.Process!), new TwoGroups(), CommandLimits.Default, TimeSpan.FromSeconds(5)));

    /// <summary>Runs a loop for each caller, and returns the numbers of their calls. No call may fail.</summary>
    private int[] Repeat(Stage stage, IEnumerable<Machine> callers, long time, Func<Tenant, int, Task> call)
    {
        var end = stage.Now + time;
        var tenants = stage.Machines.ToDictionary(machine => machine, Open);
        var loops = Task.WhenAll(callers.Select(async (machine, caller) =>
        {
            var (tenant, count) = (tenants[machine], 0);
            for (; stage.Now < end; count++)
                await call(tenant, caller).ConfigureAwait(false);
            return count;
        }));
        stage.Until(() => loops.IsCompleted, "all callers end", time + (10 * Second));
        var done = loops.GetAwaiter().GetResult();
        output.WriteLine($"calls: {string.Join(", ", done)}");
        return done;
    }

    /// <summary>Keys that begin with 2 are in group 2, and all others in group 1.</summary>
    private sealed class TwoGroups : IKeyRouter
    {
        public int Partitions => 2;

        public KeyLayout? Layout { get; } = new(0, [new(0, 0), new(0, 0)]);

        public ulong HashOf(ReadOnlySpan<byte> key) => key.StartsWith("2"u8) ? 1UL : 0;

        public PartitionRoute RouteOf(ulong hash) => RouteOfPartition((int)hash);

        public PartitionRoute RouteOfPartition(int index) => new((uint)index + 1, 0);

        public bool TryReroute(Operation operation) => false;
    }
}
