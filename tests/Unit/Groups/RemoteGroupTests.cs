using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Requests;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Requests to a group that nodes 2, 3 and 4 hold and this node does not: which leader they go to.</summary>
public sealed class RemoteGroupTests : IDisposable
{
    private const uint Group = 2;

    /// <summary>Number of short writes that fill the window of a lone tenant.</summary>
    private const int WindowWrites = 6_144;

    private ShardFixture _node = NewNode(largeWriteBytes: 64 << 10);

    public void Dispose() => _node.Dispose();

    /// <summary>
    /// 1. Node 3 is a candidate again and again while its disk hangs, the last time in term 11, and reports that term.
    /// 2. It is killed; its disk has term 7. 3. Node 2 is elected in term 9. Its leadership must count, although term
    /// 11 was reported.
    /// </summary>
    [Fact]
    public void A_term_that_only_a_candidate_had_hides_no_leader()
    {
        Hear(from: 3, leader: 0, term: 11);
        Hear(from: 2, leader: 2, term: 9);
        Assert.True(IsAsked(2));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_pop_has_no_limit_that_could_put_it_behind_later_writes(bool isInBatch)
    {
        _node.FeatureLevel = CommandLink.Level;
        OpenSession();
        Action<PooledBuffer> encode = static into => ListPopCommand.Encode(into, "jobs"u8, ListEnd.First);
        for (var i = 0; i < 3_000; i++)
            _node.Ask(isInBatch ? StreamDriver.Batch([encode]) : encode, Group);
        _node.Write("a", "1", Group);
        _node.Run(5);
        var sent = _node.TakeForwards(2).ConvertAll(forward => forward.Command);
        Assert.Equal(3_000, sent.FindIndex(command => CommandEnvelope.Kind(command) == CommandKind.Put));
        Assert.DoesNotContain(sent, command => CommandLink.IsIn(command));
    }

    /// <summary>The leader declines two writes for its full disk, but stands still between the answers. The node sends both again.</summary>
    [Theory]
    [InlineData(true, OperationStatus.Unavailable)]
    [InlineData(false, OperationStatus.OutcomeUnknown)]
    public void A_write_is_refused_if_its_overdue_copy_is_declined_too(bool isDeclined, OperationStatus expected)
    {
        OpenSession();
        var full = new byte[LeaderHint.Size + 1];
        new LeaderHint(2, 9, 1_000_000) { Obstacle = RefusalKind.DiskFull }.Write(full);
        _node.Write("a", "1", Group);
        var first = TakeWrite().Request;
        var write = _node.Write("b", "1", Group);
        write.Deadline = _node.Now + 5_000_000_000;
        var overdue = TakeWrite().Request;
        _node.HearAnswer(2, first, ForwardAnswer.Declined, full, Group);
        _node.Run(400);
        // The second answer is a duplicate.
        _node.HearAnswer(2, overdue, isDeclined ? ForwardAnswer.Declined : ForwardAnswer.Lost, full, Group);
        _node.HearAnswer(2, overdue, ForwardAnswer.Declined, full, Group);
        for (var round = 0; round < 300; round++)
        {
            _node.TakeForwards(2).ForEach(copy => _node.HearAnswer(2, copy.Request, ForwardAnswer.Declined, full, Group));
            _node.Run(20);
        }

        Assert.Equal(expected, write.Status);
        Assert.Equal(isDeclined, write.CompletedAt < write.Deadline);
    }

    /// <summary>
    /// 1. The answer to the first copy is overdue. 2. A full session cancels the second copy. 3. The third copy has a new identity, and gets
    /// no answer. 4. The leader declines the first copy. The third one may still take effect.
    /// </summary>
    [Fact]
    public void A_declined_copy_with_an_earlier_identity_leaves_the_outcome_unknown()
    {
        _node.FeatureLevel = NoRoomResult.Level;
        OpenSession();
        _node.Write("a", "1", Group);
        var first = TakeWrite().Request;
        var write = _node.Write("b", "1", Group);
        write.Deadline = _node.Now + 1_000_000_000;
        var overdue = TakeWrite().Request;
        Hear(from: 2, leader: 2, term: 9, first);
        _node.Run(400);
        var copies = _node.TakeForwards(2).FindAll(forward => forward.Command.Length > 0);
        Answer(copies[0].Request);
        var noRoom = new byte[CommandResult.HeadSize + sizeof(uint)];
        noRoom[0] = (byte)ResultStatus.Cancelled;
        _node.HearAnswer(2, copies[1].Request, ForwardAnswer.Done, noRoom, Group);
        var confirmation = TakeWrite().Request;
        Answer(confirmation);
        Assert.Equal(CommandKind.Put, CommandEnvelope.Kind(TakeWrite().Command));
        Hear(from: 2, leader: 2, term: 9, overdue);
        _node.Run(1_000);
        Assert.Equal(OperationStatus.OutcomeUnknown, write.Status);
    }

    [Fact]
    public void After_many_lost_writes_the_session_catches_up_before_the_next_one()
    {
        OpenSession();
        for (var round = 0; round < 8; round++)
        {
            Hear(from: 2, leader: 2, term: 9);
            for (var i = 0; i < 4096; i++)
                _node.Write("a", "1", Group).Deadline = _node.Now + 50_000_000;
            _node.Run(200);
        }

        _node.Sent.Clear();
        _node.Write("b", "1", Group);
        var (request, command) = TakeWrite();
        Assert.Equal(CommandKind.ResolveOutcome, CommandEnvelope.Kind(command));
        Answer(request, ResultStatus.Malformed);
        Assert.InRange(CommandEnvelope.Sequence(TakeWrite().Command), 32_770UL, CommandEnvelope.Sequence(command));
    }

    [Fact]
    public void Large_writes_of_several_partitions_wait_here_and_not_at_the_leader()
    {
        OpenSession();
        var writes = Enumerable.Range(0, 3).Select(_ => _node.Write("a", new string('v', 100_000), Group)).ToList();
        for (var i = 0; i < writes.Count; i++)
            writes[i].Route = new PartitionRoute(Group, (uint)i + 1);
        foreach (var write in writes)
        {
            Answer(TakeWrite().Request);
            Assert.Equal(OperationStatus.Completed, write.Status);
        }
    }

    [Fact]
    public void Large_writes_pass_a_tenant_that_is_stuck_at_the_leader_one_by_one()
    {
        OpenSession();
        var writes = Enumerable.Range(0, 4).Select(_ => _node.Write("a", new string('v', 100_000), Group)).ToList();
        for (var i = 0; i < writes.Count; i++)
            writes[i].Route = new PartitionRoute(Group, (uint)i + 1);
        TakeWrite();
        foreach (var write in writes.Skip(1))
        {
            _node.Run(30);
            Answer(TakeWrite().Request);
            Assert.Equal(OperationStatus.Completed, write.Status);
        }
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(1, true)]
    [InlineData(2, false)]
    [InlineData(2, true)]
    [InlineData(4, true)]
    public void Backlogs_leave_room_in_the_window_for_other_tenants_and_renewals(uint tenants, bool isGrowing)
    {
        FillWindow(tenants, isGrowing);
        var others = Enumerable.Range(0, 10).Select(_ => _node.Write("a", "1", Group)).ToList();
        others.ForEach(static other => other.Route = new PartitionRoute(Group, 99));
        others.Add(_node.Ask(static into => into.WriteEnvelope(CommandKind.RenewLocks), Group));
        _node.Run(2);
        Assert.All(others, static other => Assert.Equal(WriteState.Forwarded, other.WriteState));
        Assert.InRange(_node.TakeForwards(2).Count(static forward => forward.Command.Length > 0), WindowWrites, WindowWrites * 4 / 3);
    }

    [Fact]
    public void The_first_writes_of_many_tenants_stay_within_all_windows()
    {
        FillWindow(tenants: 1);
        var writes = Enumerable.Range(100, 200).Select(partition => WriteTo((uint)partition, new string('v', 40 << 10))).ToList();
        _node.Run(50);
        Assert.InRange(writes.Count(static write => write.WriteState == WriteState.Forwarded), 50, 110);
    }

    [Fact]
    public void Writes_that_pass_a_long_backlog_do_not_use_up_the_numbers_of_the_session()
    {
        FillWindow(tenants: 1, count: 0);
        _node.Weights = new([(TenantWeights.Default, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10])]);
        for (var i = 0u; i < 44_000; i++)
            WriteTo(i % 11, "1");
        _node.Run(200);
        List<ulong> numbers = [];
        for (var i = 0; i < 4; i++)
        {
            _node.Sent.Clear();
            var write = WriteTo(99, "1");
            _node.Run(2);
            _node.TakeForwards(2).ForEach(forward => Answer(forward.Request));
            numbers.Add(write.Sequence);
        }

        Assert.InRange(numbers[^1] - numbers[0], 3UL, 100UL);
    }

