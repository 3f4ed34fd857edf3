using RaftKv.Consensus.Groups.Peers;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A leader takes no more elements for a node without a replica than the session can repeat. The test plays that node.</summary>
public sealed class UnconfirmedResultTests : IDisposable
{
    private const ulong Peer = 2;
    private const uint OtherPartition = 7;

    private readonly ShardFixture _node = new() { IsConnected = true };
    private readonly ulong _session;
    private ulong _request;

    public UnconfirmedResultTests()
    {
        _node.Run(1_000);
        _node.Answer(static into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _session = new CommandResult(_node.Answer(OpenSessionCommand.Encode)).Revision;
    }

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(200, 100_000, false)]
    [InlineData(24, 1 << 20, true)]
    [InlineData(2, 13 << 20, false)]
    public void Pops_get_all_elements_in_order_although_answers_are_lost(int count, int length, bool isInBatch)
    {
        Action<PooledBuffer> encode = static into => ListPopCommand.Encode(into, "jobs"u8, ListEnd.First);
        var pops = new List<byte[]>();
        var element = new byte[length];
        for (var i = 0; i < count; i++)
        {
            element[^1] = (byte)i;
            _node.Answer(into => ListPushCommand.Encode(into, "jobs"u8, ListEnd.Last, element));
            using var pop = new PooledBuffer();
            (isInBatch ? StreamDriver.Batch([encode]) : encode)(pop);
            CommandEnvelope.SetIdentity(pop.WritableSpan, _session, (ulong)i + 1, 1);
            pops.Add(pop.Span.ToArray());
        }

        var taken = new List<int>();
        while (taken.Count < count)
        {
            var lost = Send(pops[taken.Count..]);
            Assert.NotEmpty(lost);
            taken.AddRange(Send(pops[taken.Count..]));
        }

        Assert.Equal(Enumerable.Range(0, count), taken);
    }

    [Fact]
    public void The_first_write_is_not_declined_for_results_that_have_overtaken_it()
    {
        CreateLists(count: 1, length: 13 << 20);
        _node.DiskHangs = true;
        for (var i = 0; i < 2; i++)
        {
            _node.Write("a", "1");
            _node.Run(1);
        }

        Forward(0, Pop(1));
        Forward(OtherPartition, Pop(1));
        _node.DiskAnswers();
        Assert.Equal([(2UL, ForwardAnswer.Done), (1UL, ForwardAnswer.Done)], AwaitAnswers());
    }

    [Fact]
    public void A_waiting_write_keeps_its_place_when_a_later_pop_is_declined()
    {
        CreateLists(count: 1, length: 13 << 20);
        Forward(OtherPartition, Pop(1));
        _node.Run(50);
        _node.DiskHangs = true;
        Forward(OtherPartition, Put(8 << 20));
        Forward(OtherPartition, Put(1));
        Forward(0, Pop(1));
        Forward(OtherPartition, Put(1));
        _node.DiskAnswers();
        Assert.Equal(
            [ForwardAnswer.Done, ForwardAnswer.Done, ForwardAnswer.Done, ForwardAnswer.Declined, ForwardAnswer.Declined],
            AwaitAnswers().Order().Select(static answer => answer.Answer));
    }

    [Fact]
    public void A_costly_write_with_a_short_result_is_not_declined()
    {
        CreateLists(count: 20_000, length: 1);
        Forward(OtherPartition, Pop(1));
        _node.Run(50);
        Forward(0, Pop(15_000));
        Assert.Equal([(1UL, ForwardAnswer.Done), (2UL, ForwardAnswer.Done)], AwaitAnswers());
    }

    private static Action<PooledBuffer> Pop(int count) => into => ListPopCommand.Encode(into, "jobs"u8, ListEnd.First, count);

    private static Action<PooledBuffer> Put(int length) => into => PutCommand.Encode(into, "a"u8, new byte[length]);

    /// <summary>Creates a list in partition 0, and one with a short element in the other partition.</summary>
    private void CreateLists(int count, int length)
    {
        Apply(0, into =>
        {
            ListPushCommand.Encode(into, "jobs"u8, ListEnd.Last, new byte[length]);
            for (var i = 1; i < count; i++)
                ListPushCommand.AddValue(into, new byte[length]);
        });
        Apply(OtherPartition, static into => SetPartitionCommand.Encode(into, default));
        Apply(OtherPartition, static into => ListPushCommand.Encode(into, "jobs"u8, ListEnd.Last, new byte[100]));

        void Apply(uint partition, Action<PooledBuffer> encode)
        {
            var write = _node.Ask(encode);
            write.Route = write.Route with { Partition = partition };
            CommandEnvelope.SetPartition(write.Command.WritableSpan, partition);
            _node.Run(1_000);
            Assert.Equal(ResultStatus.Ok, new CommandResult(write.Result.Span).Status);
        }
    }

    private void Forward(uint partition, Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        CommandEnvelope.SetPartition(command.WritableSpan, partition);
        CommandEnvelope.SetIdentity(command.WritableSpan, _session, ++_request, 1);
        _node.HearRequest(Peer, _request, isFirst: _request == 1, command.Span);
    }

    private List<(ulong Request, ForwardAnswer Answer)> AwaitAnswers()
    {
        _node.Run(2_000);
        return _node.Answers().FindAll(static answer => answer.Request != 0);
    }

    /// <summary>Forwards pops, and returns the last bytes of the elements in the answers.</summary>
    private List<int> Send(List<byte[]> pops)
    {
        _node.Sent.Clear();
        _node.DiskHangs = true;
        foreach (var pop in pops)
            _node.HearRequest(Peer, ++_request, isFirst: pop == pops[0], pop);
        _node.DiskAnswers();
        _node.Run(500);
        Assert.Equal(pops.Count, _node.Answers().Count(static answer => answer.Request != 0));
        var taken = new List<int>();
        foreach (var (_, frame) in _node.Sent.Where(static sent => sent.Frame[0] == (byte)FrameKind.ForwardAnswer))
        {
            ReadOnlySpan<byte> items = frame.AsSpan(1);
            while (ForwardCodec.TryReadAnswer(ref items, out _, out _, out var answer, out var result))
            {
                if (answer == ForwardAnswer.Declined)
                    continue;
                Assert.Equal(ResultStatus.Ok, new CommandResult(result).Status);
                taken.Add(result[^1]);
            }
        }

        return taken;
    }
}
