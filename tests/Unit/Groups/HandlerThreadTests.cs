using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Unit.State;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>The threads of custom commands. The test's thread is the shard's.</summary>
public sealed class HandlerThreadTests : IDisposable
{
    private readonly ManualResetEventSlim _released = new();
    private readonly List<int> _threads = [];
    private readonly ShardFixture _shard;
    private volatile bool _isComputing;

    public HandlerThreadTests()
    {
        _shard = new(commands: new Dictionary<string, CustomCode> { ["append"] = Append }) { FeatureLevel = FeatureLevel.Current };
        _shard.AddGroup(2);
        _shard.Run(1_500);
    }

    public void Dispose()
    {
        _released.Set();
        _shard.Shard.Stop("the test has ended");
        _shard.Dispose();
        _released.Dispose();
    }

    [Theory]
    [InlineData(CommandKind.Custom)]
    [InlineData(CommandKind.Batch)]
    [InlineData(CommandKind.GroupBatch)]
    [InlineData(CommandKind.PrepareTransaction)]
    public void A_handler_runs_once_and_not_on_the_thread_of_the_shard(CommandKind kind)
    {
        var session = new CommandResult(_shard.Answer(OpenSessionCommand.Encode)).Revision;
        using var batch = new PooledBuffer();
        var encodeBatch = StreamDriver.Batch([.. LargestCommands.Puts(1), Call("a")]);
        encodeBatch(batch);
        (uint, ReadOnlyMemory<byte>)[] batches = [(0, batch.Memory[CommandEnvelope.Size..])];
        Await(_shard.Ask(kind switch
        {
            CommandKind.Custom => Call("a"),
            CommandKind.Batch => encodeBatch,
            CommandKind.GroupBatch => into => GroupBatchCommand.Encode(into, batches),
            _ => Prepare,
        }));
        Assert.NotEqual(Environment.CurrentManagedThreadId, Assert.Single(_threads));

        void Prepare(PooledBuffer into)
        {
            PrepareTransactionCommand.Encode(into, new VoteId(2, 1, 1), [], mayWait: false, 1_000, batches);
            CommandEnvelope.SetIdentity(into.WritableSpan, session, 1, 0);
        }
    }

    [Fact]
    public void Calls_and_the_writes_between_them_share_a_change_of_threads_and_later_writes_return_to_the_shard()
    {
        var continued = 0;
        using var listening = Sometimes.Listen(marker => continued += marker == Sometimes.SeriesContinues ? 1 : 0);
        Await([_shard.Ask(Call("a")), _shard.Write("x", "v"), _shard.Ask(Call("b")), .. Enumerable.Range(0, 30).Select(_ => _shard.Write("x", "v"))]);
        Assert.Equal(2 + 16, continued);
        Assert.False(_shard.Shard.Context.Queue.Debts.HasDebtors);
    }

    [Fact]
    public void A_call_that_needs_slices_keeps_its_place_in_a_series()
    {
        string[] keys = ["k", .. Enumerable.Range(0, 1_000).Select(i => $"{i}")];
        var calls = new[] { Call("a"), into => TestCommands.Encode(into, "append", "b", keys), Call("c") }.Select(c => _shard.Ask(c)).ToArray();
        RunUntil(() => _shard.Replica.IsBusy);
        Await(calls);
        Assert.Equal(["a", "ab", "abc"], calls.Select(ReplyOf));
    }

    [Fact]
    public void The_attempt_before_a_series_uses_the_share_of_the_round()
    {
        Await(_shard.Write("x", "v", group: 2), _shard.Write("x", "v"));
        _shard.Store.State!.AfterWrite = () => _shard.Pass(1);
        var encode = StreamDriver.Batch([.. LargestCommands.Puts(1), Call("a")]);
        var read = _shard.Read("x", group: 2);
        Await(read);
        _shard.Ask(encode, group: 2);
        while (_threads.Count == 0)
        {
            // A request in each round discards the share that earlier rounds have left.
            Assert.True(_shard.Shard.Context.Queue.TryBeginRead(read, out _));
            _shard.Write("x", "v", group: 2);
            _shard.Run(1);
        }

        Assert.False(_shard.Shard.Context.Queue.TryBeginRead(read, out _));
        Assert.False(_shard.Shard.Context.Queue.Debts.HasDebtors);
    }

