using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Groups.Requests;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;
using RaftKv.Engine.State.Transactions;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A node without a replica, a relay and a leader. The test carries their frames, and each takes the next one for node 2.</summary>
public sealed class UnconfirmedResultTests : IDisposable
{
    private const ulong Next = 2, Previous = 3;
    private const uint RemoteGroup = 2;
    private const int Mebibyte = 1 << 20;

    private readonly ShardFixture _leader = new() { IsConnected = true, FeatureLevel = FeatureLevel.Current };
    private readonly ShardFixture _relay = new(members: 3) { IsConnected = true, FeatureLevel = FeatureLevel.Current };
    private readonly ShardFixture _sender = new(members: 4) { IsConnected = true, FeatureLevel = FeatureLevel.Current };
    private readonly List<(ulong Request, byte[] Command)> _delayed = [];
    private Predicate<byte[]> _isDelayed = static _ => false;
    private bool _usesRelay;
    private long _mostRetained;

    public UnconfirmedResultTests()
    {
        _leader.Run(1_000);
        _leader.Answer(static into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _sender.Groups = GroupMap.CreateFirst(1, 4).With(DataGroup.New(RemoteGroup, 1, [2, 3, 4]));
        _sender.Shard.Remotes.Add(RemoteGroup);
        _sender.Connect(Next);
        _relay.Connect(Next);
        _sender.HearAnswer(Next, 0, ForwardAnswer.Declined, Hint(), RemoteGroup);
        Await(Submit(0, Put(1)));
    }

    public void Dispose()
    {
        _leader.Dispose();
        _relay.Dispose();
        _sender.Dispose();
    }

    [Theory]
    [InlineData(1, 200, 1, 100_000, false)]
    [InlineData(1, 2, 17, Mebibyte, false)]
    [InlineData(6, 6, 1, Mebibyte, false)]
    [InlineData(2, 12, 1, Mebibyte, true)]
    public void Pops_get_all_elements_in_order_although_answers_are_lost(uint partitions, int pops, int perPop, int length, bool usesRelay)
    {
        _usesRelay = usesRelay;
        Await(Submit(0, Put(1)));
        var all = new List<List<Operation>>();
        for (var partition = 1u; partition <= partitions; partition++)
        {
            CreateList(partition, pops * perPop, length);
            all.Add(SubmitPops(partition, pops, perPop));
            // This short write would change the elements of the pops that it overtakes.
            Submit(partition, static into => ListPushCommand.Encode(into, "jobs"u8, ListEnd.First, [byte.MaxValue]));
        }

        while (all.Exists(static list => list[^1].Status == OperationStatus.Pending))
        {
            LoseAnswers();
            Exchange(20);
        }

        Assert.All(all, list => AssertInOrder(list, perPop));
        Assert.InRange(_mostRetained, SessionLimits.MaxRetainedBytes, SessionLimits.MaxRetainedBytes + (perPop * length) + 4096);
        Exchange(20);
        Assert.InRange(_leader.Replica.Machine.RetainedResultBytes, 0, 2 * Mebibyte);
    }

    [Fact]
    public void Pops_of_the_leader_itself_wait_for_room_in_order()
    {
        var all = new List<List<Operation>>();
        for (var partition = 1u; partition <= 6; partition++)
            CreateList(partition, 6, Mebibyte);
        for (var partition = 1u; partition <= 6; partition++)
            all.Add([.. Enumerable.Range(0, 6).Select(_ => Address(_leader.Ask(Pop(1)), partition))]);
        _leader.DiskHangs = true;
        _leader.Run(20);
        _leader.DiskAnswers();
        _leader.Run(500);
        Assert.All(all, static list => AssertInOrder(list));
    }

    [Fact]
    public void Votes_that_exceed_a_frame_are_confirmed_in_several_commands()
    {
        const int Length = 20_000;
        ApplyAtLeader(0, Put(Length));
        var session = new CommandResult(_leader.Answer(OpenSessionCommand.Encode)).Revision;
        using var get = new PooledBuffer();
        GetCommand.Encode(get, "a"u8);
        using var batch = new PooledBuffer();
        new BatchBuilder(batch).Add(get.Span);
        _leader.MaxFrameBytes = 1024;
        for (var vote = 1UL; vote <= 110; vote++)
        {
            ApplyAtLeader(0, into =>
            {
                PrepareTransactionCommand.Encode(into, new VoteId(2, session, vote), [], false, 10_000, [(0, batch.Memory[CommandEnvelope.Size..])]);
                CommandEnvelope.SetIdentity(into.WritableSpan, session, vote, 1);
            });
            _mostRetained = Math.Max(_mostRetained, _leader.Replica.Machine.RetainedResultBytes);
        }

        _leader.Run(100);
        Assert.InRange(_mostRetained, 100 * Length, 110 * Length);
        Assert.InRange(_leader.Replica.Machine.RetainedResultBytes, 0, 10 * Length);
    }

    [Fact]
    public void An_internal_command_that_exceeds_a_frame_gets_no_entry()
    {
        _leader.MaxFrameBytes = 1024;
        var last = _leader.Replica.Core.LastIndex;
        var confirmation = _leader.Ask(static into =>
        {
            ConfirmResultsCommand.Encode(into);
            while (into.Length <= 1024)
                ConfirmResultsCommand.AddRange(into, 1, 1, 1);
        });
        _leader.Run(5);
        Assert.Equal((OperationStatus.Unavailable, last), (confirmation.Status, _leader.Replica.Core.LastIndex));
    }

    [Theory]
    [InlineData(0, OperationStatus.Completed)]
    [InlineData(1, OperationStatus.Unavailable)]
    public void A_command_may_fill_a_frame_to_the_last_byte(int excess, OperationStatus expected)
    {
        using var empty = new PooledBuffer();
        Put(0)(empty);
        _leader.MaxFrameBytes = 1024;
        var length = PeerOutbox.LargestCommandIn(_leader.MaxFrameBytes) + excess;
        var write = _leader.Ask(Put(length - empty.Length));
        Assert.Equal(length, write.Command.Length);
        _leader.Run(20);
        Assert.Equal(expected, write.Status);
    }

    [Fact]
    public void An_unanswered_write_of_another_tenant_keeps_no_room()
    {
        CreateList(1, 20, Mebibyte);
        _isDelayed = static command => CommandEnvelope.Kind(command) == CommandKind.Put;
        var stuck = Submit(0, Put(1));
        Exchange(2);
        var pops = SubmitPops(1, 20);
        Await(pops[^1]);
        AssertInOrder(pops);
        Assert.Equal(OperationStatus.Pending, stuck.Status);
    }

    [Fact]
    public void A_write_that_is_still_on_its_way_does_not_overtake_a_cancelled_one()
    {
        CreateList(1, 18, Mebibyte);
        _isDelayed = static command => CommandEnvelope.Kind(command) == CommandKind.ListPush;
        var pops = SubmitPops(1, 18);
        var push = Submit(1, static into => ListPushCommand.Encode(into, "jobs"u8, ListEnd.First, [byte.MaxValue]));
        LoseAnswers();
        Exchange(100);
        Assert.Equal((OperationStatus.Completed, OperationStatus.Pending), (pops[15].Status, pops[16].Status));
        ApplyDelayed();
        Await(push);
        AssertInOrder(pops);
    }

    [Fact]
    public void A_slow_write_gets_its_room_before_the_next_stopped_partition()
    {
        CreateList(1, 16, Mebibyte);
        CreateList(2, 1, 1000);
        CreateList(3, 1, 1000);
        Submit(1, Pop(16));
        Exchange(100, losesAnswers: true);
        var (slow, quick) = (Submit(2, Pop(1)), Submit(3, Pop(1)));
        LoseAnswers();
        var cancelled = slow.Sequence;
        _isDelayed = command => CommandEnvelope.Partition(command) == 2 && CommandEnvelope.Sequence(command) != cancelled;
        Exchange(200);
        Assert.Equal((OperationStatus.Pending, 0), (quick.Status, quick.Attempts));
        ApplyDelayed();
        Exchange(50);
        AssertInOrder([slow]);
        AssertInOrder([quick]);
    }

    /// <summary>A peer repeats its waiting writes whenever a later one was declined. A copy behind a new write has to stay behind it.</summary>
    [Theory]
    [InlineData(false, "12L")]
    [InlineData(true, "1LN2")]
    public void Repeated_writes_keep_their_places_at_the_leader(bool isOneInserted, string expected)
    {
        var session = new CommandResult(_leader.Answer(OpenSessionCommand.Encode)).Revision;
        var request = 0UL;
        _leader.DiskHangs = true;
        _leader.Ask(Put(8 * Mebibyte));
        _leader.Run(5);
        Forward("12");
        Forward("L", peer: 5);
        Forward("12");
        Forward(isOneInserted ? "1N2" : "12");
        _leader.DiskAnswers();
        _leader.Run(100);
        var read = _leader.Read("order");
        _leader.Run(5);
        Assert.Equal(expected, System.Text.Encoding.UTF8.GetString(new CommandResult(read.Result.Span).Value));
        Assert.Contains((request, ForwardAnswer.Done), _leader.Answers());

        void Forward(string letters, ulong peer = 4)
        {
            foreach (var letter in letters)
            {
                using var command = new PooledBuffer();
                AppendCommand.Encode(command, "order"u8, [(byte)letter]);
                CommandEnvelope.SetIdentity(command.WritableSpan, session, letter, 1);
                _leader.HearRequest(peer, ++request, isFirst: letter == letters[0], command.Span);
            }
        }
    }

    private static Action<PooledBuffer> Pop(int count) => into => ListPopCommand.Encode(into, "jobs"u8, ListEnd.First, count);

    private static Action<PooledBuffer> Put(int length) => into => PutCommand.Encode(into, "a"u8, new byte[length]);

    private static void AssertInOrder(List<Operation> pops, int perPop = 1)
    {
        Assert.All(pops, static pop => Assert.True(pop.Status == OperationStatus.Completed, $"{pop.Status}: {pop.Reason}"));
        Assert.All(pops, static pop => Assert.Equal(ResultStatus.Ok, new CommandResult(pop.Result.Span).Status));
        Assert.Equal(Enumerable.Range(1, pops.Count).Select(i => i * perPop), pops.Select(static pop => (int)pop.Result.Span[^1]));
    }

    private static byte[] Hint()
    {
        var hint = new byte[LeaderHint.Size];
        new LeaderHint(Next, 5, 1_000_000).Write(hint);
        return hint;
    }

    private static Operation Address(Operation write, uint partition)
    {
        write.Route = write.Route with { Partition = partition };
        CommandEnvelope.SetPartition(write.Command.WritableSpan, partition);
        return write;
    }

    private Operation Submit(uint partition, Action<PooledBuffer> encode) => Address(_sender.Ask(encode, RemoteGroup), partition);

    private List<Operation> SubmitPops(uint partition, int count, int perPop = 1) =>
        [.. Enumerable.Range(0, count).Select(_ => Submit(partition, Pop(perPop)))];

    /// <summary>Creates a partition with a list. Each element ends with its number, from 1.</summary>
    private void CreateList(uint partition, int count, int length)
    {
        ApplyAtLeader(partition, static into => SetPartitionCommand.Encode(into, default));
        var element = new byte[length];
        for (var i = 1; i <= count; i++)
        {
            element[^1] = (byte)i;
            ApplyAtLeader(partition, into => ListPushCommand.Encode(into, "jobs"u8, ListEnd.Last, element));
        }
    }

    private void ApplyAtLeader(uint partition, Action<PooledBuffer> encode)
    {
        var write = Address(_leader.Ask(encode), partition);
        while (write.Status == OperationStatus.Pending)
            _leader.Run(1);
        Assert.Equal(ResultStatus.Ok, new CommandResult(write.Result.Span).Status);
    }

    /// <summary>Gives the leader the last delayed write, from another peer because its number is outdated.</summary>
    private void ApplyDelayed()
    {
        _isDelayed = static _ => false;
        _leader.HearRequest(Previous + 1, _delayed[^1].Request, isFirst: true, _delayed[^1].Command);
    }

    private void Await(Operation write)
    {
        while (write.Status == OperationStatus.Pending)
            Exchange(1);
        Assert.Equal(OperationStatus.Completed, write.Status);
    }

    private void LoseAnswers()
    {
        Exchange(100, losesAnswers: true);
        _sender.Shard.Remotes.OnRequestsLost(Next);
    }

    private void Exchange(int milliseconds, bool losesAnswers = false)
    {
        for (var passed = 0; passed < milliseconds; passed++)
        {
            var origin = losesAnswers ? null : _sender;
            _relay.Hear(new Heartbeat { From = Next, To = 1, Term = 5, CommitIndex = 0, SentAt = _relay.Now });
            Carry(_sender, _usesRelay ? _relay : _leader, null);
            Carry(_relay, _leader, origin);
            Carry(_leader, null, _usesRelay ? _relay : origin);
            _mostRetained = Math.Max(_mostRetained, _leader.Replica.Machine.RetainedResultBytes);
        }
    }

    private void Carry(ShardFixture node, ShardFixture? next, ShardFixture? previous)
    {
        node.Run(1);
        foreach (var (_, frame) in node.Sent)
        {
            ReadOnlySpan<byte> items = frame.AsSpan(1);
            var kind = (FrameKind)frame[0];
            while (kind == FrameKind.Forward && ForwardCodec.TryReadRequest(ref items, out _, out var request, out var flags, out var command))
            {
                if (command.IsEmpty)
                    continue;
                var isFirst = (flags & ForwardCodec.IsFirst) != 0;
                if (_isDelayed(command.ToArray()))
                    _delayed.Add((request, command.ToArray()));
                else
                    next?.HearRequest(node == _relay ? Next : Previous, request, isFirst, command);
            }

            while (kind == FrameKind.ForwardAnswer && ForwardCodec.TryReadAnswer(ref items, out _, out var request, out var answer, out var result))
                previous?.HearAnswer(Next, request, answer, answer == ForwardAnswer.Declined ? Hint() : result, previous == _relay ? 1 : RemoteGroup);
        }

        node.Sent.Clear();
    }
}
