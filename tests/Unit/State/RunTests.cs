using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>The size and the edges of runs. <c>RunProperties</c> compares their results with those of single records.</summary>
public sealed class RunTests : IDisposable
{
    private static readonly Space Elements = new(5, Keyspace.Elements);

    private readonly CommandDriver _group = new();

    public RunTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _group.Partition = Elements.Partition;
        SetQuota(default);
    }

    public void Dispose() => _group.Dispose();

    [Theory]
    [InlineData(ListEnd.First)]
    [InlineData(ListEnd.Last)]
    public void Single_pushes_fill_their_runs(ListEnd end)
    {
        for (var i = 0; i < 2_400; i++)
            _group.Apply(Push(end, 32));
        Assert.InRange(_group.State.Count(Elements), 100, 101);
        Assert.InRange(_group.State.DataBytes(Elements) / 2_400, 42, 43);
    }

    [Theory]
    [InlineData(ListEnd.First, 500)]
    [InlineData(ListEnd.Last, 500)]
    [InlineData(ListEnd.Last, 180)]
    public void Runs_with_few_elements_keep_no_room(ListEnd end, int otherLength)
    {
        for (var i = 0; i < 2_000; i++)
            _group.Apply(Push(end, i % 2 == 0 ? 1 : otherLength));
        _group.Run(into => ListRemoveCommand.Encode(into, "l"u8, end, long.MaxValue, new byte[otherLength]));
        Assert.InRange(_group.State.DataBytes(Elements) / 1_000, 11, 32);
    }

    [Fact]
    public void A_run_loses_its_zeros_when_it_is_no_longer_the_first()
    {
        _group.Apply(Push(ListEnd.First, 2_000));
        for (var i = 0; i < 200; i++)
        {
            _group.Apply(Push(ListEnd.First, 1));
            _group.Apply(Push(ListEnd.First, 500));
            _group.Apply(into => ListPopCommand.Encode(into, "l"u8, ListEnd.First));
            _group.Apply(into => ListSetCommand.Encode(into, "l"u8, 0, "ab"u8));
        }

        Assert.Equal(1, _group.Run(into => ListRemoveCommand.Encode(into, "l"u8, ListEnd.Last, 1, new byte[2_000])).Number);
        Assert.InRange(_group.State.DataBytes(Elements) / 200, 12, 40);
    }

    [Fact]
    public void An_entry_is_charged_once_for_each_run_that_it_writes()
    {
        _group.AddEntries("s", 1_000, bytes: 170);
        _group.Apply(CollectionCommands.PushValues("l", 20_000, 0));
        var runs = Enumerable.Range(0, 190).ToList();
        _group.Run(StreamDriver.DeleteEveryFifth(runs.Count));
        Assert.InRange(_group.Machine.TouchedBytes, 170_000, 210_000);
        _group.Run(StreamDriver.Batch(runs.Select(i => Set(103 * i))));
        Assert.InRange(_group.Machine.TouchedBytes, 170_000, 210_000);
        _group.Run(StreamDriver.Batch(runs.Select(Set)));
        Assert.InRange(_group.Machine.TouchedBytes, 1, 20_000);

        static Action<PooledBuffer> Set(int index) => into => ListSetCommand.Encode(into, "l"u8, index, []);
    }

    [Theory]
    [InlineData(TransactionEnding.Committed, false)]
    [InlineData(TransactionEnding.Committed, true)]
    [InlineData(TransactionEnding.Aborted, false)]
    public void A_vote_keeps_many_runs_in_the_store_and_reads_them_again(TransactionEnding ending, bool restarts)
    {
        // The later commands change runs that are in the store already, and remove some of them.
        Action<PooledBuffer>[] commands =
            [StreamDriver.DeleteEveryFifth(5_000), .. Enumerable.Range(2, 4).Select(i => StreamDriver.DeleteEveryFifth(10 * i, 24_000 + (ulong)i))];
        _group.AddEntries("s", 25_000, bytes: 170);
        if (ending == TransactionEnding.Committed)
            _group.Apply(StreamDriver.Batch(commands));
        var expected = ReadStream();
        _group.AddEntries("s", 25_000, bytes: 170);

        Assert.Equal(ResultStatus.Ok, Vote(out var vote, commands));
        Assert.Equal(0, _group.Machine.PreparedBytes);
        if (restarts)
            _group.Restart();
        _group.Run(into =>
        {
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, vote, ending);
        });
        Assert.Equal(expected, ReadStream());
        Assert.Equal(0, _group.State.Count(Keyspace.Prepared));
    }

    [Fact]
    public void A_vote_that_fails_leaves_no_runs_in_the_store()
    {
        _group.AddEntries("s", 25_000, bytes: 170);
        var expected = ReadStream();
        var delete = StreamDriver.DeleteEveryFifth(5_000);
        Assert.Equal(ResultStatus.Ok, Vote(out _, Push(ListEnd.Last, 1)));
        Assert.Equal(ResultStatus.Conflict, Vote(out _, delete, Push(ListEnd.Last, 1)));
        Assert.Equal(ResultStatus.WrongKind, Vote(out _, delete, HashDriver.Put("s", "a=b")));
        Assert.Equal(ResultStatus.LimitExceeded, Vote(out _, delete, StreamDriver.Spend(CommandLimits.AccessCeiling)));
        Assert.Equal(0, _group.State.Count(Keyspace.Prepared));
        Assert.Equal(expected, ReadStream());
    }

    [Fact]
    public void The_quota_counts_each_element_of_a_run_and_no_garbage()
    {
        SetQuota(new PartitionQuota(0, 0) { MaxElements = 200 });
        for (var round = 0; round < 2; round++)
        {
            for (var i = 0; i < 200; i++)
                Assert.Equal(ResultStatus.Ok, _group.Run(Push(ListEnd.Last, 32)).Status);
            Assert.Equal(QuotaKind.Elements, _group.Run(Push(ListEnd.Last, 32)).Quota);
            _group.Apply(into => DeleteCommand.Encode(into, "l"u8));
        }
    }

    [Theory]
    [InlineData(500, 10_000, 0, 517)]
    [InlineData(499, 10_000, 0, 499)]
    [InlineData(500, 10_000, 501, 500)]
    [InlineData(500, 3, 0, 502)]
    [InlineData(500, 0, 0, 500)]
    [InlineData(500, long.MaxValue, 0, 500)]
    public void Only_an_approximate_trim_of_a_long_stream_without_a_quota_waits_for_a_whole_run(int length, long limit, int quota, int longest)
    {
        SetQuota(new PartitionQuota(0, 0) { MaxElements = quota });
        var lengths = new List<long>();
        for (var i = 0; i < 600; i++)
        {
            var result = _group.Apply(StreamDriver.Add("s", 0, new() { MaxLength = length, Limit = limit }, bytes: 32));
            Assert.Equal(ResultStatus.Ok, new CommandResult(result).Status);
            lengths.Add(_group.CountElements() - 1);
        }

        Assert.Equal((length, longest), (lengths[length..].Min(), lengths.Max()));
    }

    [Theory]
    [InlineData("020300 010161FF 010062 0000", 4, true)]
    [InlineData("020300 010161FF 010062 0000", 3, false)]
    [InlineData("020400 010161FF 010062 0000", 4, false)]
    [InlineData("030300 010161FF 010062 0000", 4, false)]
    [InlineData("020300 010161FF 010061", 4, false)]
    [InlineData("020300 010160FF 010062", 4, false)]
    [InlineData("020300 010161FF 010162", 4, false)]
    [InlineData("", 4, false)]
    public void Only_a_well_formed_run_is_imported_and_only_at_its_level(string run, int level, bool isAccepted)
    {
        using var records = new PooledBuffer();
        TransferredRecords.Write(
            records, "12345678a"u8, new RecordHeader(1, 0, ValueKind.Run), Convert.FromHexString(string.Concat(run.Split())), isElement: true);
        Assert.Equal(isAccepted, RecordTransfer.IsReadable(records.Span, level));
    }

    private static Action<PooledBuffer> Push(ListEnd end, int length) => into => ListPushCommand.Encode(into, "l"u8, end, new byte[length]);

    private byte[] ReadStream() => new CommandResult(_group.Query(into => GetAnyCommand.Encode(into, "s"u8))).Body.ToArray();

    private ResultStatus Vote(out VoteId vote, params Action<PooledBuffer>[] commands)
    {
        using var batch = new PooledBuffer();
        StreamDriver.Batch(commands)(batch);
        vote = new VoteId(1, _group.OpenSession(), 1);
        var home = vote with { Group = 2 };
        return new CommandResult(_group.Apply(
            into => PrepareTransactionCommand.Encode(into, home, [], false, 1_000, [(Elements.Partition, batch.Memory[CommandEnvelope.Size..])]),
            vote.Session, vote.Sequence)).Status;
    }

    private void SetQuota(PartitionQuota quota) => _group.Apply(into => SetPartitionCommand.Encode(into, quota));
}
