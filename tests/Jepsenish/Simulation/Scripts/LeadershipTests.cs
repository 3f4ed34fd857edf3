using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Choice of leaders, and the effect of transfers on writes.</summary>
public sealed class LeadershipTests
{
    /// <summary>A single node needs no election timeout.</summary>
    [Fact]
    public void A_node_that_is_alone_leads_as_soon_as_it_is_started_again() => Stage.Play(Stage.Nodes(1), stage =>
    {
        var machine = stage.Machines[0];
        stage.Kill(machine);
        stage.Start(machine);
        var begun = stage.Now;
        stage.Until(() => machine.Process is { IsAlive: true } && Stage.Replica(machine).Core.Role == RaftRole.Leader, "it leads again");
        Stage.Assert(stage.Now - begun < Stage.ElectionTimeout, $"it leads after {Show(stage.Now - begun)}");
    });

    /// <summary>The group is idle when the warm-up ends, so no heartbeat asks the node.</summary>
    [Fact]
    public void A_restarted_node_gets_its_leadership_back_when_it_is_warm() =>
    Stage.Play(Stage.Nodes(3) with { SteadyBeforeLeading = Second }, stage =>
    {
        stage.Pass(3 * Second);
        var preferred = stage.AwaitLeader();
        stage.Kill(preferred);
        var leader = stage.AwaitLeader(otherThan: preferred);
        stage.Start(preferred);
        stage.Until(() => preferred.Process is { IsAlive: true }, "it runs again");
        preferred.Process!.Node.Runtime.SetWarmingUp(true);
        // A new leader keeps a group for about ten seconds in any case.
        stage.Pass(20 * Second);
        Stage.Assert(stage.AwaitLeader() == leader, "the node leads while it warms up");
        preferred.Process.Node.Runtime.SetWarmingUp(false);
        stage.Until(() => preferred.Process.Leads(1), "the warm node leads", 2 * Second);
    });

    [Theory]
    [InlineData(0)]
    [InlineData(300)]
    public void A_restarted_node_gets_its_leadership_back_when_it_has_applied_the_log(long quiesceAfter) =>
    Stage.Play(Stage.Nodes(3) with { SteadyBeforeLeading = Second, QuiesceAfter = quiesceAfter * Millisecond }, stage =>
    {
        stage.Pass(3 * Second);
        var preferred = stage.AwaitLeader();
        stage.Kill(preferred);
        var leader = stage.AwaitLeader(otherThan: preferred);
        stage.AskUntilDone(leader, "SET", "k", "v");
        var term = Stage.Replica(leader).Core.Term;
        stage.Start(preferred);
        stage.Until(() => Stage.Holds(preferred, 1), "it runs again");
        Stage.Replica(preferred).IsWaitingForRoom = true;
        stage.Pass(20 * Second);
        Stage.Assert(!Stage.Replica(preferred).View.HasCaughtUp, "the node has applied the log");
        Stage.Assert(Stage.Replica(leader).Core.Term == term, "the node leads before it has applied the log");
        Stage.InTurn(preferred, static replica =>
        {
            replica.IsWaitingForRoom = false;
            replica.Schedule();
        });
        stage.Until(() => preferred.Process!.Leads(1), "the node leads", 2 * Second);
    });

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_node_that_warms_up_replaces_a_leader_that_is_killed_or_stops(bool isKilled) => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        foreach (var other in stage.Others(leader))
            other.Process!.Node.Runtime.SetWarmingUp(true);
        stage.Pass(Second);
        if (!isKilled)
        {
            leader.Process!.Node.Runtime.Shutdown.PrepareStop();
            stage.AwaitLeader(otherThan: leader);
        }

