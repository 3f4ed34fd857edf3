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
using static RaftKv.Tests.Jepsenish.Simulation.SimulatedTime;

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