    [Fact]
    public void A_lone_tenant_has_the_whole_window_and_its_backlog_follows_in_order()
    {
        var writes = FillWindow(tenants: 1);
        Assert.Equal(WindowWrites, writes.Count(static write => write.WriteState == WriteState.Forwarded));
        // A pass through the backlog would have given it an identity.
        Assert.Equal(0UL, writes[^1].Sequence);
        _node.Sent.Clear();
        for (var i = 0; i < 3; i++)
        {
            Answer(writes[i].ForwardedAs);
            Assert.Equal(TakeWrite().Request, writes[WindowWrites + i].ForwardedAs);
        }
    }

    [Fact]
    public void A_short_write_does_not_pass_a_longer_one_of_its_tenant_at_the_end_of_the_window()
    {
        FillWindow(tenants: 1, count: WindowWrites - 1);
        Operation[] writes = [_node.Write("a", new string('v', 3_000), Group), _node.Write("a", "1", Group), _node.Write("a", "1", Group)];
        writes[2].Route = new PartitionRoute(Group, 99);
        _node.Run(5);
        Assert.Equal([WriteState.Waiting, WriteState.Waiting, WriteState.Forwarded], writes.Select(static write => write.WriteState));
    }

    [Theory]
    [InlineData(4, 0)]
    [InlineData(5, ForwardCodec.SkipsQueue)]
    public void A_renewal_of_a_client_passes_a_full_window_and_is_marked_if_all_nodes_know_the_flag(int level, byte expected)
    {
        FillWindow(tenants: 1);
        _node.FeatureLevel = level;
        _node.Sent.Clear();
        var renewal = _node.Ask(static into => RenewLockCommand.Encode(into, "lock"u8, "owner"u8, 1_000), Group);
        renewal.IsPacedRenewal = true;
        _node.Shard.RunTurn();
        ReadOnlySpan<byte> items = _node.Sent.Single(static sent => sent is (2, [(byte)FrameKind.Forward, ..])).Frame.AsSpan(1);
        Assert.True(ForwardCodec.TryReadRequest(ref items, out _, out var request, out var flags, out _));
        Assert.Equal((renewal.ForwardedAs, expected), (request, flags));
    }

