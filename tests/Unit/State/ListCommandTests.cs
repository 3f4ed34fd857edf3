using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>The edges of commands on lists. <c>ListProperties</c> compares their usual results with a model.</summary>
public sealed class ListCommandTests : IDisposable
{
    private readonly CommandDriver _group = new();

    public ListCommandTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _group.Partition = 5;
        SetQuota(default);
    }

    public static TheoryData<int> Sizes => [3, 100];

    public void Dispose() => _group.Dispose();

    [Fact]
    public void Positions_begin_in_the_middle_and_an_insertion_halves_a_gap()
    {
        _group.Run(Push("l", ["b", "d"]));
        _group.Run(into => ListPushCommand.Encode(into, "l"u8, ListEnd.First, "a"u8));
        _group.Run(Insert(ListEnd.Last, "b", "c"));
        Assert.Equal(["7FFFFFFFFFF00000", "8000000000000000", "8000000000080000", "8000000000100000"],
            Elements(_group.Query(Range("l"))).Select(e => Convert.ToHexString(e.Name)));
    }

    [Fact]
    public void Many_insertions_at_one_place_move_few_neighbours()
    {
        const int Insertions = 3_000;
        _group.Run(Push("l", Numbers(5_000)));
        var written = 0L;
        for (var i = 0; i < Insertions; i++)
        {
            _group.Apply(Insert(ListEnd.Last, "9", $"n{i}"));
            written += _group.Machine.TouchedBytes;
        }

        Assert.Equal([.. Numbers(10), .. Numbers(Insertions).Reverse().Select(n => $"n{n}"), .. Numbers(5_000)[10..]], Read("l"));
        Assert.InRange(written / Insertions, 1, 2_000);
    }

    [Theory]
    [InlineData("", "00", 1)]
    [InlineData("FFFFFFFFFFFFFFFE", "FFFFFFFFFFFFFFFF", 1)]
    [InlineData("0000000000000000", "FFFFFFFFFFFFFFFFFF", 2_000)]
    [InlineData("800000000000000001", "800000000000000002", 2_000)]
    public void Elements_with_any_names_keep_their_order(string first, string second, int length)
    {
        var value = new string('v', length);
        using var whole = new PooledBuffer();
        whole.WriteByte(CollectionHead.SmallForm);
        ElementList.Write(whole, Convert.FromHexString(first), "b"u8);
        ElementList.Write(whole, Convert.FromHexString(second), Bytes(value));
        _group.Run(into => PutAnyCommand.Encode(into, "l"u8, ValueKind.List, whole.Span));
        _group.Run(Push("l", ["y", "z"]));
        _group.Run(into => ListPushCommand.Encode(into, "l"u8, ListEnd.First, "a"u8));
        _group.Run(Insert(ListEnd.Last, "b", "c"));
        Assert.Equal(["a", "b", "c", value, "y", "z"], Read("l"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Removing_most_elements_copies_the_rest_and_keeps_the_expiry(bool byPush)
    {
        _group.Run(Push("l", Numbers(5_000)));
        _group.Run(into => ExpireCommand.Encode(into, "l"u8, Expiry.At(9_000)));
        _group.Run(byPush ? Push("l", ["5000"], maxCount: 101) : into => ListTrimCommand.Encode(into, "l"u8, -100, -1));
        Assert.InRange(_group.Machine.TouchedBytes, 1, 5_000);
        _group.CollectGarbage();
        Assert.Equal(Numbers(byPush ? 5_001 : 5_000)[4_900..], Read("l"));
        Assert.Equal((9_000, byPush ? 101 : 100), (new CollectionResult(new(_group.Query(Range("l")))).ExpireAt, _group.CountElements()));
    }

    [Fact]
    public void A_huge_list_is_refused_at_once_where_the_work_is_too_much()
    {
        _group.Apply(Push("l", new string[CommandLimits.AccessCeiling / 2]));
        _group.Apply(Push("l", new string[CommandLimits.AccessCeiling / 2]));
        Action<PooledBuffer>[] commands =
        [
            into => ListTrimCommand.Encode(into, "l"u8, CommandLimits.AccessCeiling / 2, -1), Range("l"),
            into => ListPopCommand.Encode(into, "l"u8, ListEnd.First, long.MaxValue),
            into => ListRemoveCommand.Encode(into, "l"u8, ListEnd.First, long.MaxValue, []),
        ];
        foreach (var command in commands)
        {
            Assert.Equal(CeilingKind.Accesses, new CommandResult(_group.Apply(command)).Ceiling);
            Assert.InRange(_group.Machine.TouchedBytes, 1, 100);
        }

        Assert.Equal(ResultStatus.Ok, new CommandResult(_group.Apply(into => ListTrimCommand.Encode(into, "l"u8, 1, 0))).Status);
        Assert.InRange(_group.Machine.TouchedBytes, 1, 100);
        Assert.Empty(Read("l"));
    }

    [Fact]
    public void A_pop_whose_result_is_too_long_removes_nothing()
    {
        var value = new byte[11 << 20];
        for (var i = 0; i < 3; i++)
            _group.Apply(into => ListPushCommand.Encode(into, "l"u8, ListEnd.Last, value));
        Assert.Equal(CeilingKind.Result, new CommandResult(_group.Apply(into => ListPopCommand.Encode(into, "l"u8, ListEnd.First, 3))).Ceiling);
        Assert.Equal(3, new CollectionResult(new(_group.Query(into => ElementGetCommand.Encode(into, ValueKind.List, "l"u8)))).Count);
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_refused_move_changes_neither_list_also_in_a_batch(int size)
    {
        _group.Run(Push("l", Numbers(size)));
        _group.Run(Push("guarded", ["g"]));
        _group.Run(into => PutCommand.Encode(into, "text"u8, "x"u8));
        _group.Run(into => SetGuardCommand.Encode(into, "guarded"u8, "lock"u8));
        SetQuota(new PartitionQuota(0, MaxKeys: 3));
        Assert.Equal(ResultStatus.WrongKind, MoveInBatch("l", "text"));
        Assert.Equal(ResultStatus.StaleToken, MoveInBatch("l", "guarded"));
        Assert.Equal(ResultStatus.StaleToken, MoveInBatch("guarded", "l"));
        Assert.Equal(ResultStatus.QuotaExceeded, MoveInBatch("l", "new"));
        Assert.Equal(ResultStatus.StaleToken, _group.Run(into => ListTrimCommand.Encode(into, "guarded"u8, 1, 0)).Status);
        Assert.Equal([.. Numbers(size), "g"], Read("l").Concat(Read("guarded")));
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_full_quota_refuses_a_push_but_no_move_and_no_capped_push(int size)
    {
        _group.Run(Push("l", Numbers(size)));
        _group.Run(Push("m", Numbers(size)));
        SetQuota(new PartitionQuota(_group.Run(UsageCommand.Encode).UsedBytes, 2));
        Assert.Equal(QuotaKind.Bytes, _group.Run(Push("l", ["x"])).Quota);
        Assert.Equal(size, _group.Run(Push("l", ["x"], maxCount: size)).Number);
        Assert.Equal(ResultStatus.Ok, MoveInBatch("l", "m"));
        Assert.Equal([.. Numbers(size)[2..], "x", .. Numbers(size), "1"], Read("l").Concat(Read("m")));
    }

    [Fact]
    public void A_scan_continues_behind_a_page_after_its_indexes_have_changed()
    {
        _group.Run(Push("l", Numbers(100)));
        var page = _group.Query(into => ListRangeCommand.Encode(into, "l"u8, -50, -1, maxCount: 20));
        Assert.True(new CollectionResult(new(page)).HasMore);
        Assert.Single(Elements(_group.Query(into => ListRangeCommand.Encode(into, "l"u8, 0, -1, maxBytes: 1))));
        _group.Run(into => ListPopCommand.Encode(into, "l"u8, ListEnd.First, 10));
        var rest = _group.Query(into =>
            ElementScanCommand.Encode(into, ValueKind.List, "l"u8, ElementPage.All with { From = Elements(page)[^1].Name, Exclusive = true }));
        Assert.Equal(Numbers(100)[50..], Elements(page).Concat(Elements(rest)).Select(e => e.Value));
    }

    private static string[] Numbers(int count) => [.. Enumerable.Range(0, count).Select(i => $"{i}")];

    private static Action<PooledBuffer> Push(string key, string?[] values, long maxCount = long.MaxValue) => into =>
    {
        ListPushCommand.Encode(into, Bytes(key), ListEnd.Last, Bytes(values[0] ?? ""), maxCount: maxCount);
        foreach (var value in values[1..])
            ListPushCommand.AddValue(into, Bytes(value ?? ""));
    };

    private static Action<PooledBuffer> Insert(ListEnd side, string pivot, string value) =>
        into => ListInsertCommand.Encode(into, "l"u8, side, Bytes(pivot), Bytes(value));

    private static Action<PooledBuffer> Range(string key) => into => ListRangeCommand.Encode(into, Bytes(key), 0, -1);

    private static List<(byte[] Name, string Value)> Elements(byte[] result)
    {
        var elements = new List<(byte[], string)>();
        for (var list = new ElementList(new CollectionResult(new(result)).Items); list.MoveNext();)
            elements.Add((list.Name.ToArray(), Encoding.UTF8.GetString(list.Value)));
        return elements;
    }

    private string[] Read(string key) => [.. Elements(_group.Query(Range(key))).Select(e => e.Value)];

    private ResultStatus MoveInBatch(string from, string to)
    {
        using var move = new PooledBuffer();
        ListMoveCommand.Encode(move, Bytes(from), ListEnd.First, Bytes(to), ListEnd.Last);
        var results = _group.Run(into => new BatchBuilder(into).Add(move.Span)).Batch;
        Assert.True(results.MoveNext());
        return results.Current.Status;
    }

    private void SetQuota(PartitionQuota quota) => _group.Apply(into => SetPartitionCommand.Encode(into, quota));
}
