using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands on a sorted set. Those with a size run on one record, and on records for each member.</summary>
public sealed class SortedSetCommandTests : IDisposable
{
    private readonly CommandDriver _group = new();

    public SortedSetCommandTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _group.Partition = 5;
        SetQuota(default);
    }

    public static TheoryData<int> Sizes => [9, 99];

    public void Dispose() => _group.Dispose();

    [Fact]
    public void The_bytes_of_scores_have_the_order_of_the_numbers()
    {
        double[] scores = [double.NegativeInfinity, double.MinValue, -1, -double.Epsilon, 0, double.Epsilon, 1, 1e300, double.PositiveInfinity];
        Assert.Equal(scores, scores.OrderDescending().Select(Stored).Order(StringComparer.Ordinal)
            .Select(hex => SortedSetFormat.ReadScore(Convert.FromHexString(hex))));
        Assert.Equal(("8000000000000000", "BFF0000000000000"), (Stored(-0d), Stored(1)));

        static string Stored(double score)
        {
            var bytes = new byte[SortedSetFormat.ScoreSize];
            SortedSetFormat.WriteScore(bytes, score);
            return Convert.ToHexString(bytes);
        }
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void Pages_continue_behind_a_member_and_know_its_index_and_shared_rank(int size)
    {
        _group.Run(Add("z", 0, size));
        foreach (var descending in new[] { false, true })
        {
            var (member, score) = (descending ? "z" : "", descending ? double.MaxValue : -1);
            for (var (index, hasMore) = (0, true); hasMore; index++)
            {
                var result = Query(into => SortedSetRangeCommand.Encode(
                    into, "z"u8, (MemberRange.All with { Descending = descending }).After(score, Bytes(member)), maxBytes: 1));
                var page = new MemberPage(result);
                var number = descending ? size - 1 - index : index;
                Assert.Equal([$"{Name(number)}={number / 3}"], Show(page.Members));
                Assert.Equal((size, size - index, index, (index / 3 * 3) + 1), (result.Count, page.Matches, page.FirstIndex, page.FirstRank));
                (member, score, hasMore) = (Name(number), number / 3, result.HasMore);
                Assert.Equal(index < size - 1, hasMore);
                Assert.Equal(new MemberPlace(score, index, page.FirstRank), PlaceOf(member, descending));
            }
        }
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_refused_command_changes_no_member(int size)
    {
        _group.Run(Add("z", 0, size));
        var members = Read("z");
        SetQuota(new PartitionQuota(MaxBytes: _group.Run(UsageCommand.Encode).UsedBytes + 50, MaxKeys: 1));
        Assert.Equal(QuotaKind.Bytes, _group.Run(Add("z", size, 3)).Quota);
        Assert.Equal(ResultStatus.QuotaExceeded, _group.Run(into => SortedSetStoreRangeCommand.Encode(into, "z"u8, "y"u8, MemberRange.All)).Status);
        Assert.Equal(ResultStatus.TooLarge, _group.Run(into =>
        {
            SortedSetAddCommand.Encode(into, "z"u8, Bytes(Name(0)), 7);
            MemberList.Write(into, new byte[SortedSetFormat.MemberCeiling + 1], 1);
        }).Status);

        _group.Run(into => SetGuardCommand.Encode(into, "z"u8, "lock"u8));
        Assert.All(
            [
                Add("z", size, 1), RemoveRange(0, 0), RemoveRange(1, -1), RemoveRange(0, -1), Store("z", CombineOperation.Union, "z"),
                Store("z", CombineOperation.Union, "none"), into => SortedSetRemoveCommand.Encode(into, "z"u8, Bytes(Name(0))),
            ],
            (Action<PooledBuffer> command) => Assert.Equal(ResultStatus.StaleToken, _group.Run(command).Status));
        Assert.Equal(members, Read("z"));
    }

    [Fact]
    public void The_longest_member_is_stored_and_longer_bounds_keep_their_order()
    {
        var (member, bound) = (new byte[SortedSetFormat.MemberCeiling], new byte[200_000]);
        Assert.Equal(1, _group.Run(into => SortedSetAddCommand.Encode(into, "z"u8, member, 1)).Number);
        Assert.Equal(0, _group.Run(into => SortedSetRemoveCommand.Encode(into, "z"u8, bound)).Number);
        Assert.Equal(0, _group.Run(into => SortedSetRemoveRangeCommand.Encode(into, "z"u8, MemberRange.AllByMember.FromMember(bound, false))).Number);
        Assert.Equal(1, _group.Run(into => SortedSetRemoveRangeCommand.Encode(into, "z"u8, MemberRange.AllByMember.ToMember(bound, true))).Number);
    }

    [Fact]
    public void The_work_on_a_large_set_depends_on_the_members_that_are_needed()
    {
        const int Size = 4_096;
        _group.Apply(Add("z", 0, Size));
        _group.Apply(into => ExpireCommand.Encode(into, "z"u8, Expiry.At(9_000_000)));
        _group.Apply(Add("few", 5, 2));

        Assert.Equal(CeilingKind.Accesses, Cheaply(into => SortedSetRandomCommand.Encode(into, "z"u8, long.MinValue, 1)).Ceiling);
        Assert.Equal(CeilingKind.CombinedMembers, Cheaply(Store("y", CombineOperation.Union, [.. Enumerable.Repeat("z", 64)])).Ceiling);
        Assert.Equal(2, Cheaply(Store("y", CombineOperation.Intersection, "z", "few")).Number);
        Assert.Equal(0, Cheaply(Store("y", CombineOperation.Difference, "few", "z")).Number);
        Assert.Equal(7, Cheaply(into =>
        {
            SortedSetCombineCommand.Encode(into, CombineOperation.Intersection, countLimit: 7);
            SortedSetCombineCommand.AddSource(into, "z"u8);
            SortedSetCombineCommand.AddSource(into, "z"u8);
        }).Number);
        Assert.Equal(["m004003=1334"], Show(new MemberPage(new CollectionResult(
            Cheaply(into => SortedSetRangeCommand.Encode(into, "z"u8, MemberRange.ByScore(1, 1e9).Limit(4_000, 1))))).Members));

        using var one = new PooledBuffer();
        SortedSetRemoveRangeCommand.Encode(one, "z"u8, MemberRange.ByScore(0, 0));
        CommandEnvelope.SetPartition(one.WritableSpan, _group.Partition);
        Assert.InRange(CommandCost.Of(one.Span, _group.State), 500, 5_000);

        Assert.Equal(Size - 2, Cheaply(RemoveRange(1, -2)).Number);
        Assert.Equal(["m000000=0", "m004095=1365"], Read("z"));
        Assert.Equal(9_000_000, Query(into => SortedSetGetCommand.Encode(into, "z"u8)).ExpireAt);

        CommandResult Cheaply(Action<PooledBuffer> command)
        {
            var result = _group.Apply(command);
            Assert.InRange(_group.Machine.TouchedBytes, 1, 20_000);
            return new CommandResult(result);
        }
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void The_members_of_a_set_have_the_score_1(int size)
    {
        _group.Run(Add("z", 6, 2));
        for (var i = 0; i < size; i++)
            _group.Apply(into => ElementPutCommand.Encode(into, ValueKind.Set, "set"u8, Bytes(Name(i)), []));
        Assert.Equal(size, _group.Run(Store("y", CombineOperation.Union, "z", "set")).Number);
        Assert.Equal(size - 2, _group.Run(Store("y", CombineOperation.Difference, "set", "z")).Number);
        Assert.Equal("m000000=1", Read("y")[0]);
        _group.Run(Store("set", CombineOperation.Intersection, "z", "set"));
        Assert.Equal(["m000006=3", "m000007=3"], Read("set"));
        _group.Run(Put("hash", "a=1"));
        Assert.Equal(ResultStatus.WrongKind, _group.Run(Store("y", CombineOperation.Intersection, "none", "hash")).Status);
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void Commands_end_with_a_result_on_any_stored_elements(int size)
    {
        var random = new Random(size);
        for (var round = 0; round < 100; round++)
        {
            using var whole = new PooledBuffer();
            whole.WriteByte(CollectionHead.SmallForm);
            for (var i = random.Next(size); i >= 0; i--)
                ElementList.Write(whole, Garbage(), Garbage());
            _group.Run(into => PutAnyCommand.Encode(into, "z"u8, ValueKind.SortedSet, whole.Span));
            for (var i = 0; i < 5; i++)
            {
                var status = _group.Run(into => SortedSetGenerator.Encode(into, random, () => Bytes("z"), Garbage)).Status;
                Assert.Contains(status, new[] { ResultStatus.Ok, ResultStatus.NotFound, ResultStatus.ConditionFailed, ResultStatus.Overflow });
            }

            Assert.True(new MemberPage(Query(into => SortedSetRangeCommand.Encode(into, "z"u8, MemberRange.All))).Members.TryCount(out _));
        }

        byte[] Garbage() => random.GetItems<byte>([0, 1, 255], random.Next(12));
    }

    private static string Name(int number) => $"m{number:d6}";

    /// <summary>Three members in a row have the same score.</summary>
    private static Action<PooledBuffer> Add(string key, int first, int count) => into =>
    {
        SortedSetAddCommand.Encode(into, Bytes(key), Bytes(Name(first)), first / 3);
        for (var i = first + 1; i < first + count; i++)
            MemberList.Write(into, Bytes(Name(i)), i / 3);
    };

    private static Action<PooledBuffer> RemoveRange(long start, long stop) =>
        into => SortedSetRemoveRangeCommand.Encode(into, "z"u8, MemberRange.All with { Start = start, Stop = stop });

    private static Action<PooledBuffer> Store(string target, CombineOperation operation, params string[] sources) => into =>
    {
        SortedSetStoreCombinedCommand.Encode(into, Bytes(target), operation);
        foreach (var source in sources)
            SortedSetCombineCommand.AddSource(into, Bytes(source));
    };

    private static List<string> Show(MemberList members)
    {
        var texts = new List<string>();
        while (members.MoveNext())
            texts.Add($"{Encoding.UTF8.GetString(members.Member)}={members.Score}");
        return texts;
    }

    private MemberPlace? PlaceOf(string member, bool descending)
    {
        var items = new ByteReader(Query(into =>
        {
            SortedSetGetCommand.Encode(into, "z"u8, descending ? PlaceOrder.Descending : PlaceOrder.Ascending);
            SortedSetGetCommand.AddMember(into, Bytes(member));
        }).Items);
        return SortedSetGetCommand.ReadPlace(ref items);
    }

    private List<string> Read(string key) =>
        Show(new MemberPage(Query(into => SortedSetRangeCommand.Encode(into, Bytes(key), MemberRange.All))).Members);

    private CollectionResult Query(Action<PooledBuffer> encode) => new(new CommandResult(_group.Query(encode)));

    private void SetQuota(PartitionQuota quota) => _group.Apply(into => SetPartitionCommand.Encode(into, quota));
}
