using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>The waits of the .NET client, in simulated time. <see cref="SimulatedExecutor"/> fails a run that reaches the thread pool.</summary>
public sealed class ClientWaitTests
{
    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 12)];

    [Theory]
    [MemberData(nameof(Seeds))]
    public void A_reader_gets_all_appends_in_order_through_an_upgrade_and_a_failover(int seed) =>
        Stage.Play(Stage.Nodes(3) with { Seed = (ulong)seed }, stage =>
        {
            const int Count = 30;
            var random = Randomness.Fork((ulong)seed, "client waits");
            var leader = stage.AwaitLeader();
            var streams = stage.Others(leader).Select(machine => Open(machine).Stream("events")).ToList();
            var upgradeAt = random.Between(3, 15);
            var killAt = random.Between(upgradeAt, Count - 1);
            var read = streams[0].WatchAsync().Take(Count).Select(entry => entry.Value).ToListAsync().AsTask();
            List<Task> appends = [];
            for (var i = 0; i < Count; i++)
            {
                appends.Add(streams[1].AppendAsync($"{i}").AsTask());
                stage.Pass(random.Time(0, 20 * Millisecond));
                if (i == upgradeAt)
                {
                    Assert.DoesNotContain(appends, append => append.IsCompleted);
                    foreach (var machine in stage.Machines)
                        machine.Process!.Node.Runtime.SetFeatureLevel(FeatureLevel.Current);
                }

                if (i == killAt)
                    stage.Kill(leader);
            }

            stage.Until(() => read.IsCompleted && appends.TrueForAll(append => append.IsCompletedSuccessfully), "all entries are read");
            Assert.Equal(Enumerable.Range(0, Count).Select(i => $"{i}"), ResultOf(read));
        });

    [Fact]
    public void A_wait_for_the_level_ends_at_its_deadline() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var append = Open(stage.AwaitLeader()).Stream("events").AppendAsync("early").AsTask();
        stage.Pass(4 * Second);
        Assert.False(append.IsCompleted);
        stage.Pass(2 * Second);
        Assert.IsType<UnavailableException>(append.Exception?.InnerException);
    });

    [Fact]
    public void A_reader_of_a_quiet_key_sleeps_until_it_is_woken() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var signal = new KeySignal(Open(stage.AwaitLeader()).Client, [.. "quiet"u8], default);
        var started = signal.WaitAsync();
        stage.Until(() => started.IsCompletedSuccessfully, "the watch begins");
        var woken = signal.WaitAsync();
        stage.Pass(Second);
        signal.Wake();
        Assert.False(woken.IsCompleted);
        stage.Pass(Millisecond);
        Assert.True(woken.IsCompletedSuccessfully);
        var ended = signal.DisposeAsync().AsTask();
        stage.Until(() => ended.IsCompletedSuccessfully, "the watch ends");
    });

    private static T ResultOf<T>(Task<T> ended) => ended.GetAwaiter().GetResult();

    private static Tenant Open(Machine machine)
    {
        var executor = new SimulatedExecutor(machine.Process!);
        var clock = ClientClock.Of(executor);
        var link = new NodeLink(clock);
        link.Connect(machine.Process!.Node);
        var context = new ClientContext(clock) { Level = link.Level };
        return new Tenant(new TenantClient(executor, machine.Process.KeysOf(1), CommandLimits.Default, TimeSpan.FromSeconds(5), null, context));
    }
}
