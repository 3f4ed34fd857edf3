using RaftKv.Consensus.Groups.Peers;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Unit.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A leader takes no more elements for a node without a replica than the session can repeat. The test plays that node.</summary>
public sealed class UnconfirmedResultTests : IDisposable
{
    private const ulong Peer = 2;

    private readonly ShardFixture _node = new() { IsConnected = true };
    private ulong _request;

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(200, 100_000, false)]
    [InlineData(24, 1 << 20, true)]
    [InlineData(2, 13 << 20, false)]
    public void Pops_get_all_elements_in_order_although_answers_are_lost(int count, int length, bool isInBatch)
    {
        _node.Run(1_000);
        _node.Answer(static into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        var session = new CommandResult(_node.Answer(OpenSessionCommand.Encode)).Revision;
        Action<PooledBuffer> encode = static into => ListPopCommand.Encode(into, "jobs"u8, ListEnd.First);
        var pops = new List<byte[]>();
        var element = new byte[length];
        for (var i = 0; i < count; i++)
        {
            element[^1] = (byte)i;
            _node.Answer(into => ListPushCommand.Encode(into, "jobs"u8, ListEnd.Last, element));
            using var pop = new PooledBuffer();
            (isInBatch ? StreamDriver.Batch([encode]) : encode)(pop);
            CommandEnvelope.SetIdentity(pop.WritableSpan, session, (ulong)i + 1, 1);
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