    [Fact]
    public void A_partition_that_waits_long_for_the_large_writes_of_others_refuses_nothing()
    {
        OpenSession();
        for (var partition = 1u; partition <= 5; partition++)
            _node.Write("a", new string('v', 100_000), Group).Route = new PartitionRoute(Group, partition);
        _node.Run(2_500);
        var late = _node.Write("a", "1", Group);
        late.Route = new PartitionRoute(Group, 5);
        _node.Run(5);
        Assert.Equal((OperationStatus.Pending, 0), (late.Status, late.Attempts));
    }

    [Fact]
    public void A_leader_is_used_until_it_reports_its_own_end_or_a_later_one_is_known()
    {
        Hear(from: 2, leader: 2, term: 5);
        Hear(from: 3, leader: 0, term: 6);
        Assert.True(IsAsked(2));
        Hear(from: 2, leader: 0, term: 5);
        Assert.False(IsAsked(2));
        Hear(from: 3, leader: 4, term: 6);
        Hear(from: 2, leader: 2, term: 5);
        Assert.True(IsAsked(4));
        Assert.False(IsAsked(2));
    }

    /// <summary>
    /// The leader may have stood still for longer than an election, and its successor may not reach this node yet.
    /// </summary>
    [Fact]
    public void While_the_leader_is_silent_other_nodes_are_asked_until_they_know_another_one()
    {
        Hear(from: 2, leader: 2, term: 5);
        Assert.True(IsAsked(2));
        _node.Run(600);
        for (var i = 0; i < 5; i++)
        {
            _node.Sent.Clear();
            _node.Run(30);
            Assert.Contains(_node.TakeForwards(3), f => f.Command.Length == 0);
            Hear(from: 3, leader: 0, term: 6);
        }
    }

