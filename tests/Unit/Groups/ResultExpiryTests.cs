using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A client has taken a value from group 1 that exceeds the node's room for results.</summary>
public sealed class ResultExpiryTests : IDisposable
{
    private static readonly string Document = new('x', 600 << 10);

    private readonly ShardFixture _node = new(memoryBytes: 4 << 20) { FeatureLevel = FeatureLevel.Current };
    private readonly ulong _session;
    private ulong _request;

    public ResultExpiryTests()
    {
        _node.AddGroup(2);
        _node.Run(1_000);
        _node.Connect(2);
        _node.Write("a", Document);
        _node.Write("a", Document, group: 2);
        _node.Run(100);
        var prefix = OwnedSession.ForWrites(7);
        _session = OwnedSession.NumberOf(prefix, new CommandResult(_node.Answer(into => OpenSessionCommand.EncodeOwned(into, prefix))).Revision);
        Send(into =>
        {
            GetDeleteCommand.Encode(into, "a"u8);
            CommandEnvelope.SetIdentity(into.WritableSpan, _session, 1, 1);
        });
    }

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_long_result_of_another_group_waits_until_that_of_a_silent_client_is_dropped(bool isPut)
    {
        var brief = _node.Write("b", "1", group: 2);
        var taking = _node.Ask(
            isPut ? into => PutCommand.Encode(into, "a"u8, "1"u8, returnOld: true) : into => GetDeleteCommand.Encode(into, "a"u8), group: 2);
        _node.Run(2_500);
        Assert.Equal((OperationStatus.Completed, OperationStatus.Pending), (brief.Status, taking.Status));
        _node.Run(1_000);
        Assert.True(taking.Result.Length > Document.Length);
        Assert.True(_node.Replica.Configuration.Memory.Results.IsEmpty);
        Assert.Equal(ResultStatus.Forgotten, Probe());
    }

    [Theory]
    [InlineData(0, 6u, OperationStatus.Completed)]
    [InlineData(100, 5u, OperationStatus.Completed)]
    [InlineData(300, 5u, OperationStatus.Pending)]
    [InlineData(300, 7u, OperationStatus.Pending)]
    [InlineData(300, 6u, OperationStatus.Completed)]
    [InlineData(550, 6u, OperationStatus.Pending)]
    public void A_tenant_waits_only_for_its_own_results_or_those_of_several_others(int keptKibibytes, uint partition, OperationStatus expected)
    {
        _node.Weights = new([(TenantWeights.Default, [7, 5])]);
        for (var number = 5u; number <= 7; number++)
            Ask(number, static into => SetPartitionCommand.Encode(into, default));
        Ask(5, into => PutCommand.Encode(into, "kept"u8, new byte[keptKibibytes << 10]));
        Ask(partition, static into => PutCommand.Encode(into, "b"u8, new byte[64 << 10]));
        Send(into =>
        {
            GetDeleteCommand.Encode(into, "kept"u8);
            CommandEnvelope.SetPartition(into.WritableSpan, 5);
            CommandEnvelope.SetIdentity(into.WritableSpan, _session, 2, 1);
        });
        var taking = Ask(partition, static into => GetDeleteCommand.Encode(into, "b"u8));
        Assert.True(_node.Replica.Configuration.Memory.AreResultsFull);
        Assert.Equal(expected, taking.Status);
        _node.Run(3_500);
        Assert.True(taking.Result.Length > 64 << 10);
        Assert.Equal((0L, 0L), _node.Replica.Configuration.Memory.TenantResults.Measure(0, total: 0));
    }

    [Theory]
    [InlineData(100)]
    [InlineData(100_000)]
    public void A_silent_client_loses_only_the_results_of_the_tenant_with_the_excess(int length)
    {
        Ask(5, static into => SetPartitionCommand.Encode(into, default));
        Ask(5, into => PutCommand.Encode(into, "kept"u8, new byte[length]));
        Send(into =>
        {
            GetDeleteCommand.Encode(into, "kept"u8);
            CommandEnvelope.SetPartition(into.WritableSpan, 5);
            CommandEnvelope.SetIdentity(into.WritableSpan, _session, 2, 1);
        });
        _node.Run(11_000);
        Assert.Equal(ResultStatus.Forgotten, Probe());
        Assert.Equal(ResultStatus.Ok, Send(into => ResolveOutcomeCommand.EncodeProbe(into, _session, 2)));
    }

    [Fact]
    public void Tenants_with_equal_results_all_pay_and_unknown_results_count_as_one_tenant()
    {
        var holdings = new TenantHoldings();
        holdings.Replace([], [(1, 100), (2, 100), (3, 1)]);
        Assert.Equal([301, 301, 4, 1_000], new uint?[] { 1, 2, 3, null }.Select(tenant => holdings.Measure(tenant, total: 1_000).Load));
    }

