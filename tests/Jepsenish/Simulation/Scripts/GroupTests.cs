using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Scripts;

/// <summary>Groups are added and removed while nodes run, with crashes in between.</summary>
public sealed class GroupTests
{
    /// <summary>Moments from before the first turn that knows the change until long after everything is durable.</summary>
    private static readonly long[] Moments =
        [0, 20 * Microsecond, 100 * Microsecond, 400 * Microsecond, Millisecond, 3 * Millisecond, 20 * Millisecond, 400 * Millisecond];

    [Fact]
    public void A_group_comes_and_goes_though_a_node_loses_its_power_at_any_moment_of_it() => Stage.Play(Stage.NodesWithShortLogs(3), stage =>
    {
        stage.AwaitLeader();
        var map = GroupMap.CreateFirst(1, 3);
        for (var i = 0; i < Moments.Length; i++)
        {
            var victim = stage.Machines[i % 3];
            var group = map.HighestNumber + 1;
            map = map.With(DataGroup.New(group, 1, [1, 2, 3]));
            TellAll(stage, map);
            Crash(stage, victim, Moments[i]);
            stage.Until(() => stage.Machines.All(m => Stage.Holds(m, group)), $"all have a replica of group {group}, {victim.Name} from its disk");
            stage.AskUntilDone(victim, group, "SET", $"key of {group}", "1");
            foreach (var machine in stage.Machines)
                Stage.Assert(stage.AskUntilDone(machine, group, "GET", $"key of {group}").Text == "1",
                    $"{machine.Name} does not serve group {group}");

            map = map.Without(group);
            TellAll(stage, map);
            Crash(stage, victim, Moments[i]);
            stage.Until(() => !stage.Machines.Any(m => Stage.Holds(m, group)), $"nobody has a replica of group {group}");
            stage.Until(() => stage.Machines.All(m => m.Ledger.Group(group).Term == 0 && m.Ledger.Group(group).LastIndex == 0),
                $"no log holds anything of group {group}");
            Stage.Assert(stage.AskUntilDone(victim, "INCR", "others") is not null, "the other groups do not go on");
        }
    });

    [Fact]
    public void A_node_that_was_away_makes_and_drops_replicas_when_it_hears_of_it() => Stage.Play(Stage.NodesWithShortLogs(3), stage =>
    {
        var leader = stage.AwaitLeader();
        var away = stage.Others(leader)[0];
        var before = GroupMap.CreateFirst(1, 3).With(DataGroup.New(2, 1, [1, 2, 3]));
        TellAll(stage, before);
        stage.AskUntilDone(leader, 2, "SET", "second", "1");
        stage.Until(() => Stage.Holds(away, 2), "it has a replica");
        stage.Kill(away);

        var after = before.Without(2).With(DataGroup.New(3, 1, [1, 2, 3]));
        TellAll(stage, after);
        for (var i = 0; i < 50; i++)
            stage.AskUntilDone(leader, 3, "SET", "third", $"{i}");
        stage.Start(away);
        Stage.Assert(Stage.Holds(away, 2) && !Stage.Holds(away, 3), "it knows what it was not told");
        Stage.Tell(away, after);
        stage.Until(() => !Stage.Holds(away, 2) && Stage.Holds(away, 3), "it follows the catalogue");
        Stage.Assert(stage.AskUntilDone(away, 3, "GET", "third").Text == "49", "it does not serve what was written while it was away");
    });