    /// <summary>The caller may repeat the write, and need not ask for its outcome.</summary>
    [Theory]
    [InlineData(0, 2)]
    [InlineData(3, 1)]
    public void Writes_that_a_former_leader_declines_have_no_unknown_outcome(ulong next, int count)
    {
        Hear(from: 2, leader: 2, term: 5);
        _node.Sent.Clear();
        var writes = Enumerable.Range(0, count).Select(i => _node.Write($"key{i}", "value", Group)).ToList();
        _node.Run(1);
        var session = new byte[CommandResult.HeadSize];
        session[1] = 7;
        _node.HearAnswer(2, Assert.Single(_node.TakeForwards(2)).Request, ForwardAnswer.Done, session, Group);
        var asked = _node.TakeForwards(2);
        Assert.Equal(count, asked.Count);
        if (next != 0)
            _node.Disconnect(next);
        foreach (var (request, _) in asked)
            Hear(from: 2, leader: next, term: 6, request);
        // The former leader might relay them to the next one.
        if (next != 0)
            _node.Disconnect(2);
        _node.Run(6_000);
        Assert.All(writes, write => Assert.Equal(OperationStatus.Unavailable, write.Status));
    }

    /// <summary>Node 4 leads, and only node 3 reaches it.</summary>
    [Fact]
    public void Requests_for_an_unreachable_leader_go_to_a_node_with_a_connection()
    {
        _node.Disconnect(4);
        Hear(from: 3, leader: 4, term: 5);
        Assert.True(IsAsked(3));
        Hear(from: 2, leader: 4, term: 5);
        Assert.False(IsAsked(2));
        _node.Disconnect(3);
        Hear(from: 2, leader: 4, term: 5);
        Assert.True(IsAsked(2));
        _node.Sent.Clear();
        _node.Connect(4);
        // Also the writes that node 2 was to relay: a later write would overtake them.
        Assert.Equal(3, _node.TakeForwards(4).Count(f => f.Command.Length > 0));
        Assert.True(IsAsked(4));
    }

    /// <summary>A transaction in doubt can hold a key for hours. Reads of other keys must not wait for those of this one.</summary>
    [Fact]
    public void Reads_that_wait_for_a_transaction_delay_no_others()
    {
        Hear(from: 2, leader: 2, term: 5);
        _node.Sent.Clear();
        for (var i = 0; i < 300; i++)
            _node.Read("held", Group);
        _node.Run(1);
        var asked = _node.TakeForwards(2).Where(f => f.Command.Length > 0).ToList();
        Assert.Equal(256, asked.Count);
        foreach (var (request, _) in asked)
            _node.HearAnswer(2, request, ForwardAnswer.Waiting, [], Group);
        Assert.Equal(44, _node.TakeForwards(2).Count(f => f.Command.Length > 0));

        // The leader lets them wait for a while only.
        foreach (var (request, _) in asked.Take(20))
            Hear(from: 2, leader: 2, term: 5, request);
        _node.Sent.Clear();
        for (var i = 0; i < 100; i++)
            _node.Read("free", Group);
        _node.Run(1);
        Assert.Equal(100, _node.TakeForwards(2).Count(f => f.Command.Length > 0));
    }

    [Fact]
    public void Thousands_of_watches_wait_at_the_leader_together()
    {
        _node.FeatureLevel = 3;
        Hear(from: 2, leader: 2, term: 5);
        for (var i = 0; i < 3_000; i++)
            Watch();
        Assert.Equal(3_000, LetReadsWait());
        _node.Run(1_600);
        Assert.DoesNotContain(_node.TakeForwards(2), f => f.Command.Length > 0);
        Assert.True(IsAsked(2));
    }

    /// <summary>Below level 3 a waiting watch keeps others from being forwarded.</summary>
    [Theory]
    [InlineData(3, 5_000, 1_500)]
    [InlineData(3, 1_000, 500)]
    [InlineData(2, 5_000, 0)]
    public void A_watch_lets_the_leader_keep_it_for_a_part_of_its_time(int level, long timeout, long wait)
    {
        _node.FeatureLevel = level;
        Hear(from: 2, leader: 2, term: 5);
        Watch().Deadline = _node.Now + (timeout * 1_000_000);
        _node.Shard.RunTurn();
        var (_, command) = Assert.Single(_node.TakeForwards(2), f => f.Command.Length > 0);
        Assert.Equal((ulong)wait * 1_000_000, CommandEnvelope.AcknowledgedBelow(command));
    }