    [Fact]
    public void A_client_that_keeps_asking_has_its_result_for_half_a_minute()
    {
        for (var second = 1; second <= 30; second++)
        {
            _node.Run(980);
            Assert.Equal(ResultStatus.Ok, Probe());
        }

        _node.Run(1_000);
        Assert.Equal(ResultStatus.Forgotten, Probe());
    }

    [Fact]
    public void A_receipt_frees_the_room_at_once_and_passes_the_writes_that_wait_for_it()
    {
        _node.Write("b", Document);
        var taking = _node.Ask(into => GetDeleteCommand.Encode(into, "b"u8));
        _node.Run(100);
        Assert.Equal(OperationStatus.Pending, taking.Status);
        Send(into => ResolveOutcomeCommand.EncodeReceipt(into, _session, 2));
        Assert.Equal(OperationStatus.Completed, taking.Status);
    }

    [Fact]
    public void A_silent_client_has_ten_seconds_while_no_write_has_to_wait()
    {
        _node.Write("b", Document[..(400 << 10)]);
        Send(into => ResolveOutcomeCommand.EncodeReceipt(into, _session, 2));
        Send(into =>
        {
            GetDeleteCommand.Encode(into, "b"u8);
            CommandEnvelope.SetIdentity(into.WritableSpan, _session, 3, 3);
        });
        _node.Run(9_500);
        Assert.True(_node.Replica.Configuration.Memory.AreResultsScarce);
        _node.Run(1_000);
        Assert.True(_node.Replica.Configuration.Memory.Results.IsEmpty);
    }

    [Fact]
    public void An_entry_drops_no_more_results_than_a_frame_can_name()
    {
        const int Results = 100;
        _node.MaxFrameBytes = 1024;
        for (var sequence = 2UL; sequence <= Results; sequence++)
        {
            Send(into =>
            {
                PutCommand.Encode(into, "b"u8, new byte[500], returnOld: true);
                CommandEnvelope.SetIdentity(into.WritableSpan, _session, sequence, 1);
            });
        }

        var before = _node.Replica.Core.LastIndex;
        _node.Run(3_500);
        Assert.True(_node.Replica.Core.LastIndex > before);
        Assert.False(_node.Replica.Configuration.Memory.AreResultsScarce);
        Assert.InRange(_node.Replica.Machine.RetainedResultBytes, (Results - (1024 / ConfirmResultsCommand.RangeBytes)) * 500, Results * 600);
    }

    [Fact]
    public void Writes_stop_waiting_for_results_that_another_leader_keeps()
    {
        using var follower = new ShardFixture(members: 3, electionTimeout: 10_000_000_000, memoryBytes: 4 << 20);
        follower.Connect(2);
        Append(into => SetFeatureLevelCommand.Encode(into, NoRoomResult.Level));
        Append(OpenSessionCommand.Encode);
        Append(into => PutCommand.Encode(into, "a"u8, new byte[Document.Length]));
        Append(into =>
        {
            GetDeleteCommand.Encode(into, "a"u8);
            CommandEnvelope.SetIdentity(into.WritableSpan, 2, 1, 1);
        });
        var memory = follower.Replica.Configuration.Memory;
        follower.Run(3_500);
        Assert.True(memory.AreResultsFull);
        follower.Run(1_000);
        Assert.Equal((true, false), (memory.AreResultsScarce, memory.AreResultsFull));

        void Append(Action<PooledBuffer> encode)
        {
            using var command = new PooledBuffer();
            encode(command);
            var last = follower.Replica.Core.LastIndex;
            follower.Hear(new AppendEntries
            {
                From = 2, To = 1, Term = 1, PreviousIndex = last, PreviousTerm = Math.Min(last, 1), CommitIndex = last + 1,
                Entries = [new LogEntry(last + 1, 1, EntryKind.Command, 1_000_000, command.Span.ToArray())],
            });
        }
    }

    private ShardFixture.TestOperation Ask(uint partition, Action<PooledBuffer> encode)
    {
        var operation = _node.Ask(encode);
        operation.Route = new PartitionRoute(1, partition);
        CommandEnvelope.SetPartition(operation.Command.WritableSpan, partition);
        _node.Run(100);
        return operation;
    }

    private ResultStatus Probe() => Send(into => ResolveOutcomeCommand.EncodeProbe(into, _session, 1));

    private ResultStatus Send(Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        _node.HearRequest(2, ++_request, isFirst: true, command.Span);
        _node.Run(15);
        return new CommandResult(_node.ResultFor(_request)).Status;
    }
}