    /// <summary>A tenant's record can name a group before the node has read the list of groups.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Writes_keep_their_order_while_a_node_learns_of_their_group(bool getsReplica) => Stage.Play(Stage.Nodes(3), stage =>
    {
        var late = stage.Others(stage.AwaitLeader(0))[0];
        var others = stage.Others(late);
        var map = GroupMap.CreateFirst(1, 3).With(DataGroup.New(2, 1, getsReplica ? [1, 2, 3] : [.. others.Select(m => m.Number)]));
        var keys = RoutesToGroup(stage, late, 2);
        var first = stage.Write(late, "k", "first", keys);
        foreach (var machine in others)
            Stage.Tell(machine, map);
        stage.AskUntilDone(others[0], 2, "SET", "other", "1");
        Stage.Assert(!first.IsCompleted, "the write does not wait for the list of groups");

        Stage.Tell(late, map);
        stage.Until(() => late.Process!.Node.Runtime.Views.Any(v => v.Group == 2), "it knows the group");
        var second = stage.Write(late, "k", "second", keys);
        stage.Until(() => first.IsCompleted && second.IsCompleted, "the writes end");
        Stage.Assert(first.Result!.Status == OperationStatus.Completed, $"the first write failed: {first.Result.Reason}");
        Stage.Assert(stage.Read(late, 2, "k") == "second", "the second write has overtaken the first");
    });

    [Fact]
    public void A_write_for_a_group_that_came_and_went_unnoticed_follows_its_partition() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var machine = stage.AwaitLeader();
        var write = stage.Write(machine, "k", "1", RoutesToGroup(stage, machine, 2));
        RoutesToGroup(stage, machine, 1);
        TellAll(stage, GroupMap.CreateFirst(1, 3).With(DataGroup.New(2, 1, [1, 2, 3])).Without(2));
        stage.Until(() => write.IsCompleted, "the write ends");
        Stage.Assert(stage.Read(machine, 1, "k") == "1", $"the write had no effect: {write.Result!.Reason}");
    });

    [Fact]
    public void A_write_for_a_group_that_stays_unknown_has_no_effect() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var machine = stage.AwaitLeader();
        var write = stage.Write(machine, "k", "1", RoutesToGroup(stage, machine, 2));
        stage.Until(() => write.IsCompleted, "the write ends");
        Stage.Assert(write.Result!.Status == OperationStatus.Unavailable, $"its outcome is {write.Result.Status}");
    });

    [Fact]
    public void Writes_for_an_unknown_group_follow_their_partition_in_order() => Stage.Play(Stage.Nodes(3), stage =>
    {
        var machine = stage.AwaitLeader();
        var keys = RoutesToGroup(stage, machine, 2);
        RoutesToGroup(stage, machine, 1);
        var writes = Enumerable.Range(1, 3).Select(i => stage.Write(machine, "k", $"{i}", keys)).ToList();
        stage.Until(() => writes.TrueForAll(w => w.IsCompleted), "the writes end");
        Stage.Assert(writes.TrueForAll(w => w.Result!.Status == OperationStatus.Completed), "a write has failed");
        Stage.Assert(stage.Read(machine, 1, "k") == "3", "the writes have changed their order");
    });

    [Fact]
    public void Who_is_named_to_lead_a_group_leads_it_and_no_request_fails() =>
    Stage.Play(Stage.Nodes(3) with { SteadyBeforeLeading = 100 * Millisecond }, stage =>
    {
        var leader = stage.AwaitLeader();
        var client = stage.Connect(stage.Others(leader)[0]);
        var map = GroupMap.CreateFirst(1, 3);
        foreach (var next in stage.Others(leader).Append(leader))
        {
            map = map.With(map.Groups[0] with { Leader = next.Number });
            TellAll(stage, map);
            for (var until = stage.Now + (5 * Second); !next.Process!.Leads(1); stage.Pass(Millisecond))
            {
                Stage.Assert(stage.Ask(client, "INCR", "counter") is { IsError: false }, "a request failed while the leadership was transferred");
                Stage.Assert(stage.Now < until, $"{next.Name} does not come to lead");
            }
        }
    });

    /// <summary>
    /// Each leader measures the load of its groups. If all loads rise, the catalogue changes one group after the other, and leaderships
    /// must not alternate meanwhile.
    /// </summary>
    [Fact]
    public void Leaderships_follow_a_load_only_when_it_has_been_so_for_a_while() =>
    Stage.Play(Stage.Nodes(3) with { Groups = 4, SteadyBeforeLeading = 100 * Millisecond }, stage =>
    {
        var even = GroupMap.CreateFirst(4, 3);
        var heavy = even.Groups[0] with { Load = 8 };
        var map = even;
        var (before, after) = (stage.Machines[(int)even.PreferredLeaderOf(4) - 1], stage.Machines[(int)even.With(heavy).PreferredLeaderOf(4) - 1]);
        Stage.Assert(before != after, "the load makes no difference");
        stage.Until(() => before.Process!.Leads(4), "leaders are spread");
        stage.Pass(2 * Second);
        var term = Stage.Replica(before, 4).Core.Term;
        for (var i = 0; i < 3; i++)
        {
            TellAll(stage, map = map.With(heavy));
            stage.Pass(40 * Second);
            TellAll(stage, map = map.With(even.Groups[0]));
            stage.Pass(40 * Second);
            Stage.Assert(Stage.Replica(before, 4).Core.Term == term, "a leadership was transferred for a load that did not last");
        }

        TellAll(stage, map = map.With(heavy));
        stage.Pass(70 * Second);
        Stage.Assert(after.Process!.Leads(4), "the leadership does not follow the load");
    });

    /// <summary>The removal of a node must end although loads change constantly.</summary>
    [Fact]
    public void A_leader_that_is_to_leave_its_group_does_not_wait_until_loads_have_settled() =>
    Stage.Play(Stage.Nodes(3) with { Groups = 4, SteadyBeforeLeading = 100 * Millisecond }, stage =>
    {
        var map = GroupMap.CreateFirst(4, 3);
        var (leaves, away, stays) = (stage.Machines[0], stage.Machines[2], stage.Machines[1]);
        stage.Until(() => leaves.Process!.Leads(4), "leaders are spread");
        stage.Kill(away);
        map = map.With(map.Groups[3].MoveTo([stays.Number, away.Number]));
        Stage.Assert(map.PreferredLeaderOf(4) == away.Number, "it could leave at once");
        TellAll(stage, map);
        stage.Pass(3 * Second);
        Stage.Assert(leaves.Process!.Leads(4), "it has left already");
        map = map.With(map.Groups[2] with { Load = 8 });
        Stage.Assert(map.PreferredLeaderOf(4) == stays.Number, "the load makes no difference");
        TellAll(stage, map);
        stage.Pass(3 * Second);
        Stage.Assert(stays.Process!.Leads(4), "it goes on leading a group that is not to be there");
    });

    /// <summary>
    /// A node without a replica executes its clients' requests once, whatever the leader, and never returns old data. The end of the script
    /// checks this.
    /// </summary>
    [Fact]
    public void A_node_without_a_replica_serves_its_callers_though_leaders_change_and_die() => Stage.Play(Stage.Nodes(4), stage =>
    {
        stage.AwaitLeader();
        var outside = stage.Machines[3];
        TellAll(stage, GroupMap.CreateFirst(1, 4).With(DataGroup.New(2, 1, [1, 2, 3])));
        stage.Until(() => Stage.Holds(stage.Machines[0], 2) && Stage.Holds(stage.Machines[1], 2) && Stage.Holds(stage.Machines[2], 2),
            "the three have replicas");
        var client = stage.Connect(outside, group: 2);
        var counted = 0L;
        for (var round = 0; round < 6; round++)
        {
            var leader = stage.AwaitLeader(2);
            for (var i = 0; i < 10; i++)
            {
                Stage.Assert(stage.Ask(client, "INCR", "counter") is { IsError: false }, "a request failed");
                counted++;
                stage.AskUntilDone(outside, 2, "SET", "register", $"{counted}");
                Stage.Assert(stage.AskUntilDone(stage.Machines[i % 4], 2, "GET", "register").Text == $"{counted}", "an old value was read");
            }

            var under = stage.Begin(client, "INCR", "counter");
            if (round % 2 == 0)
                stage.Kill(leader);
            else
                stage.Isolate(leader);
            stage.Until(() => under.IsCompleted, "the request that was under way ends");
            Stage.Assert(under.Result is { IsError: false }, "the request that was under way failed");
            counted++;
            stage.Heal();
            stage.Start(leader);
        }

        Stage.Assert(stage.AskUntilDone(outside, 2, "GET", "counter").Text == $"{counted}", "a write took effect twice, or never");
    });

    /// <summary>
    /// A dropped replica has forgotten its acknowledgements. A later replica on the same node must have another identity.
    /// </summary>
    [Fact]
    public void Replicas_move_from_node_to_node_and_back_while_requests_go_on() => Stage.Play(Stage.NodesWithShortLogs(4), stage =>
    {
        stage.AwaitLeader();
        var map = GroupMap.CreateFirst(1, 4).With(DataGroup.New(2, 1, [1, 2, 3]));
        TellAll(stage, map);
        stage.Until(() => Stage.Holds(stage.Machines[0], 2) && Stage.Holds(stage.Machines[1], 2) && Stage.Holds(stage.Machines[2], 2),
            "the three have replicas");
        var clients = stage.Machines.Select(m => stage.Connect(m, group: 2)).ToList();
        var counted = 0L;
        void Count()
        {
            foreach (var client in clients)
            {
                Stage.Assert(stage.Ask(client, "INCR", "counter") is { IsError: false }, "a request failed while replicas moved");
                counted++;
            }
        }

        for (var round = 0; round < 8; round++)
        {
            Count();
            var old = map.Find(2)!.Replicas;
            var (leaves, comes) = (old[round % 3], new ulong[] { 1, 2, 3, 4 }.Except(old).Single());
            map = map.With(map.Find(2)!.MoveTo([.. old.Where(n => n != leaves), comes]));
            TellAll(stage, map);
            var stays = stage.Machines.Where(m => old.Contains(m.Number) && m.Number != leaves).ToList();
            stage.LetLead(stays[0], 2);
            stage.Until(() => Stage.Holds(stage.Machines[(int)comes - 1], 2), "the new one has a replica");
            AddLearner(stage, stays[0], comes);
            Count();
            stage.Until(() => Stage.Replica(stage.Machines[(int)comes - 1], 2).Machine.Applied.Index >= Stage.Replica(stays[0], 2).Core.CommitIndex,
                "the learner catches up");
            stage.Pass(Second / 10);
            Stage.Assert(stage.Change(stays[0], 2,
                [(ConfigurationStep.AddVoter, comes), (ConfigurationStep.Remove, leaves)]).Status == OperationStatus.Completed,
                "the voters were not replaced");
            Count();
            map = map.With(map.Find(2)! with { Former = [] });
            TellAll(stage, map);
            Count();
            var left = stage.Machines[(int)leaves - 1];
            stage.Until(() => !Stage.Holds(left, 2), "the old one has no replica any more");
            if (round % 2 == 1)
            {
                Crash(stage, left, Moments[round]);
                clients[(int)leaves - 1] = stage.Connect(left, group: 2);
            }

            Stage.Assert(!Stage.Holds(left, 2), "a replica that was dropped has come back");
        }

        Stage.Assert(stage.AskUntilDone(stage.Machines[0], 2, "GET", "counter").Text == $"{counted}", "a write took effect twice, or never");
    });

    /// <summary>
    /// Node 3 does not know that node 2 was replaced, nor the entries committed since. If the new empty replica on node 2 voted as the old
    /// one, node 3 would be elected and these entries lost.
    /// </summary>
    [Fact]
    public void A_replica_that_has_forgotten_its_log_elects_nobody_who_has_not_heard_that_it_was_replaced() => Stage.Play(Stage.Nodes(4), stage =>
    {
        stage.AwaitLeader();
        var (first, second, third, fourth) = (stage.Machines[0], stage.Machines[1], stage.Machines[2], stage.Machines[3]);
        var map = GroupMap.CreateFirst(1, 4).With(DataGroup.New(2, 1, [1, 2, 3]));
        TellAll(stage, map);
        stage.Until(() => Stage.Holds(first, 2) && Stage.Holds(second, 2) && Stage.Holds(third, 2), "the three have replicas");
        stage.LetLead(first, 2);
        stage.AskUntilDone(first, 2, "SET", "before", "1");

        stage.Isolate(third);
        map = map.With(map.Find(2)!.MoveTo([1, 3, 4]));
        TellAll(stage, map);
        stage.Until(() => Stage.Holds(fourth, 2), "the fourth has a replica");
        AddLearner(stage, first, 4);
        stage.Pass(Second / 5);
        Stage.Assert(stage.Change(first, 2, [(ConfigurationStep.AddVoter, 4), (ConfigurationStep.Remove, 2)]).Status == OperationStatus.Completed,
            "the second was not replaced");
        stage.AskUntilDone(first, 2, "SET", "after", "2");
        TellAll(stage, map = map.With(map.Find(2)! with { Former = [] }));
        stage.Until(() => !Stage.Holds(second, 2), "the second has no replica any more");
        TellAll(stage, map = map.With(map.Find(2)!.MoveTo([1, 2, 4])));
        stage.Until(() => Stage.Holds(second, 2), "the second has another one");

        stage.Isolate(second);
        stage.JoinOneWay(second, third);
        stage.JoinOneWay(third, second);
        stage.Until(() => second.Process!.Transport.IsConnected(3) && third.Process!.Transport.IsConnected(2),
            "the second and the third are connected");
        stage.Pass(3 * Second);
        Stage.Assert(!third.Process!.Leads(2), "it was elected by who has forgotten what was committed");
        stage.Heal();
        Stage.Assert(stage.AskUntilDone(first, 2, "GET", "after").Text == "2", "what was committed is lost");
    });

    /// <summary>
    /// A group has left the second node and will return, and the node knows neither. If it got a replica now, it would drop it when it
    /// reads about the departure. A voter would be missing permanently, although the catalogue and the configuration name the same nodes.
    /// </summary>
    [Fact]
    public void A_replica_comes_back_only_to_a_node_that_has_heard_that_it_was_to_leave() => Stage.Play(Stage.Nodes(4), stage =>
    {
        stage.AwaitLeader();
        var (first, second) = (stage.Machines[0], stage.Machines[1]);
        var map = GroupMap.CreateFirst(1, 4).With(DataGroup.New(2, 1, [1, 2, 3]));
        TellAll(stage, map);
        stage.Until(() => stage.Machines.Take(3).All(m => Stage.Holds(m, 2)), "the three have replicas");
        stage.LetLead(first, 2);
        Stage.Assert(stage.Change(first, 2, [(ConfigurationStep.Remove, 2)]).Status == OperationStatus.Completed, "the second was not removed");

        var left = map.With(map.Find(2)!.MoveTo([1, 3]));
        left = left.With(left.Find(2)! with { Former = [] });
        var back = left.With(left.Find(2)!.MoveTo([1, 2, 3]));
        foreach (var machine in stage.Machines.Where(m => m != second))
            Stage.Tell(machine, back);
        stage.Pass(Second);
        var refused = stage.Change(first, 2, [(ConfigurationStep.AddLearner, 2)]);
        Stage.Assert(refused.Status == OperationStatus.Unavailable
            && refused.Reason!.Contains("has not read the planned replicas of group 2 yet", StringComparison.Ordinal),
            $"it was given a replica: {refused}");

        Stage.Tell(second, left);
        stage.Until(() => !Stage.Holds(second, 2), "the second drops its replica");
        Stage.Tell(second, back);
        stage.Until(() => Stage.Holds(second, 2), "the second has a new one");
        AddLearner(stage, first, 2);
        stage.Pass(Second / 5);
        Stage.Assert(stage.Change(first, 2, [(ConfigurationStep.AddVoter, 2)]).Status == OperationStatus.Completed, "the second does not vote");
        // Nothing commits without this node.
        stage.Kill(stage.Machines[2]);
        stage.AskUntilDone(first, 2, "SET", "after", "1");
    });

    /// <summary>
    /// A node's first message from a new leader waited while its turn was suspended, and its replica was removed meanwhile. No later
    /// heartbeat corrects the time.
    /// </summary>
    [Fact]
    public void A_node_that_stood_still_while_its_replica_was_removed_asks_what_time_it_is() => Stage.Play(Stage.Nodes(4), stage =>
    {
        var (first, second, third) = (stage.Machines[0], stage.Machines[1], stage.Machines[2]);
        stage.LetLead(first);
        Task<ReplicaChangeResult>? change = null;
        Stage.StallTurn(third, Second / 2);
        var until = stage.Now + (Second / 20);
        stage.When(() => stage.Now > until, "the third stands still",
            () => Stage.InTurn(first, replica => replica.Core.TransferLeadership(2, replica.Now)));
        stage.When(
            () => second.Process!.Leads(1) && Stage.Replica(second).Core.CommitIndex == Stage.Replica(second).Core.LastIndex,
            "the second leads",
            () => second.Process!.Run(() => change = second.Process.Node.Runtime.ChangeReplicasAsync(1, [(ConfigurationStep.Remove, 3)])));
        stage.Pass(Second);
        Stage.Assert(change is { IsCompleted: true, Result.Status: OperationStatus.Completed }, "the third was not removed");

        var map = GroupMap.CreateFirst(1, 4);
        map = map.With(map.Groups[0].MoveTo([1, 2, 4]));
        TellAll(stage, map.With(map.Groups[0] with { Former = [] }));
        stage.Until(() => !Stage.Holds(third, 1), "the third has no replica any more");
        stage.AskUntilDone(third, "PSETEX", "key", "10000", "value");
        var left = Number(stage.AskUntilDone(third, "PTTL", "key"));
        Stage.Assert(left is > 9_000 and <= 10_000, $"a key that was to live for 10,000 ms has {left} ms left");
    });

    /// <summary>
    /// A leader tells nodes without a replica the log time only once. A node that receives it half a second late must not keep the error
    /// while the log time follows the wall clocks.
    /// </summary>
    [Fact]
    public void A_node_without_a_replica_gets_the_hung_leader_of_a_quiescent_group_replaced() =>
    Stage.Play(Stage.Nodes(4) with { QuiesceAfter = Second / 4 }, stage =>
    {
        var outside = HoldElsewhere(stage);
        stage.AskUntilDone(outside, 2, "SET", "k", "1");
        stage.Pass(10 * Second);
        var (leader, client) = (stage.AwaitLeader(2), stage.Connect(outside, group: 2));
        Stage.StallTurn(leader, 8 * Second);
        stage.Ask(client, "SET", "k", "2");
        Stage.Assert(stage.Others(outside, leader).Any(machine => machine.Process!.Leads(2)), "the hung leader was not replaced");
    });

    [Fact]
    public void A_node_without_a_replica_never_tells_more_time_to_live_than_was_given() => Stage.Play(Stage.Nodes(4), stage =>
    {
        var outside = HoldElsewhere(stage);
        Stage.StallTurn(outside, Second / 2);
        stage.LetLead(stage.Others(outside, stage.AwaitLeader(2))[0], 2);
        stage.Pass(Second);
        AssertLeft("after it stood still");
        foreach (var machine in stage.Machines)
            machine.Clock.Jump(3_600_000);
        stage.Pass(20 * Second);
        AssertLeft("after the wall clocks were set");

        void AssertLeft(string when)
        {
            stage.AskUntilDone(outside, 2, "PSETEX", "key", "10000", "value");
            var left = Number(stage.AskUntilDone(outside, 2, "PTTL", "key"));
            Stage.Assert(left is > 9_900 and <= 10_000, $"a key that was to live for 10,000 ms has {left} ms left {when}");
        }
    });

    /// <summary>
    /// The first request for a group after a long time contains a date. The node converts it with its own knowledge of the group's log
    /// time.
    /// </summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_node_without_a_replica_that_nobody_has_asked_for_long_knows_what_a_date_means() => Stage.Play(Stage.Nodes(4), stage =>
    {
        var outside = HoldElsewhere(stage);
        foreach (var machine in stage.Machines)
            machine.Clock.Jump(3_600_000);
        stage.Pass(300 * Second);
        var date = outside.Clock.UnixMilliseconds + 60_000;
        stage.AskUntilDone(outside, 2, "SET", "key", "value", "PXAT", $"{date}");
        var told = Number(stage.AskUntilDone(stage.AwaitLeader(2), 2, "PEXPIRETIME", "key"));
        Stage.Assert(Math.Abs(told - date) < 1000, $"a date was told {told - date} ms later than it was given");
    });

    /// <summary>Places group 2 on the first three nodes. Returns the fourth, which knows the leader.</summary>
    private static Machine HoldElsewhere(Stage stage)
    {
        stage.AwaitLeader();
        TellAll(stage, GroupMap.CreateFirst(1, 4).With(DataGroup.New(2, 1, [1, 2, 3])));
        stage.AwaitLeader(2);
        stage.AskUntilDone(stage.Machines[3], 2, "SET", "first", "value");
        return stage.Machines[3];
    }

    /// <summary>
    /// Adds a replica of group 2 to a node. The leader refuses until the node has reported which group map it has read, which it does after
    /// connecting.
    /// </summary>
    private static void AddLearner(Stage stage, Machine leader, ulong node)
    {
        IShardHost host = leader.Process!.Node.Runtime.Shards[0].Context.Host;
        stage.Until(() => host.HasReadGroups(node), $"{leader.Name} hears that node {node} has read the groups");
        var result = stage.Change(leader, 2, [(ConfigurationStep.AddLearner, node)]);
        Stage.Assert(result.Status == OperationStatus.Completed, $"node {node} gets no replica: {result.Reason}");
    }

    /// <summary>Records a tenant whose keys are partition 0 of a group, and returns a node's routes for it.</summary>
    private static IKeyRouter RoutesToGroup(Stage stage, Machine machine, uint group)
    {
        var record = new TenantRecord { Id = 7, InitialPartitionCount = 1, Partitions = [new TenantPartition(0, group)] };
        stage.Execute(stage.AwaitLeader(0), PartitionRoute.Catalogue, into => PutCommand.Encode(into, TenantRecord.KeyOf("orders"), record.Write()));
        return machine.Process!.Routers.Admit("orders", record, revision: 1);
    }

    private static long Number(RespReply reply) => long.Parse(reply.Text!, CultureInfo.InvariantCulture);

    private static void TellAll(Stage stage, GroupMap map)
    {
        foreach (var machine in stage.Machines.Where(m => m.Process is { IsAlive: true }))
            Stage.Tell(machine, map);
    }

    private static void Crash(Stage stage, Machine machine, long after)
    {
        stage.Pass(after);
        stage.CutPower(machine);
        stage.Start(machine);
    }
}
