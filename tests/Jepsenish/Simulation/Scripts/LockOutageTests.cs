using System.Globalization;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Locks survive periods in which they cannot be renewed.</summary>
public sealed class LockOutageTests
{
    private const int TimeToLive = 3_000;

    // Remaining time to live when the outage starts, and the tolerance for the end of a lock after the outage.
    private const int Rest = 1_000, Slack = 500;

    /// <summary>
    /// A lock of three seconds survives half a minute without a majority. The holder keeps its remaining time after the next election, and
    /// no other client gets the lock meanwhile.
    /// </summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void An_outage_costs_nobody_a_lock(bool isPowerCut) => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var token = Acquire(stage, leader, "a");
        if (isPowerCut)
        {
            foreach (var machine in stage.Machines)
                stage.CutPower(machine);
        }
        else
        {
            foreach (var machine in stage.Machines)
                stage.Isolate(machine);
        }

        stage.Pass(30 * Second);
        if (isPowerCut)
        {
            foreach (var machine in stage.Machines)
                stage.Start(machine);
        }
        else
        {
            stage.Heal();
        }

        // A request sent before the election is the first to be served.
        stage.Until(() => stage.Machines.All(m => m.Process is { IsAlive: true }), "all nodes run");
        var early = stage.Machines.Select(m => stage.Begin(m, "LOCK.ACQUIRE", "lock", $"early {m.Name}", "1000")).ToList();
        leader = stage.AwaitLeader();
        Stage.Assert(early.TrueForAll(e => stage.Await(e) is null or { IsNil: true } or { IsError: true }), "somebody else had the lock at once");
        Stage.Assert(stage.AskUntilDone(leader, "LOCK.ACQUIRE", "lock", "b", "1000").IsNil, "somebody else has the lock");
        Stage.Assert(stage.AskUntilDone(leader, "LOCK.RENEW", "lock", "a", $"{TimeToLive}").Text == $"{token}", "the lock was lost in the outage");
        Stage.Assert(stage.Saw(Engine.Sometimes.LeaseClockStood) > 0, "the lease clock never stood still");
        stage.Pass((TimeToLive + 100) * Millisecond);
        Stage.Assert(Acquire(stage, leader, "b") > token, "a token is not greater than those before it");
    });

    /// <summary>
    /// A holder that never returns has the lock for its time to live after the outage, and no longer. A node learns until when the group
    /// had a leader from its log, or from its last checkpoint if no entry follows.
    /// </summary>
    [Theory]
    [InlineData(1, false, false)]
    [InlineData(1, true, true)]
    [InlineData(3, false, true)]
    [InlineData(3, true, false)]
    public void A_lock_whose_holder_is_gone_ends_after_a_restart_when_its_time_is_over(int nodes, bool isPowerCut, bool isCheckpointed) =>
    Stage.Play(Stage.Nodes(nodes) with { CheckpointBytes = isCheckpointed ? 1 : 64 << 10 }, stage =>
    {
        var token = Acquire(stage, stage.AwaitLeader(), "a");
        stage.Pass((TimeToLive - Rest) * Millisecond);
        foreach (var machine in stage.Machines)
        {
            if (isPowerCut)
                stage.CutPower(machine);
            else
                stage.Kill(machine);
        }

        stage.Pass(30 * Second);
        foreach (var machine in stage.Machines)
            stage.Start(machine);
        var leader = stage.AwaitLeader();
        Stage.Assert(stage.AskUntilDone(leader, "LOCK.ACQUIRE", "lock", "b", "1000").IsNil, "the lock was lost in the outage");
        stage.Pass((TimeToLive + Slack) * Millisecond);
        Stage.Assert(Acquire(stage, leader, "b") > token, "a token is not greater than those before it");
    });

    /// <summary>During ten successive elections, the lock lives longer only by the times between the leaders.</summary>
    [Fact]
    public void Changes_of_leader_do_not_keep_a_lock_alive() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var token = Acquire(stage, leader, "a");
        for (var i = 0; i < 10; i++)
        {
            leader = stage.Others(leader)[i % 2];
            stage.LetLead(leader);
            stage.Pass(TimeToLive / 10 * Millisecond);
        }

        stage.Pass(Second);
        Stage.Assert(Acquire(stage, leader, "b") > token, "a token is not greater than those before it");
    });

    /// <summary>
    /// No requests follow a change of leader. A lock still ends on time, and not later by the time in which the new leader was idle.
    /// </summary>
    [Theory]
    [InlineData(true, 0)]
    [InlineData(true, 300)]
    [InlineData(false, 0)]
    [InlineData(false, 300)]
    public void A_quiet_group_keeps_no_lock_beyond_its_time(bool isTransfer, long quiesceAfter) =>
    Stage.Play(Stage.Nodes(3) with { QuiesceAfter = quiesceAfter * Millisecond }, stage =>
    {
        var leader = stage.AwaitLeader();
        Acquire(stage, leader, "a");
        stage.Pass((TimeToLive - Rest) * Millisecond);
        if (isTransfer)
            stage.LetLead(stage.Others(leader)[0]);
        else
            stage.Kill(leader);
        var next = stage.AwaitLeader(otherThan: leader);
        stage.Pass((Rest + Slack) * Millisecond);
        Acquire(stage, next, "b");
        if (!isTransfer)
            stage.Start(leader);
    });

    /// <summary>
    /// A leader loses its majority for a while and leads again. Locks live longer by this period, but not by earlier idle time.
    /// </summary>
    [Fact]
    public void A_leader_that_comes_back_keeps_no_lock_for_the_time_in_which_it_led() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var (other, behind) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        // Without the lock in its log, this node cannot be elected.
        stage.Isolate(behind);
        Acquire(stage, leader, "a");
        stage.Pass((TimeToLive - Rest) * Millisecond);
        stage.Kill(other);
        stage.Pass(Second);
        stage.Heal();
        Stage.Assert(stage.AwaitLeader() == leader, "the only one that can be elected is not the leader");
        stage.Pass((Rest + Slack) * Millisecond);
        Acquire(stage, leader, "b");
        stage.Start(other);
    });

    /// <summary>
    /// All processes are suspended for longer than a lock lives. Afterwards the holder can renew it, and no other client has had it.
    /// </summary>
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_cluster_that_stands_still_costs_nobody_a_lock(int nodes) => Stage.Play(Stage.Nodes(nodes), stage =>
    {
        var leader = stage.AwaitLeader();
        var token = Acquire(stage, leader, "a");
        for (var i = 0; i < 3; i++)
        {
            stage.Pass(Second);
            var other = stage.Begin(leader, "LOCK.ACQUIRE", "lock", $"b{i}", "1000", "WAIT", "100");
            stage.Pass(10 * Millisecond);
            foreach (var machine in stage.Machines)
                stage.Pause(machine, 2 * TimeToLive * Millisecond);
            stage.Pass(2 * TimeToLive * Millisecond);
            Stage.Assert(stage.Await(other) is null or { IsNil: true } or { IsError: true }, "somebody else had the lock");
            leader = stage.AwaitLeader();
            Stage.Assert(stage.AskUntilDone(leader, "LOCK.RENEW", "lock", "a", $"{TimeToLive}").Text == $"{token}",
                "the lock was lost while nothing ran");
        }

        stage.Pass((TimeToLive + Slack) * Millisecond);
        Acquire(stage, leader, "c");
    });

    /// <summary>
    /// All machines stand still while their group is idle, as in the snapshot of a virtual machine. The old leader returns late or
    /// never, so a follower leads that has seen no sign of a leader since.
    /// </summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void An_idle_group_that_stands_still_costs_nobody_a_lock(bool returns) =>
    Stage.Play(Stage.Nodes(3) with { QuiesceAfter = 2 * Second }, stage =>
    {
        var leader = stage.AwaitLeader();
        var token = Acquire(stage, leader, "a", 5_000);
        stage.Pass(4 * Second);
        Stage.Assert(!Stage.Replica(leader).Core.IsQuiescent, "a group with a lock is quiescent");
        foreach (var machine in stage.Machines)
            stage.Pause(machine, (machine == leader ? 23 : 20) * Second);
        if (!returns)
            stage.Kill(leader);
        stage.Pass(20 * Second);
        var next = stage.AwaitLeader(otherThan: leader);
        Stage.Assert(stage.AskUntilDone(next, "LOCK.RENEW", "lock", "a", $"{TimeToLive}").Text == $"{token}", "the lock was lost while nothing ran");
        stage.Pass((TimeToLive + Slack) * Millisecond);
        Acquire(stage, next, "b");
    });

    /// <summary>A follower stands still in an idle group while the others work. Its standstill keeps no lock beyond its time.</summary>
    [Fact]
    public void A_follower_that_stood_still_keeps_no_lock_for_the_time_in_which_others_led() =>
    Stage.Play(Stage.Nodes(3) with { QuiesceAfter = 300 * Millisecond }, stage =>
    {
        var leader = stage.AwaitLeader();
        var next = stage.Others(leader)[0];
        Acquire(stage, leader, "a");
        stage.Pass(500 * Millisecond);
        stage.Pause(next, Second);
        stage.Pass((TimeToLive - Rest - 500) * Millisecond);
        stage.LetLead(next);
        stage.Pass((Rest + Slack) * Millisecond);
        Acquire(stage, next, "b");
    });

    /// <summary>The threads of the leader or of both followers are busy for two seconds, while the connections stay up.</summary>
    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    public void Busy_replicas_cost_neither_an_election_nor_a_lock(bool isLeaderBusy, bool isLeaderKilled) =>
    Stage.Play(Stage.Nodes(3) with { QuiesceAfter = 0 }, stage =>
    {
        stage.Pass(10 * Second);
        var leader = stage.AwaitLeader();
        var term = Stage.Replica(leader).Core.Term;
        Acquire(stage, leader, "a", Rest);
        var until = stage.Now + (2 * Second);
        var busy = isLeaderBusy ? [leader] : stage.Others(leader);
        foreach (var machine in busy)
            Stage.StallTurn(machine, 2 * Second);
        WriteAt(stage.Now);
        if (isLeaderKilled)
            stage.When(() => stage.Now >= until - (50 * Millisecond), "the followers are about to run", () => stage.Kill(leader));
        stage.Until(() => stage.Now >= until, "the threads run again");
        leader = stage.AwaitLeader();
        Stage.Assert(stage.AskUntilDone(leader, "LOCK.ACQUIRE", "lock", "b", "1000").IsNil, "the lock was lost while its group was busy");
        stage.Pass((Rest + Slack) * Millisecond);
        Acquire(stage, leader, "b");
        Stage.Assert(isLeaderKilled || Stage.Replica(leader).Core.Term == term, "there was an election");

        void WriteAt(long time) => stage.When(() => stage.Now >= time, "a write is due", () =>
        {
            _ = stage.Write(leader, "k", "v");
            if (time < until - (100 * Millisecond))
                WriteAt(time + (2 * Millisecond));
        });
    });

    [Fact]
    public void A_write_replaces_the_hung_leader_of_a_quiescent_group() =>
    Stage.Play(Stage.Nodes(3) with { QuiesceAfter = 300 * Millisecond }, stage =>
    {
        stage.Pass(10 * Second);
        var leader = stage.AwaitLeader();
        var others = stage.Others(leader);
        Acquire(stage, others[0], "a", Rest);
        stage.Pass(2 * Second);
        stage.Until(() => Stage.Replica(leader).Core.IsQuiescent, "the group is quiescent");
        Stage.StallTurn(leader, 20 * Second);
        _ = stage.Write(others[0], "k", "v");
        var due = stage.Now + (3700 * Millisecond);
        stage.When(() => others.Any(machine => machine.Process!.Leads(1)), "another node leads", () => Stage.Assert(stage.Now < due, "too late"));
        stage.Pass(20 * Second);
    });

    [Fact]
    public void A_read_at_a_hung_leader_does_not_turn_the_idle_time_into_an_outage() =>
    Stage.Play(Stage.Nodes(3) with { QuiesceAfter = 300 * Millisecond }, stage =>
    {
        stage.Pass(10 * Second);
        var leader = stage.AwaitLeader();
        var reader = stage.Others(leader)[0];
        Acquire(stage, leader, "a", 12_000);
        stage.Pass(9 * Second);
        Stage.StallTurn(leader, 4 * Second);
        _ = stage.Begin(reader, "GET", "k");
        stage.AwaitLeader(otherThan: leader);
        stage.Pass(4 * Second);
        Acquire(stage, reader, "b");
    });

    public static TheoryData<string, bool, bool> Outages()
    {
        var rows = new TheoryData<string, bool, bool>();
        foreach (var outage in (string[])["disks of followers", "all disks", "disks, then the leader", "full disks", "paused followers", "network"])
        {
            rows.Add(outage, true, true);
            rows.Add(outage, false, true);
            rows.Add(outage, true, false);
        }

        return rows;
    }

    [Theory]
    [MemberData(nameof(Outages))]
    public void A_renewing_holder_keeps_its_lock_and_a_dead_one_gains_only_the_outage(string outage, bool isAtLeader, bool isUpgraded) =>
    Stage.Play(Stage.Nodes(3) with { UpgradedAt = isUpgraded ? 0 : long.MaxValue }, stage =>
    {
        const long length = 2 * TimeToLive * Millisecond;
        var leader = stage.AwaitLeader();
        var home = isAtLeader ? leader : stage.Others(leader)[0];
        var token = Acquire(stage, home, "a");
        stage.AskUntilDone(home, "LOCK.ACQUIRE", "dead", "a", $"{TimeToLive}");
        var holder = new RepeatedRequest(stage, home, Second, "LOCK.RENEW", "lock", "a", $"{TimeToLive}");
        var rival = new RepeatedRequest(stage, leader, 100 * Millisecond, "LOCK.ACQUIRE", "lock", "b", "1000");
        stage.Pass(900 * Millisecond);
        foreach (var machine in outage is "all disks" or "full disks" ? stage.Machines : stage.Others(leader))
        {
            if (outage == "paused followers")
                stage.Pause(machine, length);
            else if (outage == "network")
                stage.Isolate(machine);
            else if (outage == "full disks")
                stage.FillDisk(machine, 0);
            else
                stage.HangDisk(machine, length);
        }

        stage.Pass(length - Millisecond);
        if (outage == "disks, then the leader")
        {
            stage.CutPower(leader);
            stage.Start(leader);
        }

        stage.Heal();
        foreach (var machine in stage.Machines)
            stage.FreeDisk(machine);
        stage.AwaitLeader();
        stage.Pass(TimeToLive * Millisecond);
        Stage.Assert(!stage.AskUntilDone(home, "LOCK.ACQUIRE", "dead", "b", "1000").IsNil, "the dead holder still has its lock");
        rival.Stop();
        holder.Stop();
        Stage.Assert(stage.AskUntilDone(home, "LOCK.RENEW", "lock", "a", "1000").Text == $"{token}", "the living holder has lost its lock");
    });

    private static ulong Acquire(Stage stage, Machine machine, string owner, int timeToLive = TimeToLive)
    {
        var reply = stage.AskUntilDone(machine, "LOCK.ACQUIRE", "lock", owner, timeToLive.ToString(CultureInfo.InvariantCulture));
        Stage.Assert(!reply.IsNil, $"{owner} does not get the lock");
        return ulong.Parse(reply.Text!, CultureInfo.InvariantCulture);
    }
}