        stage.Kill(leader);
        stage.AwaitLeader(otherThan: leader);
        stage.Start(leader);
    });

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public void A_leader_that_stops_prefers_the_warm_node(int number) => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var cold = stage.Others(leader).ElementAt(number);
        cold.Process!.Node.Runtime.SetWarmingUp(true);
        stage.Pass(Second);
        leader.Process!.Node.Runtime.Shutdown.PrepareStop();
        Stage.Assert(stage.AwaitLeader(otherThan: leader) != cold, "the node leads while it warms up");
        stage.Kill(leader);
        stage.Start(leader);
    });

    [Fact]
    public void Draining_nodes_replace_a_leader_that_is_killed() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var others = stage.Others(leader).ToList();
        foreach (var other in others)
            other.Process!.Node.Runtime.Shutdown.PrepareStop();
        stage.Pass(Second);
        stage.Kill(leader);
        var killedAt = stage.Now;
        stage.AwaitLeader(otherThan: leader);
        Stage.Assert(stage.Now - killedAt < 2 * Second, $"the election took {Show(stage.Now - killedAt)}");
        foreach (var other in others)
            stage.Kill(other);
        foreach (var machine in stage.Machines)
            stage.Start(machine);
    });

    /// <summary>Otherwise the node would start the log time without the wall clocks of nodes that start together with it.</summary>
    [Fact]
    public void The_only_voter_of_a_group_leaves_the_other_nodes_time_to_start() => Stage.Play(Stage.Nodes(2), stage =>
    {
        var machine = stage.Machines[0];
        stage.AwaitLeader();
        foreach (var other in stage.Machines)
            Stage.Tell(other, GroupMap.CreateFirst(1, 2).With(DataGroup.New(2, 1, [machine.Number])));
        stage.AwaitLeader(2);
        foreach (var each in stage.Machines)
            stage.Kill(each);
        stage.Start(machine);
        var begun = stage.Now;
        stage.Until(() => machine.Process is { IsAlive: true } process && process.Leads(2), "it leads again");
        Stage.Assert(stage.Now - begun >= Stage.ElectionTimeout, $"it leads after {Show(stage.Now - begun)}");
        stage.Start(stage.Others(machine)[0]);
    });

    /// <summary>
    /// A preferred node with a full disk cannot take over its groups. Transfers to it must not be repeated, because each one stops
    /// proposals for an election timeout, and its reads must be forwarded.
    /// </summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_node_with_a_full_disk_is_given_no_leadership_and_its_clients_read_on() =>
    Stage.Play(Stage.Nodes(3) with { Shards = 2, SegmentBytes = 8 << 10, SteadyBeforeLeading = Second }, stage =>
    {
        var full = stage.Machines[0];
        stage.LetLead(full);
        stage.FillDisk(full, 16 << 10);
        for (var i = 0; Stage.Replica(full).RefusalOfProposals is null; i++)
        {
            Stage.Assert(i < 500, "the disk does not become full");
            stage.Ask(stage.Others(full)[0], "SET", $"fill {i % 10}", new string('x', 1000));
        }

        var leader = stage.AwaitLeader(otherThan: full);
        stage.Pass(100 * Millisecond);
        var term = Stage.Replica(leader).Core.Term;
        var (longest, slowestRead) = (0L, 0L);
        for (var until = stage.Now + (20 * Second); stage.Now < until; stage.Pass(20 * Millisecond))
        {
            var begun = stage.Now;
            Stage.Assert(stage.Ask(leader, "SET", "x", $"{begun}") is { IsError: false }, "a write was refused although two nodes are well");
            longest = Math.Max(longest, stage.Now - begun);
            begun = stage.Now;
            Stage.Assert(stage.Ask(full, "GET", "x") is { IsError: false }, "a read at the full node failed");
            slowestRead = Math.Max(slowestRead, stage.Now - begun);
        }

        Stage.Assert(longest < 50 * Millisecond, $"a write took {Show(longest)} although two nodes are well");
        Stage.Assert(slowestRead < 50 * Millisecond, $"a read at the full node took {Show(slowestRead)}");
        Stage.Assert(Stage.Replica(leader).Core.Term == term, "leadership moved");
        Stage.Assert(stage.Saw(Sometimes.ReadForwarded) > 100, "the full node did not forward its reads");
        stage.FreeDisk(full);
        // Writes through the other node would keep the leader there for a minute.
        stage.Until(() => stage.AwaitLeader() == full, "the preferred node leads again once it has space", 90 * Second);
    });

    /// <summary>
    /// If the leader is among the requesting nodes, nothing is forwarded, and its reads need no other node. An alternating leader would be
    /// worse than a remote one.
    /// </summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_leadership_follows_the_requests_and_goes_back_when_they_have_ceased() =>
    Stage.Play(Stage.Nodes(3) with { SteadyBeforeLeading = Second }, stage =>
    {
        var usual = stage.Machines[0];
        stage.LetLead(usual);
        var (busy, other) = (stage.Others(usual)[1], stage.Others(usual)[0]);
        stage.Pass(2 * Second);
        AskFor(10 * Second, from: [usual, other, busy]);
        Stage.Assert(usual.Process!.Leads(1), "the leadership has left a node though requests come from everywhere");

        var term = Stage.Replica(usual).Core.Term;
        AskFor(20 * Second, from: [busy]);
        Stage.Assert(busy.Process!.Leads(1), "the leadership does not follow the requests");
        Stage.Assert(Stage.Replica(busy).Core.Term == ++term, "the leadership went to and fro");
        AskFor(20 * Second, from: [busy, busy, other]);
        stage.Pass(20 * Second);
        Stage.Assert(Stage.Replica(busy).Core.Term == term,
            "the leadership does not stay, though most requests come from where it is, or did a moment ago");

        stage.Until(() => usual.Process!.Leads(1), "the usual node leads again when nobody asks", 90 * Second);

        void AskFor(long time, IReadOnlyList<Machine> from)
        {
            var until = stage.Now + time;
            for (var i = 0; stage.Now < until; i++, stage.Pass(20 * Millisecond))
                Stage.Assert(stage.Ask(from[i % from.Count], "INCR", "counter") is { IsError: false }, "a request failed");
        }
    });

    /// <summary>
    /// A node that must not lead votes until another node leads. Its clients' requests must not keep the leadership there.
    /// </summary>
    [Fact]
    public void A_node_that_is_to_hold_a_group_no_more_hands_it_over_though_all_requests_come_from_there() =>
    Stage.Play(Stage.Nodes(3) with { SteadyBeforeLeading = Second }, stage =>
    {
        var leaving = stage.Machines[0];
        stage.LetLead(leaving);
        for (var until = stage.Now + (5 * Second); stage.Now < until; stage.Pass(10 * Millisecond))
            stage.Ask(leaving, "INCR", "counter");
        var map = GroupMap.CreateFirst(1, 3);
        map = map.With(map.Groups[0].MoveTo([2, 3]));
        foreach (var machine in stage.Machines)
            Stage.Tell(machine, map);
        for (var until = stage.Now + (10 * Second); leaving.Process!.Leads(1); stage.Pass(10 * Millisecond))
        {
            Stage.Assert(stage.Now < until, "it keeps the leadership");
            stage.Ask(leaving, "INCR", "counter");
        }
    });

    /// <summary>
    /// All nodes read equally. Reads of the leader must count like those of other nodes, although it does not forward them.
    /// </summary>
    [Fact]
    public void A_leadership_is_not_kept_by_reads_that_come_from_everywhere() =>
    Stage.Play(Stage.Nodes(3) with { SteadyBeforeLeading = Second }, stage =>
    {
        var leader = stage.Machines[1];
        stage.LetLead(leader);
        var clients = stage.Machines.SelectMany(machine => Enumerable.Range(0, 8).Select(_ => stage.Connect(machine))).ToList();
        for (var until = stage.Now + (20 * Second); !stage.Machines[0].Process!.Leads(1); stage.Pass(20 * Millisecond))
        {
            Stage.Assert(stage.Now < until, "the usual node does not lead");
            foreach (var reply in clients.Select(client => stage.Begin(client, "GET", "x")).ToList())
                stage.Await(reply);
        }
    });

    /// <summary>A node with a hanging disk learns the index of a read but cannot apply entries up to it.</summary>
    [Fact]
    public void A_node_whose_disk_hangs_lets_the_leader_serve_its_reads() => Stage.Play(Stage.Nodes(3) with { Shards = 2 }, stage =>
    {
        var leader = stage.AwaitLeader();
        var hung = stage.Others(leader)[0];
        stage.Ask(hung, "SET", "x", "0");
        stage.HangDisk(hung, 4 * Second);
        stage.Ask(leader, "SET", "x", "1");
        for (var i = 0; i < 20; i++)
        {
            var begun = stage.Now;
            Stage.Assert(stage.Ask(hung, "GET", "x")?.Text == "1", "the read failed");
            Stage.Assert(stage.Now - begun < 500 * Millisecond, $"the read took {Show(stage.Now - begun)}");
            stage.Pass(50 * Millisecond);
        }
    });

    /// <summary>The leader must stop, and the first possible successor does not take over. It is asked once, then another one.</summary>
    [Fact]
    public void A_leader_that_must_go_does_not_insist_on_a_successor_that_does_not_take_over() =>
    Stage.Play(Stage.Nodes(5) with { Shards = 2, Groups = 2 }, stage =>
    {
        var leader = stage.AwaitLeader();
        // The writes that reveal the hanging disk go to another group. The first successor must not lack entries of this group.
        stage.LetLead(leader, group: 2);
        var other = stage.Connect(leader, group: 2);
        stage.Ask(other, "SET", "y", "1");
        var deaf = stage.Others(leader)[0];
        stage.Ask(leader, "SET", "x", "1");
        stage.Pass(100 * Millisecond);
        Stage.StallTurn(deaf, 4 * Second, shard: 1);
        var (hungAt, ledAt) = (0L, 0L);
        stage.When(() => deaf.Process!.IsInTurn, "the first successor stands still", () =>
        {
            hungAt = stage.Now;
            stage.HangDisk(leader, 3 * Second);
            _ = stage.Begin(other, "SET", "y", "2");
        });
        stage.When(() => hungAt > 0 && stage.Others(leader, deaf).Any(m => Stage.Replica(m).Core.Role == RaftRole.Leader), "another node leads",
            () => ledAt = stage.Now);
        stage.Pass(5 * Second);
        Stage.Assert(ledAt - hungAt is > 0 and < 1200 * Millisecond, $"another node leads {Show(ledAt - hungAt)} after the disk began to hang");
    });

    /// <summary>Nodes that stop together must not transfer their groups to each other, which would raise terms by hundreds.</summary>
    [Fact]
    public void Nodes_that_stop_together_do_not_pass_leadership_to_and_fro() => Stage.Play(Stage.Nodes(3) with { Shards = 2, Groups = 8 }, stage =>
    {
        for (uint group = 1; group <= 8; group++)
            stage.AwaitLeader(group);
        var terms = Enumerable.Range(1, 8).Select(g => Stage.Replica(stage.AwaitLeader((uint)g), (uint)g).Core.Term).ToList();
        var begun = stage.Now;
        stage.StopAll(Second);
        stage.Until(() => stage.Machines.All(m => m.Process is null), "all nodes stop", Second);
        Stage.Assert(stage.Now - begun < 300 * Millisecond, $"they needed {Show(stage.Now - begun)}");
        for (uint group = 1; group <= 8; group++)
        {
            var last = stage.Machines.Max(m => m.Ledger.Group(group).Term);
            Stage.Assert(last <= terms[(int)group - 1] + 2, $"group {group} went from term {terms[(int)group - 1]} to {last}");
        }
    });

    /// <summary>A node that stops alone causes no elections: its groups have other leaders before it ends.</summary>
    [Fact]
    public void A_node_that_stops_alone_has_transferred_its_groups() => Stage.Play(Stage.Nodes(3) with { Groups = 8 }, stage =>
    {
        for (uint group = 1; group <= 8; group++)
            stage.AwaitLeader(group);
        var stopping = stage.AwaitLeader();
        stage.Stop(stopping, Second);
        stage.Until(() => stopping.Process is null, "it stops", Second);
        for (uint group = 1; group <= 8; group++)
        {
            var led = group;
            Stage.Assert(stage.Others(stopping).Any(m => Stage.Replica(m, led).Core.Role == RaftRole.Leader), $"nobody leads group {group}");
        }
    });

    /// <summary>
    /// A joint configuration commits during a transfer and is not left. The transfer then fails, and no further write follows.
    /// </summary>
    [Fact]
    public void A_joint_configuration_is_left_after_a_failed_transfer_although_nothing_is_written() => Stage.Play(Stage.Nodes(5), stage =>
    {
        var leader = stage.AwaitLeader();
        var (target, demoted, removed) = (stage.Others(leader)[0], stage.Others(leader)[1], stage.Others(leader)[2]);
        Stage.StallTurn(target, 2 * Second);
        var core = Stage.Replica(leader).Core;
        var status = ProposeStatus.NotLeader;
        stage.When(() => target.Process!.IsInTurn, "the target stands still", () => Stage.InTurn(leader, replica =>
        {
            status = replica.Core.ProposeConfiguration(
                new ConfigurationChange([(ConfigurationStep.AddLearner, demoted.Number), (ConfigurationStep.Remove, removed.Number)]), 0,
                    replica.Now, out _);
            replica.Core.TransferLeadership(replica.Core.Configuration.MemberOn(target.Number), replica.Now);
        }));
        stage.When(() => core.TransferTarget != 0 && core.Configuration.IsJoint && core.CommitIndex == core.LastIndex,
            "the joint configuration is committed while a transfer is under way", () => { });
        stage.Pass(Second);
        Stage.Assert(status == ProposeStatus.Accepted && core.TransferTarget == 0 && core.Role == RaftRole.Leader, "the transfer did not fail");
        Stage.Assert(!core.Configuration.IsJoint && core.CommitIndex == core.LastIndex, "the configuration stays joint");
    });

    /// <summary>
    /// A leader learns of a later term, and in the same turn the follower of a running snapshot reconnects. Repeated chunks must not carry
    /// the new term, in which this node does not lead.
    /// </summary>
    [Fact]
    public void No_chunk_of_a_snapshot_leaves_after_leadership_was_lost_in_the_same_turn() =>
    Stage.Play(Stage.NodesWithShortLogs(3) with { ChunkBytes = 64 }, stage =>
    {
        var leader = stage.AwaitLeader();
        var (away, heir) = (stage.Others(leader)[0], stage.Others(leader)[1]);
        stage.Isolate(away);
        stage.AwaitLost(leader, away);
        stage.FillBeyond(leader, away);
        stage.Heal();
        stage.Until(() => Stage.Replica(leader).Core.StatusOf(away.Number).NeedsSnapshot(ulong.MaxValue), "a snapshot is begun", 2 * Second);
        // The first chunks are under way then.
        stage.Pass(3 * Millisecond);
        var term = Stage.Replica(leader).Core.Term;
        Stage.InTurn(leader, replica =>
        {
            Stage.Assert(replica.Core.StatusOf(away.Number).NeedsSnapshot(ulong.MaxValue), "the snapshot has ended too early");
            replica.OnMessage(new HeartbeatAcknowledged
            {
                From = Stage.Replica(heir).Core.Self, To = replica.Core.Self, Term = term + 1, SentAtEcho = long.MinValue,
            });
            replica.OnPeerConnected(away.Number);
        });
        stage.Pass(4 * Second);
        Stage.Assert(Stage.Replica(leader).Core.Term > term, "the old leader is still in its term");
    });
}
