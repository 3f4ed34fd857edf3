using System.Buffers.Binary;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Requests;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Requests that a follower forwards to its leader, and the leader's possible answers.</summary>
public class ForwardedOperationTests
{
    private const ulong Leader = 2;

    /// <summary>
    /// 1. The first of two writes is declined, and the second meets an evicted session and gets a number in the next
    /// one. 2. The first one gets a later number in that session. It still stands first in the list, but its number is
    /// not the lowest outstanding one. Otherwise the group could forget the second result too early.
    /// </summary>
    [Fact]
    public void No_write_counts_as_acknowledged_while_one_with_a_new_session_is_outstanding()
    {
        using var node = Follower();
        var (first, second) = (node.Write("a", "1"), node.Write("b", "1"));
        node.Shard.RunTurn();
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7));
        var inFirst = node.TakeForwards(Leader);
        Assert.Equal([(7UL, 1UL), (7UL, 2UL)], inFirst.Select(f => IdentityOf(f.Command)));

        node.HearAnswer(Leader, inFirst[0].Request, ForwardAnswer.Declined, []);
        node.HearAnswer(Leader, inFirst[1].Request, ForwardAnswer.Done, Result(ResultStatus.UnknownSession, 0));
        node.Run(20);
        var again = node.TakeForwards(Leader);
        var opening = again.Single(f => CommandEnvelope.Kind(f.Command) == CommandKind.OpenSession);
        node.HearAnswer(Leader, opening.Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 8));
        var moved = Assert.Single(node.TakeForwards(Leader));
        Assert.Equal((8UL, 1UL), IdentityOf(moved.Command));
        node.HearAnswer(Leader, again.Single(f => CommandEnvelope.Kind(f.Command) == CommandKind.Put).Request, ForwardAnswer.Done,
            Result(ResultStatus.UnknownSession, 0));
        var later = Assert.Single(node.TakeForwards(Leader));
        Assert.Equal((8UL, 2UL), IdentityOf(later.Command));
        Assert.True(CommandEnvelope.AcknowledgedBelow(later.Command) <= 1, "the write with number 1 is called acknowledged while it is outstanding");

        node.HearAnswer(Leader, later.Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 9));
        node.HearAnswer(Leader, moved.Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 10));
        Assert.Equal((OperationStatus.Completed, OperationStatus.Completed), (first.Status, second.Status));
        node.Write("c", "1");
        node.Shard.RunTurn();
        Assert.Equal(3UL, CommandEnvelope.AcknowledgedBelow(Assert.Single(node.TakeForwards(Leader)).Command));
    }

    [Theory]
    [InlineData("none", false)]
    [InlineData("forgotten", false)]
    [InlineData("dropped", false)]
    [InlineData("none", true)]
    [InlineData("forgotten", true)]
    [InlineData("dropped", true)]
    public void A_pop_gets_its_element_although_the_answer_is_lost(string answer, bool isInBatch)
    {
        using var node = Follower();
        Action<PooledBuffer> encode = static into => ListPopCommand.Encode(into, "jobs"u8, ListEnd.First);
        var pop = node.Ask(isInBatch ? StreamDriver.Batch([encode]) : encode);
        node.Shard.RunTurn();
        var opening = Assert.Single(node.TakeForwards(Leader));
        node.HearAnswer(Leader, opening.Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 1));
        var sent = Assert.Single(node.TakeForwards(Leader));
        if (answer == "dropped")
            node.HearAnswer(Leader, sent.Request, ForwardAnswer.ResultDropped, []);
        if (answer == "forgotten")
            node.HearAnswer(Leader, sent.Request, ForwardAnswer.Done, Result(ResultStatus.Forgotten, 0));
        using PooledBuffer level = new(), push = new();
        SetFeatureLevelCommand.Encode(level, FeatureLevel.Current);
        ListPushCommand.Encode(push, "jobs"u8, ListEnd.Last, "the job"u8);
        byte[][] commands = [opening.Command, level.Span.ToArray(), push.Span.ToArray(), sent.Command];
        node.Hear(new AppendEntries
        {
            From = Leader, To = 1, Term = 5, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 4,
            Entries = [.. commands.Select(static (command, i) => new LogEntry((ulong)i + 1, 5, EntryKind.Command, 0, command))],
        });
        node.Run(20);
        Assert.Equal(OperationStatus.Completed, pop.Status);
        Assert.True(pop.Result.Span.EndsWith("the job"u8));
    }

    /// <summary>Only a leader's answer gives a write another identity. In these states, that would be a forbidden transition.</summary>
    [Theory]
    [InlineData((byte)ForwardAnswer.Lost, (byte)WriteState.Waiting)]
    [InlineData((byte)ForwardAnswer.ResultDropped, (byte)WriteState.AwaitsReplica)]
    public void A_pop_keeps_its_state_when_the_replica_finds_its_session_evicted(byte answer, byte state)
    {
        using var node = FollowerWithSession();
        var pop = node.Ask(static into => ListPopCommand.Encode(into, "jobs"u8, ListEnd.First));
        node.Shard.RunTurn();
        var sent = Assert.Single(node.TakeForwards(Leader));
        node.HearAnswer(Leader, sent.Request, (ForwardAnswer)answer, []);
        using var level = new PooledBuffer();
        SetFeatureLevelCommand.Encode(level, FeatureLevel.Current);
        node.Hear(new AppendEntries
        {
            From = Leader, To = 1, Term = 5, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 2,
            Entries = [new LogEntry(1, 5, EntryKind.Command, 0, level.Span.ToArray()), new LogEntry(2, 5, EntryKind.Command, 0, sent.Command)],
        });
        node.Run(3);
        Assert.Null(node.Failure);
        Assert.Equal((2UL, (WriteState)state), (node.Replica.Machine.Applied.Index, pop.WriteState));
    }

    /// <summary>The leader declines all writes behind the first one: sent again one by one they could change places.</summary>
    [Fact]
    public void Declined_writes_are_sent_again_together_and_in_order()
    {
        using var node = Follower();
        node.Write("a", "1");
        node.Write("b", "1");
        node.Shard.RunTurn();
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7));
        var asked = node.TakeForwards(Leader);
        node.HearAnswer(Leader, asked[0].Request, ForwardAnswer.Declined, []);
        node.Write("c", "1");
        Lead(node, 40);
        Assert.Empty(node.TakeForwards(Leader));
        node.HearAnswer(Leader, asked[1].Request, ForwardAnswer.Declined, []);
        Lead(node, 40);
        Assert.Equal([1UL, 2UL, 3UL], node.TakeForwards(Leader).Select(f => CommandEnvelope.Sequence(f.Command)));
    }

    /// <summary>
    /// The replica is not told of its removal. It is deleted when all new replicas are in place, which can take as long
    /// as a node is away.
    /// </summary>
    [Fact]
    public void A_node_whose_replica_was_removed_asks_other_nodes_for_the_leader()
    {
        using var node = Follower();
        var group = GroupMap.CreateFirst(1, 3).Find(1)!;
        node.Groups = GroupMap.CreateFirst(1, 3).With(group.MoveTo([2, 3]));
        node.Run(2_000);
        Assert.Equal(0UL, node.Replica.Core.LeaderId);
        node.Sent.Clear();
        var write = node.Write("a", "1");
        node.Run(30);
        var question = node.TakeForwards(3)[0];
        Assert.Empty(question.Command);
        Tell(node, from: 3, leader: 3, term: 5, question.Request);
        node.Run(30);
        node.HearAnswer(3, node.TakeForwards(3).Single(f => f.Command.Length > 0).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7));
        node.HearAnswer(3, node.TakeForwards(3).Single(f => f.Command.Length > 0).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 8));
        Assert.Equal(OperationStatus.Completed, write.Status);
    }

    /// <summary>On a slow network an answer takes longer than 250 ms. A write that was sent before it would overtake the declined one.</summary>
    [Fact]
    public void On_a_slow_network_missing_answers_are_awaited_for_an_election_timeout()
    {
        using var node = Follower(electionTimeout: 2_000_000_000);
        node.Write("a", "1");
        node.Write("b", "1");
        node.Shard.RunTurn();
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7));
        var asked = node.TakeForwards(Leader);
        node.HearAnswer(Leader, asked[0].Request, ForwardAnswer.Declined, []);
        Lead(node, 1_500);
        Assert.Empty(node.TakeForwards(Leader));
        node.HearAnswer(Leader, asked[1].Request, ForwardAnswer.Declined, []);
        Lead(node, 40);
        Assert.Equal([1UL, 2UL], node.TakeForwards(Leader).Select(f => CommandEnvelope.Sequence(f.Command)));
    }

    /// <summary>
    /// 1. Write 1 waits at the leader for a transaction, and write 2 is declined. 2. The answer to write 1 is overdue. The leader proposes
    /// no write that came before the one marked as the first, so write 1 has to be sent again, too.
    /// </summary>
    [Fact]
    public void An_unanswered_write_is_sent_again_before_a_later_one_that_was_declined()
    {
        using var node = FollowerWithSession();
        var writes = new[] { node.Write("k", "1"), node.Write("k", "2") };
        node.Shard.RunTurn();
        var asked = node.TakeForwards(Leader);
        node.HearAnswer(Leader, asked[1].Request, ForwardAnswer.Declined, []);
        Lead(node, 1_000);
        var again = node.TakeForwards(Leader);
        Assert.Equal(asked.Select(f => IdentityOf(f.Command)), again.Select(f => IdentityOf(f.Command)));

        node.HearAnswer(Leader, asked[0].Request, ForwardAnswer.Declined, []);
        again.ForEach(f => node.HearAnswer(Leader, f.Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 9)));
        Assert.All(writes, write => Assert.Equal(OperationStatus.Completed, write.Status));
    }

    /// <summary>The peer gets no answer to the dropped write, and sends both again.</summary>
    [Fact]
    public void A_write_does_not_overtake_one_that_the_full_inbox_of_the_leader_has_dropped()
    {
        using var node = new ShardFixture();
        node.Run(1_000);
        node.Connect(2);
        node.HearRequest(2, 1, isFirst: true, Stamped(session: 0, sequence: 0));
        // A frame of an unknown kind fills the inbox.
        var large = new PooledBuffer();
        large.SetLength((int)node.Replica.Configuration.MaxInboxBytes);
        large.WritableSpan[0] = byte.MaxValue;
        node.Shard.Inbox.Post(3, large);
        node.HearRequest(2, 2, isFirst: false, Stamped(session: 0, sequence: 0));
        node.HearRequest(2, 3, isFirst: false, Stamped(session: 0, sequence: 0));
        node.HearRequest(2, 4, isFirst: true, Stamped(session: 0, sequence: 0));
        node.HearRequest(2, 5, isFirst: false, Stamped(session: 0, sequence: 0));
        node.Run(5);
        Assert.Equal([(1UL, ForwardAnswer.Done), (3UL, ForwardAnswer.Declined), (4UL, ForwardAnswer.Done), (5UL, ForwardAnswer.Done)],
            node.Answers().Where(a => a.Request != 0));
    }

    /// <summary>A full queue would drop the write, and its caller would get an unknown outcome. Here it had no effect.</summary>
    [Fact]
    public void A_write_waits_on_its_node_while_the_queue_to_the_leader_is_full()
    {
        using var node = FollowerWithSession();
        (node.FreeBytes, node.QueuedBytes) = (1_000, 127 << 20);
        var (first, second) = (node.Write("b", "1"), node.Write("c", "1"));
        Lead(node, 100);
        Assert.Empty(node.TakeForwards(Leader));
        (node.FreeBytes, node.QueuedBytes) = (127 << 20, 1_000);
        Lead(node, 20);
        node.HearAnswer(Leader, node.TakeForwards(Leader)[0].Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 9));
        (node.FreeBytes, node.QueuedBytes) = (1_000, 127 << 20);
        var third = node.Write("d", "1");
        Lead(node, 6_000);
        Assert.Equal(
            [OperationStatus.Completed, OperationStatus.OutcomeUnknown, OperationStatus.Unavailable],
            new[] { first, second, third }.Select(w => w.Status));
    }

    /// <summary>The shard has more events than it receives in a turn.</summary>
    [Fact]
    public void A_busy_shard_sends_no_write_before_an_earlier_one_that_a_full_queue_has_dropped()
    {
        using var node = FollowerWithSession();
        node.DroppedFrames = 1;
        node.Write("b", "1");
        PostEvents();
        node.Write("c", "1");
        PostEvents();
        node.Shard.RunTurn();
        node.Shard.RunTurn();
        Assert.Empty(node.TakeForwards(Leader));
        node.Shard.RunTurn();
        Lead(node, 40);
        Assert.Equal([2UL, 3UL], node.TakeForwards(Leader).Select(f => CommandEnvelope.Sequence(f.Command)));

        void PostEvents()
        {
            for (var i = 0; i < 4_096; i++)
                node.Shard.Inbox.Post(static () => { });
        }
    }

    /// <summary>Several shards share the queue, so it can become full between the check and the frame.</summary>
    [Fact]
    public void Writes_that_a_full_queue_has_dropped_are_sent_again_in_order()
    {
        using var node = FollowerWithSession();
        node.DroppedFrames = 1;
        // Two frames, of which the queue drops the first one only.
        node.Write("b", new string('v', 2 << 20));
        node.Write("c", "1");
        node.Shard.RunTurn();
        Assert.Empty(node.TakeForwards(Leader));
        Lead(node, 40);
        Assert.Equal([2UL, 3UL], node.TakeForwards(Leader).Select(f => CommandEnvelope.Sequence(f.Command)));
    }

    /// <summary>
    /// 1. The peer loses the connection with write 1. 2. Another of its threads connects again, while the one that owns
    /// the group is still in a turn and sends write 2. 3. It then sends both again.
    /// </summary>
    [Fact]
    public void A_write_on_a_new_connection_does_not_overtake_one_that_was_lost_with_the_old()
    {
        using var node = new ShardFixture();
        node.Run(1_000);
        node.Connect(2);
        node.HearRequest(2, 1, isFirst: true, Put("0"));
        node.Disconnect(2);
        node.Connect(2);
        node.HearRequest(2, 3, isFirst: false, Put("2"));
        node.HearRequest(2, 4, isFirst: true, Put("1"));
        node.HearRequest(2, 5, isFirst: false, Put("2"));
        node.Run(5);
        Assert.Equal([(1UL, ForwardAnswer.Done), (3UL, ForwardAnswer.Declined), (4UL, ForwardAnswer.Done), (5UL, ForwardAnswer.Done)],
            node.Answers().Where(a => a.Request != 0));

        static byte[] Put(string value)
        {
            using var command = new PooledBuffer();
            PutCommand.Encode(command, "k"u8, System.Text.Encoding.UTF8.GetBytes(value));
            return command.Span.ToArray();
        }
    }

    /// <summary>
    /// The group has removed the replica and will add it again, as the catalogue says. Without a quorum of the meta
    /// group this state persists.
    /// </summary>
    [Fact]
    public void A_node_in_the_catalogue_asks_for_the_leader_after_hearing_of_none_for_longer_than_an_election()
    {
        using var node = Follower();
        node.Groups = GroupMap.CreateFirst(1, 3);
        node.Run(700);
        Assert.Equal(0UL, node.Replica.Core.LeaderId);
        var (write, read) = (node.Write("a", "1"), node.Read("a"));
        node.Sent.Clear();
        // During an election other nodes may still name the lost leader.
        Tell(node, from: 3, leader: 3, term: 5);
        node.Run(700);
        Assert.DoesNotContain(node.Sent, sent => sent.Frame[0] == (byte)FrameKind.Forward);
        node.Run(700);
        var questions = node.TakeForwards(3);
        Assert.InRange(questions.Count, 1, 4);
        Assert.All(questions, question => Assert.Empty(question.Command));

        Tell(node, from: 3, leader: 3, term: 5, questions[^1].Request);
        node.Run(1);
        var asked = node.TakeForwards(3);
        node.HearAnswer(3, asked.Single(f => CommandEnvelope.Kind(f.Command) == CommandKind.Get).Request, ForwardAnswer.Done,
            Result(ResultStatus.NotFound, 6));
        node.HearAnswer(3, asked.Single(f => CommandEnvelope.Kind(f.Command) == CommandKind.OpenSession).Request, ForwardAnswer.Done,
            Result(ResultStatus.Ok, 7));
        var put = Assert.Single(node.TakeForwards(3)).Request;
        // This node neither sent the write nor will receive it.
        node.Disconnect(Leader);
        node.Run(1);
        Assert.Empty(node.TakeForwards(3));
        node.HearAnswer(3, put, ForwardAnswer.Done, Result(ResultStatus.Ok, 8));
        Assert.Equal((OperationStatus.Completed, OperationStatus.Completed), (write.Status, read.Status));
        // A node whose groups have no leader is not ready, even if other nodes serve its requests.
        Assert.Equal((false, 0UL), (node.Replica.View.IsNew, node.Replica.View.Leader));

        node.Hear(new Heartbeat { From = Leader, To = 1, Term = 6, CommitIndex = 0, SentAt = node.Now });
        node.Write("b", "1");
        node.Run(1);
        Assert.Empty(node.TakeForwards(3));
    }

    /// <summary>Node 3 reaches the leader, and this node does not.</summary>
    [Fact]
    public void Requests_for_an_unreachable_leader_go_through_another_node()
    {
        using var node = Follower();
        node.Groups = GroupMap.CreateFirst(1, 3);
        node.Disconnect(Leader);
        var write = node.Write("a", "1");
        node.Run(700);
        Assert.Equal(0UL, node.Replica.Core.LeaderId);
        Tell(node, from: 3, leader: Leader, term: 5, node.TakeForwards(3)[^1].Request);
        node.Run(1);
        node.HearAnswer(3, Assert.Single(node.TakeForwards(3)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7));
        node.HearAnswer(3, Assert.Single(node.TakeForwards(3)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 8));
        Assert.Equal(OperationStatus.Completed, write.Status);
    }

    /// <summary>
    /// The same from the relay's side. It does not change the command, whose identity makes it take effect once.
    /// </summary>
    [Theory]
    [InlineData((byte)ForwardAnswer.Done)]
    [InlineData((byte)ForwardAnswer.Lost)]
    public void A_follower_relays_requests_of_a_peer_that_knows_the_leader(byte says)
    {
        using var node = Follower();
        var (write, answer) = (Stamped(session: 9, sequence: 4), (ForwardAnswer)says);
        // This peer may reach the leader, so it gets a hint first. So does a request that it sent before the hint arrived.
        node.HearRequest(3, 1, isFirst: true, write);
        node.HearRequest(3, 2, isFirst: false, write);
        Assert.Equal([(1UL, ForwardAnswer.Declined), (2UL, ForwardAnswer.Declined)], node.Answers());
        node.Sent.Clear();

        node.HearRequest(3, 3, isFirst: true, write);
        Lead(node, 1);
        Assert.True(node.Replica.PeerRequests.WaitingBytes >= write.Length);
        var heard = new List<(ulong Request, ForwardAnswer Answer)>();
        for (var passed = 0; passed < 6_000; passed += 20)
        {
            heard.AddRange(node.Answers().Where(a => a.Request != 0));
            foreach (var (request, command) in node.TakeForwards(Leader))
            {
                Assert.Equal(write, command);
                node.HearAnswer(Leader, request, answer, answer == ForwardAnswer.Done ? Result(ResultStatus.Ok, 8) : []);
            }

            Lead(node, 20);
        }

        Assert.Equal([(3UL, answer)], heard);
        Assert.Equal(0, node.Replica.PeerRequests.WaitingBytes);
    }

    /// <summary>
    /// The first copy may have taken effect. The peer has sent only one, so it would take the refusal as final, and repeat the write with
    /// another identity.
    /// </summary>
    [Theory]
    [InlineData(ResultStatus.UnknownSession)]
    [InlineData(ResultStatus.Conflict)]
    public void A_refusal_of_a_write_that_a_relay_has_sent_twice_is_reported_as_lost(ResultStatus refusal)
    {
        using var node = Follower();
        node.HearRequest(3, 1, isFirst: true, []);
        node.HearRequest(3, 2, isFirst: true, Stamped(session: 9, sequence: 4));
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Lost, []);
        Lead(node, 40);
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(refusal, 0));
        Assert.Equal([(2UL, ForwardAnswer.Lost)], node.Answers());

        node.HearRequest(3, 3, isFirst: true, Stamped(session: 9, sequence: 4));
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(refusal, 0));
        Assert.Equal([(3UL, ForwardAnswer.Done)], node.Answers());
    }

    /// <summary>The peer may report that the write had no effect.</summary>
    [Fact]
    public void A_write_that_a_follower_could_not_relay_is_declined()
    {
        using var node = Follower();
        node.HearRequest(3, 1, isFirst: true, []);
        node.HearRequest(3, 2, isFirst: true, Stamped(session: 9, sequence: 4));
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Declined, []);
        node.Disconnect(Leader);
        node.Run(6_000);
        Assert.Equal([(2UL, ForwardAnswer.Declined)], node.Answers());
    }

    /// <summary>The peer sends the declined write again, which would then take effect after the later one.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [InlineData(20)]
    public void A_relay_that_declines_a_write_does_not_send_the_later_ones(int step)
    {
        using var node = Follower();
        node.HearRequest(3, 1, isFirst: true, []);
        // With small steps, writes are sent between the deadline and the next search for overdue ones.
        Lead(node, step);
        node.Sent.Clear();
        var (earlier, later) = (Stamped(session: 9, sequence: 4), Stamped(session: 9, sequence: 5));
        node.HearRequest(3, 2, isFirst: true, earlier);
        var heard = new List<(ulong Request, ForwardAnswer Answer)>();
        for (var passed = 0; passed < 6_000; passed += step)
        {
            if (passed == 3_000)
                node.HearRequest(3, 3, isFirst: false, later);
            heard.AddRange(node.Answers().Where(a => a.Request != 0));
            var forwards = node.TakeForwards(Leader).ToList();
            Assert.All(forwards.Take(1), first => Assert.Equal(earlier, first.Command));
            foreach (var (request, _) in forwards)
                node.HearAnswer(Leader, request, ForwardAnswer.Declined, []);
            Lead(node, step);
        }

        Assert.Equal([2UL, 3UL], heard.Select(a => a.Request));
        Assert.Equal(0, node.Replica.PeerRequests.WaitingBytes);
    }

    [Theory]
    [InlineData(2, true)]
    [InlineData(3, false)]
    public void A_waiting_write_keeps_its_place_if_its_peer_does_not_send_it_again_before_a_first_one(int level, bool keepsPlace)
    {
        using var node = Follower();
        node.PeerLevel = level;
        node.HearRequest(3, 1, isFirst: true, []);
        node.Sent.Clear();
        var (earlier, later) = (Stamped(session: 9, sequence: 4), Stamped(session: 9, sequence: 5));
        node.HearRequest(3, 2, isFirst: true, earlier);
        node.HearAnswer(Leader, node.TakeForwards(Leader).Single().Request, ForwardAnswer.Declined, []);
        node.Replica.PeerRequests.OnRequestsDropped(3);
        node.HearRequest(3, 3, isFirst: true, later);
        for (var passed = 0; passed < 400; passed += 20)
            Lead(node, 20);

        Assert.Equal(keepsPlace ? [earlier, later] : [later], node.TakeForwards(Leader).Select(forward => forward.Command));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void The_mark_of_an_early_version_counts_unless_it_may_have_crossed_the_decline_of_an_earlier_write(bool isEarlierDeclined)
    {
        using var node = Follower();
        node.PeerLevel = 2;
        node.HearRequest(3, 1, isFirst: true, []);
        var (earlier, later) = (Stamped(session: 9, sequence: 4), Stamped(session: 9, sequence: 5));
        var waiting = Wait(2, earlier);
        Wait(3, later).Complete(OperationStatus.Unavailable, new(RefusalKind.Other, "its deadline has passed"));
        if (isEarlierDeclined)
            waiting.Complete(OperationStatus.Unavailable, new(RefusalKind.Other, "its deadline has passed"));
        node.HearRequest(3, 4, isFirst: true, later);
        if (isEarlierDeclined)
            node.HearRequest(3, 5, isFirst: true, earlier);

        Assert.Equal([isEarlierDeclined ? earlier : later], node.TakeForwards(Leader).Select(forward => forward.Command));

        RelayedWrite Wait(ulong number, byte[] command)
        {
            var write = new RelayedWrite(node.Replica.PeerRequests, node.Replica.Group, 3, number, command);
            write.Begin();
            return write;
        }
    }

    [Fact]
    public void The_first_write_of_an_early_version_is_declined_until_its_later_one_has_stopped_waiting()
    {
        using var node = Follower();
        node.PeerLevel = 2;
        node.HearRequest(3, 1, isFirst: true, []);
        var (earlier, later) = (Stamped(session: 9, sequence: 4), Stamped(session: 9, sequence: 5));
        node.HearRequest(3, 2, isFirst: true, earlier);
        node.HearRequest(3, 3, isFirst: false, later);
        var forwards = node.TakeForwards(Leader).ToList();
        var overdue = new RelayedWrite(node.Replica.PeerRequests, node.Replica.Group, 3, 2, earlier);
        overdue.Begin();
        overdue.Complete(OperationStatus.Unavailable, new(RefusalKind.Other, "its deadline has passed"));
        node.HearRequest(3, 4, isFirst: true, earlier);
        Assert.Contains((4UL, ForwardAnswer.Declined), node.Answers());
        forwards.ForEach(forward => node.HearAnswer(Leader, forward.Request, ForwardAnswer.Declined, []));
        for (var passed = 0; passed < 400; passed += 20)
            Lead(node, 20);
        node.HearRequest(3, 5, isFirst: true, earlier);

        Assert.Equal([earlier], node.TakeForwards(Leader).Select(forward => forward.Command));
    }

    /// <summary>The sender no longer leads and does not know it yet. It would relay the request back.</summary>
    [Fact]
    public void A_follower_never_relays_a_request_to_its_sender()
    {
        using var node = Follower();
        node.HearRequest(Leader, 1, isFirst: true, []);
        node.HearRequest(Leader, 2, isFirst: true, Stamped(session: 9, sequence: 4));
        Lead(node, 1);
        Assert.Empty(node.TakeForwards(Leader));
    }

    /// <summary>
    /// The named node no longer leads, and declines each write. The first answer must not make the outcome of the
    /// others unknown.
    /// </summary>
    [Fact]
    public void Writes_that_a_reported_leader_declines_end_as_unavailable()
    {
        using var node = Follower();
        node.Write("a", "1");
        node.Shard.RunTurn();
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7));
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 8));
        node.Groups = GroupMap.CreateFirst(1, 3);
        node.Run(2_000);
        var (first, second) = (node.Write("b", "1"), node.Write("c", "1"));
        node.Run(1);
        Tell(node, from: 3, leader: 3, term: 5);
        node.Run(1);
        var forwards = node.TakeForwards(3).Where(f => f.Command.Length > 0).ToList();
        Assert.Equal(2, forwards.Count);
        foreach (var (request, _) in forwards)
            Tell(node, from: 3, leader: 0, term: 6, request);
        node.Run(5_000);
        Assert.Equal((OperationStatus.Unavailable, OperationStatus.Unavailable), (first.Status, second.Status));
    }

    /// <summary>
    /// Node 2 is cut off from the others but not from this node. It does not know that it has lost leadership, and will
    /// never answer.
    /// </summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_node_whose_replica_was_removed_uses_the_latest_reported_leader(bool isItToldLast)
    {
        using var node = Follower();
        node.Write("a", "1");
        node.Shard.RunTurn();
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7));
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 8));
        node.Groups = GroupMap.CreateFirst(1, 3).With(GroupMap.CreateFirst(1, 3).Find(1)!.MoveTo([2, 3]));
        node.Run(2_000);
        if (!isItToldLast)
            Tell(node, from: 3, leader: 3, term: 7);
        Tell(node, from: 2, leader: 2, term: 6);
        var write = node.Write("b", "1");
        node.Run(1);
        if (isItToldLast)
            Tell(node, from: 3, leader: 3, term: 7);
        node.HearAnswer(3, node.TakeForwards(3).Single(f => f.Command.Length > 0).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 9));
        Assert.Equal(OperationStatus.Completed, write.Status);
    }

    /// <summary>
    /// The first leader may have applied the write before the session was evicted. With another number it could be
    /// applied twice.
    /// </summary>
    [Fact]
    public void A_write_that_was_sent_twice_and_meets_an_evicted_session_has_an_unknown_outcome()
    {
        using var node = Follower();
        var write = node.Write("a", "1");
        node.Shard.RunTurn();
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7));
        Assert.Equal((7UL, 1UL), IdentityOf(Assert.Single(node.TakeForwards(Leader)).Command));
        node.Hear(new Heartbeat { From = 3, To = 1, Term = 6, CommitIndex = 0, LastIndex = 9, SentAt = node.Now });
        node.Run(20);
        var again = Assert.Single(node.TakeForwards(3));
        Assert.Equal((7UL, 1UL), IdentityOf(again.Command));
        node.HearAnswer(3, again.Request, ForwardAnswer.Done, Result(ResultStatus.UnknownSession, 0));
        Assert.Equal(OperationStatus.OutcomeUnknown, write.Status);
    }

    /// <summary>
    /// A full queue can drop a frame although the connection stands. All later writes of this node wait for the
    /// session.
    /// </summary>
    [Fact]
    public void A_session_is_opened_again_if_the_command_was_lost()
    {
        using var node = Follower();
        var write = node.Write("a", "1");
        node.Shard.RunTurn();
        Assert.Single(node.TakeForwards(Leader));
        Lead(node, 1_000);
        var again = node.TakeForwards(Leader);
        Assert.InRange(again.Count, 1, 4);
        node.HearAnswer(Leader, again[^1].Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7));
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 8));
        Assert.Equal(OperationStatus.Completed, write.Status);
    }

    [Fact]
    public void A_slow_leader_opens_the_session_with_its_answer_to_the_first_copy()
    {
        using var node = Follower();
        node.Write("a", "1");
        node.Shard.RunTurn();
        Lead(node, 1_000);
        var copies = node.TakeForwards(Leader);
        Assert.InRange(copies.Count, 3, 5);
        foreach (var (i, copy) in copies.Index())
            node.HearAnswer(Leader, copy.Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7 + (ulong)i));
        node.Write("b", "1");
        node.Shard.RunTurn();
        Assert.Equal([(7UL, 1UL), (7UL, 2UL)], node.TakeForwards(Leader).Select(f => IdentityOf(f.Command)));
    }

    [Fact]
    public void A_node_with_a_full_store_forwards_reads_and_repeats_unanswered_ones()
    {
        using var node = Follower();
        node.Store.IsDiskFull = true;
        node.Shard.RunTurn();
        var read = node.Read("k");
        node.Shard.RunTurn();
        var asked = Assert.Single(node.TakeForwards(Leader));
        Assert.Equal(CommandKind.Get, CommandEnvelope.Kind(asked.Command));
        Lead(node, 400);
        var again = Assert.Single(node.TakeForwards(Leader));
        Assert.NotEqual(asked.Request, again.Request);
        node.HearAnswer(Leader, again.Request, ForwardAnswer.Declined, []);
        Lead(node, 20);
        var third = Assert.Single(node.TakeForwards(Leader));
        node.HearAnswer(Leader, third.Request, ForwardAnswer.Done, Result(ResultStatus.NotFound, 5));
        Assert.Equal(OperationStatus.Completed, read.Status);
        Assert.Equal(ResultStatus.NotFound, new CommandResult(read.Result.Span).Status);
    }

    [Theory]
    [InlineData("store")]
    [InlineData("log")]
    [InlineData("halt")]
    public void A_follower_with_a_full_disk_or_a_halt_renews_keeps_and_releases_locks(string fault)
    {
        using var node = Follower();
        node.FeatureLevel = FeatureLevel.Current;
        if (fault == "halt")
            Halt(node);
        else if (fault == "log")
            node.Shard.Context.Health.SetLog(new DiskFullException("There is no space left (injected)."), hangs: false);
        else
            node.Store.IsDiskFull = true;
        node.Shard.RunTurn();
        var renewal = node.Ask(static into => RenewLockCommand.Encode(into, "lock"u8, "a"u8, 1_000));
        node.Ask(RenewLocksCommand.EncodeEmpty);
        node.Ask(static into => ReleaseLockCommand.Encode(into, "done"u8, "a"u8));
        node.Ask(static into => WithdrawClaimCommand.Encode(into, "taken"u8, "a"u8, 1));
        node.Shard.RunTurn();
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7));
        Lead(node, 200);
        var sent = node.TakeForwards(Leader).ToDictionary(f => CommandEnvelope.Kind(f.Command), f => f.Request);
        CommandKind[] kinds =
            [CommandKind.RenewLock, CommandKind.RenewLocks, CommandKind.KeepClaims, CommandKind.ReleaseLock, CommandKind.WithdrawClaim];
        Assert.Equal(kinds.Order(), sent.Keys.Order());

        var put = node.Write("k", "v");
        node.HearAnswer(Leader, sent[CommandKind.RenewLock], ForwardAnswer.Done, Result(ResultStatus.Ok, 8));
        Assert.Equal((OperationStatus.Completed, OperationStatus.Unavailable), (renewal.Status, put.Status));
    }

    /// <summary>A replica can wait for minutes for its snapshot. Only its first read waits to find that out.</summary>
    [Fact]
    public void A_replica_that_is_behind_forwards_reads_at_once_until_it_has_caught_up()
    {
        using var node = Follower();
        Apply(1);
        node.Read("a");
        node.Shard.RunTurn();
        node.Hear(new ReadIndexResponse { From = Leader, To = 1, Term = 5, Context = Assert.Single(Asked(node)).Context, Index = 2 });
        Lead(node, 360);
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.NotFound, 0));

        node.Read("a");
        node.Shard.RunTurn();
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.NotFound, 0));

        Apply(2);
        node.Read("a");
        node.Shard.RunTurn();
        Assert.Single(Asked(node));

        void Apply(ulong index)
        {
            node.Hear(new AppendEntries
            {
                From = Leader, To = 1, Term = 5, PreviousIndex = index - 1, PreviousTerm = index == 1 ? 0UL : 5, CommitIndex = index,
                Entries = [new LogEntry(index, 5, EntryKind.NoOp, 0, Array.Empty<byte>())]
            });
            node.Run(1);
        }
    }

    [Fact]
    public void A_replica_whose_log_does_not_match_its_new_leader_forwards_reads()
    {
        using var node = Follower();
        node.Hear(new AppendEntries
        {
            From = Leader, To = 1, Term = 5, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 1,
            Entries = [new LogEntry(1, 5, EntryKind.NoOp, 0, Array.Empty<byte>())]
        });
        node.Run(1);
        node.Hear(new AppendEntries { From = 3, To = 1, Term = 6, PreviousIndex = 9, PreviousTerm = 5, CommitIndex = 9, Entries = [] });
        node.Read("a");
        for (var passed = 0; passed < 400; passed += 20)
        {
            node.Hear(new Heartbeat { From = 3, To = 1, Term = 6, CommitIndex = 0, LastIndex = 9, SentAt = node.Now });
            node.Run(20);
        }

        Assert.Single(node.TakeForwards(3));
    }

    /// <summary>The later read may follow a write that the earlier read index does not cover.</summary>
    [Fact]
    public void An_earlier_read_index_serves_no_later_read()
    {
        using var node = Follower();
        node.Hear(new AppendEntries
        {
            From = Leader, To = 1, Term = 5, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 1,
            Entries = [new LogEntry(1, 5, EntryKind.NoOp, 0, Array.Empty<byte>())]
        });
        node.Run(1);
        Assert.Equal(1UL, node.Replica.Machine.Applied.Index);
        var earlier = node.Read("a");
        node.Shard.RunTurn();
        var asked = Assert.Single(Asked(node));
        var later = node.Read("a");
        node.Shard.RunTurn();
        var askedLater = Assert.Single(Asked(node));
        node.Hear(new ReadIndexResponse { From = Leader, To = 1, Term = 5, Context = asked.Context, Index = 1 });
        node.Shard.RunTurn();
        Assert.Equal((OperationStatus.Completed, OperationStatus.Pending), (earlier.Status, later.Status));
        node.Hear(new ReadIndexResponse { From = Leader, To = 1, Term = 5, Context = askedLater.Context, Index = 1 });
        node.Shard.RunTurn();
        Assert.Equal(OperationStatus.Completed, later.Status);
    }

    /// <summary>
    /// The leader answers when a majority has confirmed the index, and the node may have restarted meanwhile. A later
    /// read may follow a write that this index does not cover.
    /// </summary>
    [Theory]
    [InlineData(ulong.MaxValue)]
    [InlineData(1UL << 62)]
    public void A_read_index_requested_before_a_restart_serves_no_read(ulong context)
    {
        using var node = Follower();
        node.Hear(new AppendEntries
        {
            From = Leader, To = 1, Term = 5, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 1,
            Entries = [new LogEntry(1, 5, EntryKind.NoOp, 0, Array.Empty<byte>())]
        });
        node.Run(1);
        var read = node.Read("a");
        node.Shard.RunTurn();
        var asked = Assert.Single(Asked(node));
        Assert.NotEqual(context, asked.Context);
        node.Hear(new ReadIndexResponse { From = Leader, To = 1, Term = 5, Context = context, Index = 1 });
        node.Shard.RunTurn();
        Assert.Equal(OperationStatus.Pending, read.Status);
        node.Hear(new ReadIndexResponse { From = Leader, To = 1, Term = 5, Context = asked.Context, Index = 1 });
        node.Shard.RunTurn();
        Assert.Equal(OperationStatus.Completed, read.Status);
    }

    /// <summary>
    /// This node has forgotten the changes, and the leader is too busy to accept the read. The watcher must not hear
    /// that the changes are missing.
    /// </summary>
    [Fact]
    public void A_read_of_old_changes_waits_until_the_leader_accepts_it()
    {
        using var node = Follower();
        node.Hear(new AppendEntries
        {
            From = Leader, To = 1, Term = 5, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 1,
            Entries = [new LogEntry(1, 5, EntryKind.NoOp, 0, Array.Empty<byte>())]
        });
        node.Run(1);
        var watch = node.Query(static into => WatchCommand.Encode(into, 99, 1_000, isWhole: false, []));
        for (var refusals = 0; refusals < 3; refusals++)
            node.HearAnswer(Leader, TakeForward(), ForwardAnswer.Declined, []);
        Assert.Equal(OperationStatus.Pending, watch.Status);
        node.HearAnswer(Leader, TakeForward(), ForwardAnswer.Done, Result(ResultStatus.Ok, 100));
        Assert.Equal((OperationStatus.Completed, ResultStatus.Ok), (watch.Status, new CommandResult(watch.Result.Span).Status));

        ulong TakeForward()
        {
            for (var passed = 0; passed < 200; passed++)
            {
                Lead(node, 1);
                foreach (var asked in Asked(node))
                    node.Hear(new ReadIndexResponse { From = Leader, To = 1, Term = 5, Context = asked.Context, Index = 1 });
                if (node.TakeForwards(Leader) is [var forward])
                    return forward.Request;
            }

            throw new InvalidOperationException($"the leader is not asked; the read is {watch.Status}");
        }
    }

    /// <summary>Read indexes that were requested from the leader since the last call.</summary>
    private static List<ReadIndexRequest> Asked(ShardFixture node)
    {
        var asked = new List<ReadIndexRequest>();
        foreach (var (peer, frame) in node.Sent)
        {
            for (var position = 1; peer == Leader && frame[0] == (byte)FrameKind.Raft && position < frame.Length;)
            {
                Assert.True(MessageCodec.TryRead(frame, ref position, out _, out var message));
                if (message is ReadIndexRequest request)
                    asked.Add(request);
            }
        }

        node.Sent.Clear();
        return asked;
    }

    /// <summary>A node sends a hint with the leader and the log time.</summary>
    private static void Tell(ShardFixture node, ulong from, ulong leader, ulong term, ulong request = 0)
    {
        var hint = new byte[LeaderHint.Size];
        new LeaderHint(leader, term, 1_000_000).Write(hint);
        node.HearAnswer(from, request, ForwardAnswer.Declined, hint);
    }

    private static void Halt(ShardFixture node)
    {
        node.Store.State!.Poison = "a"u8.ToArray();
        using var put = new PooledBuffer();
        PutCommand.Encode(put, "a"u8, "1"u8);
        node.Hear(new AppendEntries
        {
            From = Leader, To = 1, Term = 5, PreviousIndex = 0, PreviousTerm = 0, CommitIndex = 1,
            Entries = [new LogEntry(1, 5, EntryKind.Command, 0, put.Span.ToArray())],
        });
        node.Run(3);
        Assert.NotNull(node.Replica.Halt);
    }

    private static ShardFixture FollowerWithSession()
    {
        var node = Follower();
        node.Write("a", "1");
        node.Shard.RunTurn();
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 7));
        node.HearAnswer(Leader, Assert.Single(node.TakeForwards(Leader)).Request, ForwardAnswer.Done, Result(ResultStatus.Ok, 8));
        return node;
    }

    private static ShardFixture Follower(long electionTimeout = 300_000_000)
    {
        var node = new ShardFixture(3, electionTimeout: electionTimeout);
        node.Connect(Leader);
        node.Connect(3);
        Lead(node, 1);
        Assert.Equal(Leader, node.Replica.Core.LeaderId);
        node.Sent.Clear();
        return node;
    }

    /// <summary>Lets time pass while the leader sends heartbeats.</summary>
    private static void Lead(ShardFixture node, int milliseconds)
    {
        for (var passed = 0; passed < milliseconds; passed += 20)
        {
            node.Hear(new Heartbeat { From = Leader, To = 1, Term = 5, CommitIndex = 0, SentAt = node.Now });
            node.Run(Math.Min(20, milliseconds - passed));
        }
    }

    private static byte[] Stamped(ulong session, ulong sequence)
    {
        using var command = new PooledBuffer();
        PutCommand.Encode(command, "a"u8, "1"u8);
        CommandEnvelope.SetIdentity(command.WritableSpan, session, sequence, 1);
        return command.Span.ToArray();
    }

    private static (ulong Session, ulong Sequence) IdentityOf(ReadOnlySpan<byte> command) =>
        (CommandEnvelope.Session(command), CommandEnvelope.Sequence(command));

    private static byte[] Result(ResultStatus status, ulong revision)
    {
        var result = new byte[CommandResult.HeadSize];
        result[0] = (byte)status;
        BinaryPrimitives.WriteUInt64LittleEndian(result.AsSpan(1), revision);
        return result;
    }
}