    [Fact]
    public void Series_in_forty_groups_leave_time_for_heartbeats()
    {
        for (var group = 3u; group <= 40; group++)
            _shard.AddGroup(group);
        _shard.Run(1_500);
        var calls = Enumerable.Range(0, 2_000).Select(i => _shard.Ask(Call("~"), group: 1 + ((uint)i % 40))).ToArray();
        while (calls.Any(call => call.CompletedAt < 0))
        {
            var began = _shard.Now;
            _shard.Run(1);
            Assert.InRange((_shard.Now - began) / 1_000_000, 0, 150);
        }

        Await(calls);
    }

    [Fact]
    public void Slow_calls_in_any_number_of_groups_leave_time_for_heartbeats_and_no_group_starves()
    {
        const int Groups = 200;
        for (var group = 3u; group <= Groups; group++)
            _shard.AddGroup(group);
        _shard.Run(1_500);
        var calls = Enumerable.Range(0, 4 * Groups).Select(i => _shard.Ask(Call("~"), group: 1 + ((uint)i / 4))).ToArray();
        for (var turn = 0; calls.Any(call => call.CompletedAt < 0); turn++)
        {
            // The first groups alone could fill each turn.
            for (var i = 0u; i < 4 * 60; i++)
                _shard.Ask(Call("~"), group: 1 + (i / 4));
            var began = _shard.Now;
            _shard.Run(1);
            Assert.InRange((_shard.Now - began) / 1_000_000, 0, 60);
            Assert.InRange(turn, 0, 30);
        }

        Await(calls);
    }

    [Fact]
    public void A_series_halts_at_the_entry_that_cannot_be_applied()
    {
        var first = _shard.Ask(Call("a"));
        _shard.Ask(static into => TestCommands.Encode(into, "unknown", "", "k"));
        _shard.Ask(Call("b"));
        RunUntil(() => _shard.Replica.Halt is not null);
        var offset = _shard.Replica.Machine.RevisionOf(0) - _shard.Replica.Machine.Applied.Index;
        var next = new CommandResult(first.Result.Span).Revision - offset + 1;
        Assert.Equal(("a", next, 1), (ReplyOf(first), _shard.Replica.Halt!.Index, _threads.Count));
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_slow_call_in_a_series_delays_only_the_later_entries_of_its_group()
    {
        _shard.IsRealTime = true;
        var calls = "ab?c".Select(argument => _shard.Ask(Call($"{argument}"))).ToArray();
        RunUntil(() => _isComputing);
        Await(calls[0], calls[1], _shard.Write("k", "v", group: 2));
        Assert.Equal((-1, -1), (calls[2].CompletedAt, calls[3].CompletedAt));
        _released.Set();
        Await(calls);
        Assert.Equal(["a", "ab", "ab?", "ab?c"], calls.Select(ReplyOf));
        Assert.Equal(calls.Length, _threads.Count);
    }

    private static Action<PooledBuffer> Call(string argument) => into => TestCommands.Encode(into, "append", argument, "k");

    private static string ReplyOf(Operation call) => System.Text.Encoding.UTF8.GetString(new CommandResult(call.Result.Span).Body);

    private void Append(CustomCall call, ReadOnlySpan<byte> argument)
    {
        _threads.Add(Environment.CurrentManagedThreadId);
        // Such calls take a quarter of a millisecond on average.
        if (argument.SequenceEqual("~"u8) && _threads.Count % 4 == 0)
            _shard.Pass(1);
        _isComputing = argument.SequenceEqual("?"u8);
        if (_isComputing)
            _released.Wait(Patience);
        TestCommands.All["append"](call, argument);
    }

    private void Await(params ShardFixture.TestOperation[] operations)
    {
        RunUntil(() => operations.All(o => o.CompletedAt >= 0));
        Assert.All(operations, o => Assert.Equal((OperationStatus.Completed, (byte)ResultStatus.Ok), (o.Status, o.Result.Span[0])));
    }

    private void RunUntil(Func<bool> isDone) => Assert.True(SpinWait.SpinUntil(
        () =>
        {
            _shard.Run(1);
            return isDone();
        },
        Patience));
}
