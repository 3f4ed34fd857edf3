using System.Globalization;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Raft;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Times to live are exact with wrong wall clocks.</summary>
public sealed class ClockTests
{
    private const long HourInMilliseconds = 3_600_000;

    /// <summary>Whether the leader's clock is wrong, and its error in milliseconds.</summary>
    public static TheoryData<bool, long> WrongClocks => new()
    {
        { true, HourInMilliseconds }, { true, -HourInMilliseconds }, { false, HourInMilliseconds }, { false, -HourInMilliseconds }, { true, 30_000 },
            { false, -30_000 },
    };

    /// <summary>
    /// The leader's clock is an hour ahead for 0.2 s and one write. Keys with a time to live must not expire early afterwards, and locks
    /// must not be free.
    /// </summary>
    [Theory]
    [MemberData(nameof(WrongClocks))]
    public void A_wall_clock_that_is_wrong_for_a_moment_harms_no_time_to_live(bool isLeader, long jump) => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var wrong = isLeader ? leader : stage.Others(leader)[0];
        stage.Ask(wrong, "SET", "before", "1", "PX", "3000");
        wrong.Clock.Jump(jump);
        stage.Ask(wrong, "SET", "plain", "1");
        AssertTimesToLiveHold(stage);
        stage.Pass(200 * Millisecond);
        wrong.Clock.Jump(-jump);
        Stage.Assert(!stage.AskUntilDone(leader, "GET", "before").IsNil, "a key that was written before is gone");
        AssertTimesToLiveHold(stage);
        stage.Kill(leader);
        stage.Start(leader);
        AssertTimesToLiveHold(stage);
    });

    [Theory]
    [InlineData(HourInMilliseconds)]
    [InlineData(-HourInMilliseconds)]
    public void The_dates_of_messages_follow_the_wall_clocks_of_a_majority(long jump) =>
    Stage.Play(Stage.Nodes(3) with { Shards = 2, UpgradedAt = 1 }, stage =>
    {
        var leader = stage.AwaitLeader();
        stage.Ask(leader, "SET", "plain", "1");
        leader.Clock.Jump(jump);
        AssertLead(0);
        stage.Others(leader)[0].Clock.Jump(jump);
        AssertLead(jump);
        stage.Kill(leader);
        stage.Start(leader);
        AssertLead(jump);

        void AssertLead(long expected)
        {
            stage.Pass(10 * Second);
            Assert.All(stage.Machines, machine => Assert.InRange(Stage.Replica(machine).Machine.WallLead, expected - 1_000, expected + 1_000));
        }
    });

    /// <summary>The result is the same before and after restarts, on followers and leaders, and through every node.</summary>
    [Theory]
    [InlineData(HourInMilliseconds)]
    [InlineData(-HourInMilliseconds)]
    public void A_wall_clock_that_is_always_wrong_harms_no_time_to_live(long error) =>
    Stage.Play(Stage.Nodes(3) with { ClockErrors = [0, error, 0] }, stage =>
    {
        var wrong = stage.Machines[1];
        stage.Ask(wrong, "SET", "long", "1", "EX", "100");
        foreach (var leader in stage.Machines)
        {
            stage.LetLead(leader);
            AssertTimesToLiveHold(stage);
        }

        foreach (var machine in stage.Machines)
            stage.CutPower(machine);
        stage.Pass(500 * Millisecond);
        foreach (var machine in stage.Machines)
            stage.Start(machine);
        stage.AwaitLeader();
        stage.LetLead(wrong);
        AssertTimesToLiveHold(stage);
        Stage.Assert(!stage.AskUntilDone(wrong, "GET", "long").IsNil, "a key that lives for 100 s is gone after a few");
    });

    /// <summary>
    /// A time server corrects all machines at once. Relative times to live do not change; absolute dates follow the corrected clocks at
    /// once.
    /// </summary>
    [Theory]
    [InlineData(HourInMilliseconds)]
    [InlineData(-HourInMilliseconds)]
    [InlineData(10L * 365 * 24 * HourInMilliseconds)]
    public void Wall_clocks_that_are_all_set_change_no_time_to_live_and_are_what_dates_mean_from_then_on(long jump) =>
    Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        stage.Ask(leader, "SET", "before", "1", "PX", "5000");
        foreach (var machine in stage.Machines)
            machine.Clock.Jump(jump);
        AssertTimesToLiveHold(stage);
        stage.Pass(2200 * Millisecond - (stage.Now % Second));
        Stage.Assert(!stage.AskUntilDone(leader, "GET", "before").IsNil, "a key that was written before is gone");
        foreach (var machine in stage.Machines)
        {
            var date = machine.Clock.UnixMilliseconds + 2000;
            stage.AskUntilDone(machine, "SET", "date", "1", "PXAT", date.ToString(CultureInfo.InvariantCulture));
            var told = Number(stage.AskUntilDone(machine, "PEXPIRETIME", "date"));
            Stage.Assert(Math.Abs(told - date) <= 30, $"{date} was told as {told}");
            Stage.Assert(Math.Abs(Number(stage.AskUntilDone(machine, "PTTL", "date")) - (date - machine.Clock.UnixMilliseconds)) <= 30,
                "a date in two seconds is not two seconds away");
        }

        AssertTimesToLiveHold(stage);
        stage.Pass(3 * Second);
        Stage.Assert(stage.AskUntilDone(leader, "GET", "before").IsNil && stage.AskUntilDone(leader, "GET", "date").IsNil,
            "a key is there after its time");
    });

    /// <summary>All nodes are suspended for a day. No node has kept the log time, so the wall clocks of a majority determine it.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [InlineData(5)]
    public void Time_in_which_no_node_ran_counts(int nodes) => Stage.Play(Stage.Nodes(nodes) with { Shards = 2 }, stage =>
    {
        var leader = stage.AwaitLeader();
        stage.Ask(leader, "SET", "hour", "1", "EX", "3600");
        stage.Ask(leader, "SET", "week", "1", "EX", "604800");
        foreach (var machine in stage.Machines)
            stage.CutPower(machine);
        foreach (var machine in stage.Machines)
            machine.Clock.Jump(24 * HourInMilliseconds);
        if (nodes > 1)
            stage.Machines[0].Clock.Jump(30 * 24 * HourInMilliseconds);
        foreach (var machine in stage.Machines)
            stage.Start(machine);
        leader = stage.AwaitLeader();
        Stage.Assert(stage.AskUntilDone(leader, "GET", "hour").IsNil, "a key that was to live for an hour is there after a day");
        Stage.Assert(Number(stage.AskUntilDone(leader, "TTL", "week")) is > 518_390 and <= 518_400,
            "a day did not pass for a key that lives for a week");
        AssertTimesToLiveHold(stage);
    });

    /// <summary>Number of nodes, error of the wall clocks at the founding in milliseconds, and the way in which all nodes end.</summary>
    public static TheoryData<int, long, Ending> Stops
    {
        get
        {
            var data = new TheoryData<int, long, Ending>();
            foreach (var nodes in (int[])[1, 3])
            {
                foreach (var error in (long[])[-HourInMilliseconds, HourInMilliseconds])
                {
                    foreach (var ending in Enum.GetValues<Ending>())
                        data.Add(nodes, error, ending);
                }
            }

            return data;
        }
    }

    /// <summary>
    /// The log time differs from the wall clocks by an hour, because the clocks were wrong at first. This difference must not count as time
    /// without a running node: sessions would expire after a short restart, or short-lived keys would remain.
    /// </summary>
    [Theory]
    [MemberData(nameof(Stops))]
    public void A_stop_of_all_nodes_counts_for_as_long_as_it_was(int nodes, long error, Ending ending) =>
        Stage.Play(Stage.Nodes(nodes) with { ClockErrors = [.. Enumerable.Repeat(error, nodes)], QuiesceAfter = 300 * Millisecond }, stage =>
        {
            var leader = stage.AwaitLeader();
            foreach (var machine in stage.Machines)
                machine.Clock.Jump(-error);
            // An idle group, whose last entry is old when the nodes end.
            stage.AskUntilDone(leader, "SET", "session", "1", "EX", "1800");
            stage.AskUntilDone(leader, "SET", "short", "1", "PX", "63000");
            var written = stage.Now;
            stage.Pass(60 * Second);
            EndAll(stage, ending);
            leader = stage.AwaitLeader();
            Stage.Assert(stage.AskUntilDone(leader, "GET", "short").IsNil, "a key is there after its time");
            AssertLeft(stage, leader, "session", written, 1_800_000);
            // The second time, the nodes have a record of the second run.
            EndAll(stage, ending);
            AssertLeft(stage, stage.AwaitLeader(), "session", written, 1_800_000);
        });

    /// <summary>
    /// The log time differs from the wall clocks by an hour. A node that has just started does not know that before it hears a leader.
    /// </summary>
    [Theory]
    [InlineData(1, HourInMilliseconds)]
    [InlineData(3, HourInMilliseconds)]
    [InlineData(3, -HourInMilliseconds)]
    public void A_date_that_arrives_before_the_first_election_is_converted(int nodes, long error) =>
        Stage.Play(Stage.Nodes(nodes) with { ClockErrors = [.. Enumerable.Repeat(error, nodes)] }, stage =>
        {
            stage.AskUntilDone(stage.AwaitLeader(), "SET", "plain", "1");
            foreach (var machine in stage.Machines)
                machine.Clock.Jump(-error);
            stage.Pass(3 * Second);
            EndAll(stage, Ending.Kill);
            var date = stage.Machines[0].Clock.UnixMilliseconds + 60_000;
            var text = date.ToString(CultureInfo.InvariantCulture);
            var writes = stage.Machines.Select(m => stage.Begin(m, "SET", $"date {m.Name}", "1", "PXAT", text)).ToList();
            foreach (var (machine, write) in stage.Machines.Zip(writes))
            {
                Stage.Assert(stage.Await(write) is { IsError: false }, $"{machine.Name} has not waited for a leader");
                var told = Number(stage.AskUntilDone(machine, "PEXPIRETIME", $"date {machine.Name}"));
                Stage.Assert(Math.Abs(told - date) <= 500, $"{date} was told as {told}");
            }
        });

    /// <summary>
    /// An operator stops the nodes to correct their clocks. The machines' monotonic clocks continue and show the duration.
    /// </summary>
    [Theory]
    [InlineData(1, HourInMilliseconds)]
    [InlineData(3, HourInMilliseconds)]
    [InlineData(3, -HourInMilliseconds)]
    public void Clocks_that_are_set_while_no_node_runs_change_no_time_to_live(int nodes, long jump) => Stage.Play(Stage.Nodes(nodes), stage =>
    {
        stage.AskUntilDone(stage.AwaitLeader(), "SET", "session", "1", "EX", "1800");
        var written = stage.Now;
        stage.Pass(2 * Second);
        foreach (var machine in stage.Machines)
            stage.Kill(machine);
        foreach (var machine in stage.Machines)
            machine.Clock.Jump(jump);
        stage.Pass(5 * Second);
        foreach (var machine in stage.Machines)
            stage.Start(machine);
        AssertLeft(stage, stage.AwaitLeader(), "session", written, 1_800_000);
    });

    /// <summary>
    /// Two of three machines return after a power cut. The clock of one is always an hour behind, but shows the elapsed time as well as any
    /// other.
    /// </summary>
    [Theory]
    [InlineData(HourInMilliseconds)]
    [InlineData(-HourInMilliseconds)]
    public void A_clock_that_is_always_wrong_tells_how_long_no_node_ran(long error) =>
    Stage.Play(Stage.Nodes(3) with { ClockErrors = [error, 0, 0] }, stage =>
    {
        stage.AskUntilDone(stage.AwaitLeader(), "SET", "session", "1", "EX", "1800");
        var written = stage.Now;
        stage.Pass(2 * Second);
        foreach (var machine in stage.Machines)
            stage.CutPower(machine);
        stage.Pass(5 * Second);
        stage.Start(stage.Machines[0]);
        stage.Start(stage.Machines[1]);
        AssertLeft(stage, stage.AwaitLeader(), "session", written, 1_800_000);
        stage.Start(stage.Machines[2]);
    });

    /// <summary>
    /// Two of three nodes start, so a leader is elected before all wall clocks are known. The first read must not return a key that expired
    /// while no node ran.
    /// </summary>
    [Fact]
    public void The_first_read_after_a_start_of_all_sees_nothing_whose_time_is_over() => Stage.Play(Stage.Nodes(3), stage =>
    {
        stage.Ask(stage.AwaitLeader(), "SET", "k", "1", "PX", "1000");
        foreach (var machine in stage.Machines)
            stage.CutPower(machine);
        stage.Pass(5 * Second);
        var started = stage.Machines.Take(2).ToList();
        foreach (var machine in started)
            stage.Start(machine);
        stage.Until(() => started.TrueForAll(m => m.Process is { IsAlive: true }), "two nodes run");
        var reads = started.ConvertAll(m => stage.Begin(m, "GET", "k"));
        Stage.Assert(reads.TrueForAll(r => stage.Await(r) is null or { IsNil: true } or { IsError: true }), "a key was read after its time");
        Stage.Assert(stage.AskUntilDone(started[0], "GET", "k").IsNil, "a key is there after its time");
        stage.Start(stage.Machines[2]);
    });

    /// <summary>Log time continues without writes, across changes of leader and restarts of every node.</summary>
    [Fact]
    public void Time_goes_on_in_an_idle_group_from_leader_to_leader() => Stage.Play(Stage.Nodes(3) with { QuiesceAfter = 300 * Millisecond }, stage =>
    {
        var leader = stage.AwaitLeader();
        stage.Ask(leader, "SET", "k", "1", "PX", "9000");
        var written = stage.Now;
        // The wall clocks differ, so that the time cannot come from them.
        foreach (var machine in stage.Machines)
            machine.Clock.Jump(-HourInMilliseconds);
        for (var i = 0; i < 6; i++)
        {
            stage.Pass(Second);
            leader = stage.AwaitLeader();
            stage.Kill(leader);
            stage.AwaitLeader();
            stage.Start(leader);
            stage.Pass(100 * Millisecond);
        }

        leader = stage.AwaitLeader();
        var left = Number(stage.AskUntilDone(leader, "PTTL", "k"));
        var due = 9000 - ((stage.Now - written) / Millisecond);
        Stage.Assert(left >= due - 100 && left <= due + 200, $"{left} ms are left instead of {due}");
        stage.Pass((due * Millisecond) + (500 * Millisecond));
        Stage.Assert(stage.AskUntilDone(leader, "GET", "k").IsNil, "the key is there after its time");
    });

    /// <summary>
    /// The new leader has just restarted, and one of its voters has kept the log time. The wall clocks, which were changed meanwhile, do
    /// not matter.
    /// </summary>
    [Theory]
    [InlineData(HourInMilliseconds)]
    [InlineData(-HourInMilliseconds)]
    public void A_leader_that_was_just_started_goes_on_with_the_time_that_a_voter_has_kept(long jump) => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var (isolated, other) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        stage.Ask(leader, "SET", "k", "1", "PX", "9000");
        var written = stage.Now;
        stage.Pass(100 * Millisecond);
        // The node with the log time lacks an entry, so that it cannot be elected.
        stage.Isolate(isolated);
        stage.Ask(leader, "SET", "missed", "1");
        stage.Kill(leader);
        stage.Kill(other);
        foreach (var machine in stage.Machines)
            machine.Clock.Jump(jump);
        stage.Pass(3 * Second);
        stage.Heal();
        stage.Start(leader);
        Stage.Assert(stage.AwaitLeader() == leader, "the only one that can be elected is not the leader");
        var left = Number(stage.AskUntilDone(leader, "PTTL", "k"));
        var due = 9000 - ((stage.Now - written) / Millisecond);
        Stage.Assert(left >= due - 100 && left <= due + 200, $"{left} ms are left instead of {due}");
        stage.Start(other);
    });

    /// <summary>
    /// 1. One of three nodes is isolated and keeps the log time. 2. The others restart and start the log time again, with wall clocks that
    /// were set back. 3. The isolated node receives their entries from a leader that has restarted again and does not know the time yet. 4.
    /// It is elected. By its old time a lock that was just granted would have expired.
    /// </summary>
    [Fact]
    public void A_time_that_was_kept_while_others_began_anew_ends_no_lock_early() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var (isolated, other) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        stage.Ask(leader, "SET", "k", "1");
        stage.Pass(100 * Millisecond);
        stage.Isolate(isolated);
        stage.Kill(leader);
        stage.Kill(other);
        foreach (var machine in stage.Machines)
            machine.Clock.Jump(-HourInMilliseconds);
        stage.Pass(5 * Second);
        stage.Start(leader);
        stage.Start(other);
        stage.AwaitLeader(otherThan: isolated);
        Stage.Assert(stage.AskUntilDone(leader, "SET", "lock", "a", "NX", "PX", "4000").Text == "OK", "a free lock was not granted");
        stage.Kill(leader);
        stage.Kill(other);
        stage.Heal();
        // The isolated node elects one of them, receives the missing entries, and loses the leader before it can tell the time.
        stage.Start(leader);
        var missed = Stage.Replica(isolated).Core.LastIndex + 2;
        stage.Until(() => Stage.Replica(isolated).Core.LastIndex > missed, "the one that was cut off has the others' entries");
        Stage.Assert(Stage.Replica(isolated).Core.Role != RaftRole.Leader && Stage.Replica(leader).Time.Offset == LogClock.Unknown,
            "the leader knows the time already");
        stage.Kill(leader);
        stage.Start(other);
        Stage.Assert(stage.AwaitLeader() == isolated, "the one that has kept a time does not lead");
        Stage.Assert(stage.AskUntilDone(isolated, "SET", "lock", "b", "NX", "PX", "4000").IsNil, "a lock was granted twice");
        stage.Start(leader);
    });

    /// <summary>
    /// Checks through every node that a key exists with the requested time to live, that a lock is granted once, and that both end.
    /// </summary>
    private static void AssertTimesToLiveHold(Stage stage)
    {
        foreach (var machine in stage.Machines)
        {
            stage.AskUntilDone(machine, "DEL", "lock");
            Stage.Assert(stage.AskUntilDone(machine, "SET", "lock", "a", "NX", "PX", "600").Text == "OK", "a free lock was not granted");
            Stage.Assert(stage.AskUntilDone(machine, "SET", "lock", "b", "NX", "PX", "600").IsNil, "a lock was granted twice");
            stage.AskUntilDone(machine, "SET", "t", "1", "EX", "20");
            Stage.Assert(stage.AskUntilDone(machine, "GET", "t").Text == "1", "a key with a time to live of 20 s is not there");
            Stage.Assert(Number(stage.AskUntilDone(machine, "PTTL", "t")) is > 19_000 and <= 20_000, "20 s to live are told as something else");
            Stage.Assert(Number(stage.AskUntilDone(machine, "EXPIRE", "t", "10")) == 1 && Number(stage.AskUntilDone(machine, "TTL", "t")) is 9 or 10,
                "10 s to live are told as something else");
        }

        stage.Pass(700 * Millisecond);
        foreach (var machine in stage.Machines)
            Stage.Assert(stage.AskUntilDone(machine, "GET", "lock").IsNil, "a lock is held after its time");
    }

    private static void EndAll(Stage stage, Ending ending)
    {
        if (ending == Ending.Stop)
        {
            stage.StopAll(5 * Second);
            stage.Until(() => stage.Machines.All(m => m.Process is null), "all nodes have stopped");
            stage.Until(() => stage.Machines.All(m => m.Process is { IsAlive: true }), "all nodes run again");
            return;
        }

        foreach (var machine in stage.Machines)
        {
            if (ending == Ending.Kill)
                stage.Kill(machine);
            else
                stage.CutPower(machine);
        }

        stage.Pass(5 * Second);
        foreach (var machine in stage.Machines)
            stage.Start(machine);
    }

    /// <summary>
    /// Checks the remaining time to live against true time. It may be slightly longer, by the tolerance of each record, and shorter by at
    /// most one per cent.
    /// </summary>
    private static void AssertLeft(Stage stage, Machine machine, string key, long written, long life)
    {
        var left = Number(stage.AskUntilDone(machine, "PTTL", key));
        var passed = (stage.Now - written) / Millisecond;
        Stage.Assert(left >= life - passed - (passed / 100) - 10 && left <= life - passed + (passed / 100) + 500,
            $"{left} ms are left instead of {life - passed}");
    }

    private static long Number(RespReply reply) => long.Parse(reply.Text!, CultureInfo.InvariantCulture);
}

/// <summary>Ways in which all nodes end.</summary>
public enum Ending
{
    /// <summary>Orderly stop, as by SIGTERM.</summary>
    Stop,

    /// <summary>Killed processes, as by kill -9.</summary>
    Kill,

    /// <summary>Power cut of the machines.</summary>
    PowerCut,
}
