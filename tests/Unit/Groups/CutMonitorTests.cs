using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Cuts;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A cut on a node whose time and disk the test controls.</summary>
public sealed class CutMonitorTests : IDisposable
{
    private const int Hold = 100, Memory = 1 << 30;

    private readonly ShardFixture _node = new(memoryBytes: Memory) { FeatureLevel = FeatureLevel.Current };

    public CutMonitorTests() => _node.Run(1_000);

    public void Dispose() => _node.Dispose();

    private GroupCuts Cuts => _node.Replica.Machine.Cuts;

    [Fact]
    public void Writes_wait_during_a_cut_and_go_on_in_their_order()
    {
        var cut = Cut();
        var (first, second) = (_node.Write("x", "1"), _node.Write("x", "2"));
        var early = _node.Read("x");
        _node.Run(Hold / 2);
        Assert.Equal((-1, -1), (first.CompletedAt, second.CompletedAt));
        Assert.True(early.CompletedAt >= 0);
        var resumed = _node.Ask(into => ResumeCutCommand.Encode(into, cut));
        _node.Run(5);
        Assert.Equal(ResultStatus.Ok, new CommandResult(resumed.Result.Span).Status);
        Assert.True(first.CompletedAt >= 0 && second.CompletedAt >= 0);
        var read = _node.Read("x");
        _node.Run(5);
        Assert.Equal("2"u8, new CommandResult(read.Result.Span).Value);
    }

    [Fact]
    public void Writes_go_on_without_the_coordinator_and_the_cut_is_not_valid()
    {
        var cut = Cut();
        var write = _node.Write("x", "1");
        _node.Run(Hold - 10);
        Assert.Equal(-1, write.CompletedAt);
        _node.Run(20);
        Assert.True(write.CompletedAt >= 0);
        Assert.Equal(ResultStatus.ConditionFailed, new CommandResult(_node.Answer(into => ResumeCutCommand.Encode(into, cut))).Status);
        Assert.Empty(Cuts.Open);
    }

    [Fact]
    public void A_cut_ends_two_minutes_after_the_last_sign_of_its_reader()
    {
        var (cut, unresumed) = (Cut(), Cut());
        _node.Answer(into => ResumeCutCommand.Encode(into, cut));
        Pass(4);
        Assert.Equal([cut, unresumed], Cuts.Open.Order());
        Pass(96);
        Assert.Equal([cut], Cuts.Open);
        _node.Answer(new UpdateCutCommand(cut, StaysOpen: true, 0, 0).Encode);
        Pass(100);
        Assert.Equal([cut], Cuts.Open);
        Pass(30);
        Assert.Empty(Cuts.Open);
        Assert.Equal(CutEnd.Idle, ReasonOf(cut));
    }

    [Fact]
    public void A_cut_ends_before_the_copies_of_its_index_fill_the_heap()
    {
        var cut = Cut();
        _node.Answer(into => ResumeCutCommand.Encode(into, cut));
        _node.Store.FrozenIndexBytes = Memory / 2;
        Pass(2);
        Assert.Equal([cut], Cuts.Open);
        _node.Store.FrozenIndexBytes = Memory + 1;
        Pass(2);
        Assert.Equal(CutEnd.NoMemory, ReasonOf(cut));
    }

    [Fact]
    public void A_reader_ends_its_own_cut_only_and_can_keep_the_keys()
    {
        _node.Write("x", "1");
        _node.Run(5);
        var (first, second) = (Cut(), Cut());
        _node.Answer(new UpdateCutCommand(first, StaysOpen: false, KeptAs: 7, 0).Encode);
        Assert.Equal([second], Cuts.Open);
        Assert.True(Cuts.KeptCount > 0);
        _node.Answer(new UpdateCutCommand(second, StaysOpen: false, 0, Forgotten: 7).Encode);
        Assert.Empty(Cuts.Open);
        Assert.Equal(0, Cuts.KeptCount);
    }

    [Theory]
    [InlineData(1, 0)]
    [InlineData(1 << 20, 1)]
    public void Kept_keys_above_the_memory_limit_are_forgotten_with_a_warning(int limit, int kept)
    {
        var log = new LineLogger();
        using var node = new ShardFixture(logger: log, maxKeptCutBytes: limit) { FeatureLevel = FeatureLevel.Current };
        node.Run(1_000);
        var cut = new CommandResult(node.Answer(into => CutCommand.Encode(into, 1, Hold))).Revision;
        node.Answer(new UpdateCutCommand(cut, StaysOpen: false, KeptAs: 7, 0).Encode);
        node.Write("x", "1");
        node.Run(11_000);
        Assert.Equal(kept, node.Replica.Machine.Cuts.KeptCount);
        Assert.Equal(1 - kept, log.Lines.Count(line => line.Contains("can have all records of group 1", StringComparison.Ordinal)));
    }

    /// <summary>A group that this node has no replica for is read from any of the others.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(9)]
    public void A_replica_opens_the_cuts_of_its_own_node_and_of_nodes_without_a_replica(int reader)
    {
        Cut((ulong)reader);
        Assert.Single(Cuts.Open);
    }

    [Fact]
    public void A_cut_ends_when_the_disk_is_nearly_full()
    {
        var cut = Cut();
        _node.Answer(into => ResumeCutCommand.Encode(into, cut));
        _node.Store.IsShortOfSpace = true;
        _node.Run(3_000);
        Assert.Equal(CutEnd.NoSpace, ReasonOf(cut));
    }

    /// <summary>Otherwise the next backup would take unchanged records from an earlier one, which was read from the wrong state.</summary>
    [Fact]
    public void A_replica_with_a_wrong_state_ends_its_cuts_and_forgets_their_keys()
    {
        _node.Write("x", "1");
        _node.Run(5);
        var (kept, _) = (Cut(), Cut());
        _node.Answer(new UpdateCutCommand(kept, StaysOpen: false, KeptAs: 7, 0).Encode);
        Assert.Single(Cuts.Open);
        Assert.True(Cuts.KeptCount > 0);
        _node.Answer(into => CompareStatesCommand.Encode(into, default));
        var own = _node.Replica.Machine.StateMark;
        _node.Ask(into => CompareStatesCommand.Encode(into, own with { Hash = ~own.Hash }));
        _node.Run(5);
        Assert.Equal(StateRequest.Differs, _node.Replica.Halt?.StateRequest);
        Assert.Empty(Cuts.Open);
        Assert.Equal(0, Cuts.KeptCount);
    }

    private ulong Cut(ulong reader = 1)
    {
        var result = new CommandResult(_node.Answer(into => CutCommand.Encode(into, reader, Hold)));
        Assert.Equal(ResultStatus.Ok, result.Status);
        return result.Revision;
    }

    private void Pass(int seconds)
    {
        for (var i = 0; i < seconds; i++)
        {
            _node.Pass(1_000);
            _node.Shard.RunTurn();
        }
    }

    private CutEnd ReasonOf(ulong cut)
    {
        var read = _node.Query(new ReadCutCommand { Index = cut, Space = Keyspace.User, MaxBytes = 1 }.Encode);
        _node.Run(2);
        var result = new CommandResult(read.Result.Span);
        Assert.Equal(ResultStatus.NotFound, result.Status);
        return (CutEnd)result.Body[0];
    }
}