    [Fact]
    public void A_stop_does_not_wait_for_a_watch_at_the_leader()
    {
        Hear(from: 2, leader: 2, term: 5);
        var watch = Watch();
        LetReadsWait();
        var isIdle = false;
        _node.Shard.Idle.Add(() => isIdle = true);
        _node.Run(1);
        Assert.True(isIdle);
        var result = new CommandResult(watch.Result.Span);
        WatchCommand.ReadResult(result, out var through);
        Assert.Equal((ResultStatus.NotYet, 7UL), (result.Status, through));
    }

    private static ShardFixture NewNode(long largeWriteBytes)
    {
        var node = new ShardFixture(members: 4, largeWriteBytes: largeWriteBytes)
        {
            Groups = GroupMap.CreateFirst(1, 4).With(DataGroup.New(Group, 1, [2, 3, 4])),
        };
        node.Shard.Remotes.Add(Group);
        for (ulong peer = 2; peer <= 4; peer++)
            node.Connect(peer);
        return node;
    }

    private ShardFixture.TestOperation Watch()
    {
        var watch = _node.Query(into => WatchCommand.Encode(into, 7, 1 << 20, isWhole: false, "key"u8));
        watch.Route = new PartitionRoute(Group, 0);
        return watch;
    }

    /// <summary>The leader answers that each forwarded read waits. Returns their number.</summary>
    private int LetReadsWait()
    {
        _node.Run(1);
        var count = 0;
        while (_node.TakeForwards(2).FindAll(f => f.Command.Length > 0) is { Count: > 0 } asked)
        {
            count += asked.Count;
            foreach (var (request, _) in asked)
                _node.HearAnswer(2, request, ForwardAnswer.Waiting, [], Group);
        }

        return count;
    }

    /// <summary>Submits writes that the leader does not answer. Each tenant has two partitions, from 0 on.</summary>
    private List<Operation> FillWindow(uint tenants, bool isGrowing = false, int count = 8_000)
    {
        // A low limit for large writes would stop the backlog before the window does.
        _node.Dispose();
        _node = NewNode(largeWriteBytes: 16 << 20);
        const int weight = TenantWeights.Default;
        _node.Weights = new([(weight, [0, 1]), (weight, [2, 3]), (weight, [4, 5]), (weight, [6, 7])]);
        OpenSession();
        List<Operation> writes = [];
        for (var i = 0u; i < count; i++)
        {
            writes.Add(isGrowing ? _node.Ask(SetDriver.Add("set", SetDriver.Range(0, 1)), Group) : _node.Write("a", "1", Group));
            writes[^1].Route = new PartitionRoute(Group, i % (2 * tenants));
        }

        _node.Run(200);
        return writes;
    }

    private ShardFixture.TestOperation WriteTo(uint partition, string value)
    {
        var write = _node.Write("a", value, Group);
        write.Route = new PartitionRoute(Group, partition);
        return write;
    }

    private void OpenSession()
    {
        Hear(from: 2, leader: 2, term: 9);
        _node.Write("a", "1", Group);
        Answer(TakeWrite().Request);
        Answer(TakeWrite().Request);
    }

    private (ulong Request, byte[] Command) TakeWrite()
    {
        _node.Run(5);
        return Assert.Single(_node.TakeForwards(2), forward => forward.Command.Length > 0);
    }

    private void Answer(ulong request, ResultStatus status = ResultStatus.Ok) =>
        _node.HearAnswer(2, request, ForwardAnswer.Done, [(byte)status, .. BitConverter.GetBytes(7L)], Group);

    private void Hear(ulong from, ulong leader, ulong term, ulong request = 0)
    {
        var hint = new byte[LeaderHint.Size];
        new LeaderHint(leader, term, 1_000_000).Write(hint);
        _node.HearAnswer(from, request, ForwardAnswer.Declined, hint, Group);
    }

    /// <summary>True if the node gets a caller's read, and not only a request for a hint.</summary>
    private bool IsAsked(ulong peer)
    {
        _node.Sent.Clear();
        _node.Read("key", Group);
        _node.Run(1);
        return _node.TakeForwards(peer).Exists(f => f.Command.Length > 0);
    }
}
