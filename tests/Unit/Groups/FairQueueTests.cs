using System.Globalization;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Requests;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Requests of one partition delay those of another by a turn or two, however many there are.</summary>
public sealed class FairQueueTests : IDisposable
{
    private const uint Busy = 7, Quiet = 8;

    private readonly ShardFixture _node = new();

    public FairQueueTests()
    {
        _node.Run(1_000);
        foreach (var partition in new[] { Busy, Quiet })
        {
            var operation = New(partition, OperationKind.Write, command => SetPartitionCommand.Encode(command, default));
            _node.Run(10);
            Assert.Equal(OperationStatus.Completed, operation.Status);
        }
    }

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(OperationKind.Write)]
    [InlineData(OperationKind.Read)]
    public void A_request_is_served_before_the_backlog_of_another_partition(OperationKind kind)
    {
        var flood = Enumerable.Range(0, 4_000).Select(i => Ask(Busy, kind, $"k{i}")).ToList();
        var quiet = Ask(Quiet, kind, "k");
        _node.Run(4);
        Assert.Equal(OperationStatus.Completed, quiet.Status);
        Assert.InRange(flood.Count(o => o.Status == OperationStatus.Completed), 1, 1_000);
        _node.Run(400);
        Assert.All(flood, o => Assert.Equal(OperationStatus.Completed, o.Status));
        Assert.Equal(flood.Select(o => o.CompletedAt).Order(), flood.Select(o => o.CompletedAt));
    }

    /// <summary>No other partition has requests.</summary>
    [Fact]
    public void A_single_active_partition_gets_the_whole_shard()
    {
        _node.Run(1_000);
        var flood = Enumerable.Range(0, 4_000).Select(i => Ask(Busy, OperationKind.Write, $"k{i}")).ToList();
        _node.Run(5);
        Assert.All(flood, o => Assert.Equal(OperationStatus.Completed, o.Status));
    }

    /// <summary>
    /// Each command has some forty bytes and makes every replica copy megabytes. Once they are in the log, no other
    /// write can overtake them.
    /// </summary>
    [Fact]
    public void Expensive_writes_are_proposed_one_by_one()
    {
        var costly = new List<ShardFixture.TestOperation>
        {
            New(Busy, OperationKind.Write, command => SetRangeCommand.Encode(command, "k"u8, CommandLimits.ValueCeiling - 1, "x"u8)),
        };
        for (var i = 0; i < 10; i++)
        {
            costly.Add(New(Busy, OperationKind.Write, command => AppendCommand.Encode(command, "k"u8, [])));
            costly.Add(New(Busy, OperationKind.Write, command => IncrementCommand.Encode(command, "k"u8, 1)));
        }

        var quiet = Ask(Quiet, OperationKind.Write, "k");
        for (var turns = 0; quiet.Status == OperationStatus.Pending; turns++)
        {
            Assert.InRange(turns, 0, 10);
            _node.Run(1);
        }

        Assert.InRange(costly.Count(o => o.Status == OperationStatus.Completed), 0, 4);
        _node.Run(2_000);
        Assert.All(costly, o => Assert.Equal(OperationStatus.Completed, o.Status));
    }

    /// <summary>By their bytes, all of them could be under way at once.</summary>
    [Fact]
    public void Few_writes_of_many_elements_are_under_way()
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Run(1_000);
        var adds = Enumerable.Range(0, 12).Select(_ => New(Busy, OperationKind.Write, SetDriver.Add("set", SetDriver.Range(0, 2_000)))).ToList();
        _node.Run(100);
        Assert.All(adds, o => Assert.Equal(ResultStatus.Ok, new CommandResult(o.Result.Span).Status));
        Assert.InRange(adds.CountBy(o => o.CompletedAt).Max(turn => turn.Value), 1, 4);
    }

    [Fact]
    public void Small_writes_behind_one_of_many_elements_are_under_way_together()
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Run(1_000);
        New(Busy, OperationKind.Write, SetDriver.Add("set", SetDriver.Range(0, 1_000)));
        var adds = Enumerable.Range(0, 50).Select(i => New(Busy, OperationKind.Write, SetDriver.Add("other", SetDriver.Range(i, 1)))).ToList();
        _node.Run(100);
        Assert.All(adds, o => Assert.Equal(ResultStatus.Ok, new CommandResult(o.Result.Span).Status));
        Assert.Single(adds.DistinctBy(o => o.CompletedAt));
    }

    [Fact]
    public void A_partition_with_twice_the_weight_gets_twice_the_share()
    {
        _node.Weights = new TenantWeights([(200, [Busy])]);
        var heavy = new List<ShardFixture.TestOperation>();
        var light = new List<ShardFixture.TestOperation>();
        for (var i = 0; i < 1_500; i++)
        {
            heavy.Add(Ask(Busy, OperationKind.Write, $"k{i}"));
            light.Add(Ask(Quiet, OperationKind.Write, $"k{i}"));
        }

        _node.Run(10);
        var (done, half) = (heavy.Count(o => o.Status == OperationStatus.Completed), light.Count(o => o.Status == OperationStatus.Completed));
        Assert.InRange(half, 100, 1_000);
        Assert.InRange((double)done / half, 1.8, 2.2);
    }

    [Fact]
    public void A_request_that_waits_for_its_share_ends_at_its_deadline_without_effect()
    {
        Ask(Quiet, OperationKind.Write, "k");
        _node.Run(1);
        _node.DiskHangs = true;
        var first = New(Busy, OperationKind.Write, command => SetRangeCommand.Encode(command, "k"u8, CommandLimits.ValueCeiling - 1, "x"u8));
        var second = New(Busy, OperationKind.Write, command => SetRangeCommand.Encode(command, "k"u8, CommandLimits.ValueCeiling - 1, "x"u8));
        _node.Run(6_000);
        Assert.Equal((OperationStatus.OutcomeUnknown, OperationStatus.Unavailable), (first.Status, second.Status));
    }

    /// <summary>
    /// If they were accepted, they would wait until their callers have given up, and all work would be useless.
    /// </summary>
    [Fact]
    public void New_requests_are_refused_while_the_oldest_one_has_waited_for_two_seconds()
    {
        _node.DiskHangs = true;
        var flood = Enumerable.Range(0, 6_000).Select(i => Ask(Busy, OperationKind.Write, $"k{i}")).ToList();
        _node.Run(1_900);
        var inTime = Ask(Busy, OperationKind.Write, "k");
        _node.Run(200);
        var late = Ask(Busy, OperationKind.Write, "k");
        var other = Ask(Quiet, OperationKind.Write, "k");
        _node.Run(1);
        Assert.Equal((OperationStatus.Pending, OperationStatus.Unavailable, OperationStatus.Pending), (inTime.Status, late.Status, other.Status));
        Assert.StartsWith("too many requests for a partition of group 1 wait on this node", late.Reason, StringComparison.Ordinal);
        _node.DiskAnswers();
        _node.Run(100);
        Assert.All([.. flood, inTime, other], o => Assert.Equal(OperationStatus.Completed, o.Status));
    }

    /// <summary>
    /// Otherwise the callers of the default tenant, whose partition is the group's own, could make their node lose its
    /// locks.
    /// </summary>
    [Fact]
    public void Locks_are_renewed_under_any_load()
    {
        _node.DiskHangs = true;
        for (var i = 0; i < 6_000; i++)
            Ask(0, OperationKind.Write, $"k{i}");
        _node.Run(2_100);
        var late = Ask(0, OperationKind.Write, "k");
        var renewal = New(0, OperationKind.Write, RenewLocksCommand.EncodeEmpty);
        var ofClient = New(0, OperationKind.Write, into => RenewLockCommand.Encode(into, "l"u8, "me"u8, 1), isPacedRenewal: true);
        _node.Run(1);
        Assert.Equal(OperationStatus.Pending, ofClient.Status);
        Assert.Equal((OperationStatus.Unavailable, OperationStatus.Pending), (late.Status, renewal.Status));
        _node.DiskAnswers();
        _node.Run(100);
        Assert.Equal(OperationStatus.Completed, renewal.Status);
    }

    /// <summary>The leader shares its turns among forwarded writes as well. They are answered in order, once each.</summary>
    [Fact]
    public void Forwarded_writes_also_wait_for_the_share_of_their_partition()
    {
        using var node = new ShardFixture(members: 1);
        node.Run(1_000);
        node.Connect(2);
        using var frame = new PooledBuffer();
        var forwarded = new PooledBuffer();
        forwarded.Write([(byte)FrameKind.Forward]);
        using var command = new PooledBuffer();
        for (var i = 1UL; i <= 2_000; i++)
        {
            command.Clear();
            PutCommand.Encode(command, Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"k{i}")), "v"u8);
            ForwardCodec.WriteRequest(forwarded, 1, i, isFirst: i == 1, command.Span);
        }

        node.AddGroup(2);
        node.Run(1_000);
        node.Write("k", "v", group: 2);
        node.Run(1);
        node.Sent.Clear();
        node.Shard.Inbox.Post(2, forwarded);
        var quiet = node.Write("k", "w", group: 2);
        node.Run(4);
        Assert.Equal(OperationStatus.Completed, quiet.Status);
        Assert.InRange(Answers(node).Count, 1, 1_000);
        node.Run(200);
        Assert.Equal(Enumerable.Range(1, 2_000).Select(i => (ulong)i), Answers(node));
    }

    /// <summary>The write has its identity from its sender: sent on under another one it could take effect twice.</summary>
    [Fact]
    public void A_forwarded_write_that_waits_when_the_replica_leaves_is_returned_to_its_sender()
    {
        using var node = new ShardFixture(members: 1);
        node.Run(1_000);
        node.Connect(2);
        using var command = new PooledBuffer();
        PutCommand.Encode(command, "k"u8, "v"u8);
        node.Sent.Clear();
        node.Shard.Remove(node.Replica, "the replica was moved");
        node.Shard.Remotes.Find(1)!.EnqueueRequest(new PeerWrite(node.Replica.PeerRequests, 1, peer: 2, number: 5, command.Span, since: 0));
        node.Run(10);
        Assert.Equal([5UL], Answers(node, ForwardAnswer.Declined));
    }

    private static List<ulong> Answers(ShardFixture node, ForwardAnswer expected = ForwardAnswer.Done)
    {
        var answers = new List<ulong>();
        foreach (var (_, frame) in node.Sent.Where(s => s.Frame[0] == (byte)FrameKind.ForwardAnswer))
        {
            ReadOnlySpan<byte> items = frame.AsSpan(1);
            while (ForwardCodec.TryReadAnswer(ref items, out _, out var request, out var answer, out _))
            {
                // The answer to request 0 is a hint with the leader and the log time.
                if (request == 0)
                    continue;
                Assert.Equal(expected, answer);
                answers.Add(request);
            }
        }

        return answers;
    }

    /// <summary>The groups of other leaders can keep compaction overdue, so the wait has an end of its own.</summary>
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void While_compaction_is_overdue_a_long_write_delays_only_the_next_long_one_of_its_partition(bool catchesUp)
    {
        _node.Store.IsCompactionOverdue = true;
        var first = Put(Busy, 4 << 20);
        _node.Run(50);
        ShardFixture.TestOperation[] others = [first, Put(Busy, 30_000), Put(Quiet, 40_000), Put(Quiet, 40_000)];
        var next = Put(Busy, 40_000);
        _node.Run(150);
        Assert.All(others, operation => Assert.Equal(OperationStatus.Completed, operation.Status));
        Assert.Equal(OperationStatus.Pending, next.Status);
        _node.Store.IsCompactionOverdue = !catchesUp;
        _node.Run(catchesUp ? 10 : 100);
        Assert.Equal(OperationStatus.Completed, next.Status);

        ShardFixture.TestOperation Put(uint partition, int length) =>
            New(partition, OperationKind.Write, command => PutCommand.Encode(command, "k"u8, new byte[length]));
    }

    private ShardFixture.TestOperation Ask(uint partition, OperationKind kind, string key) => New(partition, kind, command =>
    {
        if (kind == OperationKind.Write)
            PutCommand.Encode(command, Encoding.UTF8.GetBytes(key), "value"u8);
        else
            GetCommand.Encode(command, Encoding.UTF8.GetBytes(key));
    });

    private ShardFixture.TestOperation New(uint partition, OperationKind kind, Action<PooledBuffer> encode, bool isPacedRenewal = false)
    {
        var operation = new ShardFixture.TestOperation
        {
            Route = new PartitionRoute(1, partition), Kind = kind, Deadline = _node.Now + 5_000_000_000,
            Shard = _node.Shard, IsPacedRenewal = isPacedRenewal,
        };
        encode(operation.Command);
        CommandEnvelope.SetPartition(operation.Command.WritableSpan, partition);
        _node.Shard.Inbox.Post(operation);
        return operation;
    }
}
