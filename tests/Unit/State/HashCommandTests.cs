using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Hashes;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;
using static RaftKv.Tests.Unit.State.HashDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Commands on a hash. Those with a size run on one record, and on a record for each field.</summary>
public sealed class HashCommandTests : IDisposable
{
    private readonly CommandDriver _group = new();

    public HashCommandTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _group.Partition = 5;
        SetQuota(default);
    }

    public static TheoryData<int> Sizes => [3, 100];

    public void Dispose() => _group.Dispose();

    [Theory]
    [MemberData(nameof(Sizes))]
    public void Fields_are_put_and_removed_and_the_key_ends_with_the_last(int size)
    {
        Assert.Equal(size, _group.Run(Put("h", Numbered(size))).Number);
        Assert.Equal(size > 64 ? size : 0, _group.CountElements());
        Assert.Equal(1, _group.Run(Put("h", "=first", "f00000=x", "=last")).Number);
        Assert.Equal(1, _group.Run(Remove("h", "f00001", "f00001", "other")).Number);
        Assert.Equal(["=last", "f00000=x", .. Numbered(size)[2..]], _group.ReadHash("h"));
        Assert.Equal(size, _group.Run(Remove("h", [.. _group.ReadHash("h").Select(f => f.Split('=')[0])])).Number);
        Assert.Equal(0, _group.Run(CountCommand.Encode).Number);
        _group.CollectGarbage();
        Assert.Equal(0, _group.CountElements());
    }

    [Theory]
    [InlineData(64, 1, 0)]
    [InlineData(65, 1, 65)]
    [InlineData(1, 1014, 0)]
    [InlineData(1, 1015, 1)]
    public void A_hash_is_one_record_up_to_64_fields_and_1_KiB(int count, int length, int elements)
    {
        _group.Run(Put("h", [.. Enumerable.Range(0, count).Select(i => $"f{i:d5}={new string('v', length)}")]));
        Assert.Equal(elements, _group.CountElements());
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_change_gives_the_key_a_revision_and_keeps_its_expiry(int size)
    {
        _group.Run(Put("h", Numbered(size)));
        _group.Run(into => ExpireCommand.Encode(into, "h"u8, Expiry.At(5_000)));
        var revision = _group.Run(Put("h", "f00000=9")).Revision;
        _group.Run(Remove("h", "absent"));
        var read = new CommandResult(_group.Query(All("h")));
        Assert.Equal((revision, 5_000), (read.Revision, new CollectionResult(read).ExpireAt));

        // The key has expired, but is still stored.
        _group.Time = 5_001;
        Assert.Empty(Fields(_group.Run(All("h"))));
        _group.Run(Put("h", "new=1"));
        _group.CollectGarbage();
        Assert.Equal(["new=1"], _group.ReadHash("h"));
        Assert.Equal(0, _group.CountElements());
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void Conditions_and_increments_concern_one_field(int size)
    {
        _group.Run(Put("h", [.. Numbered(size), "text=abc"]));
        Assert.Equal(ResultStatus.ConditionFailed, PutIf("text", ElementCondition.IfAbsent));
        Assert.Equal(ResultStatus.ConditionFailed, PutIf("other", ElementCondition.IfPresent));
        Assert.Equal(ResultStatus.Ok, PutIf("other", ElementCondition.IfAbsent));
        Assert.Equal(12, _group.Run(into => HashIncrementCommand.Encode(into, "h"u8, "f00002"u8, 10)).Number);
        Assert.Equal(ResultStatus.Overflow, _group.Run(into => HashIncrementCommand.Encode(into, "h"u8, "f00002"u8, long.MaxValue)).Status);
        Assert.Equal(ResultStatus.NotAnInteger, _group.Run(into => HashIncrementCommand.Encode(into, "h"u8, "text"u8, 1)).Status);
        Assert.Equal("12.5"u8, _group.Run(into => HashIncrementFloatCommand.Encode(into, "h"u8, "f00002"u8, "0.5"u8)).Body);
        Assert.Equal(ResultStatus.NotAFloat, _group.Run(into => HashIncrementFloatCommand.Encode(into, "h"u8, "text"u8, "1"u8)).Status);
        Assert.Subset(_group.ReadHash("h").ToHashSet(), new HashSet<string> { "f00002=12.5", "other=x", "text=abc" });

        ResultStatus PutIf(string field, ElementCondition condition) =>
            _group.Run(into => ElementPutCommand.Encode(into, ValueKind.Hash, "h"u8, Bytes(field), "x"u8, condition)).Status;
    }

    [Fact]
    public void An_increment_leaves_a_field_that_is_too_long_for_a_number()
    {
        var field = $"long={new string('1', 30)}";
        _group.Run(Put("h", field));
        Assert.Equal(ResultStatus.NotAnInteger, _group.Run(into => HashIncrementCommand.Encode(into, "h"u8, "long"u8, 1)).Status);
        Assert.Equal(field, Assert.Single(_group.ReadHash("h")));
    }

    [Theory]
    [InlineData(5)]
    [InlineData(2000)]
    public void A_required_field_is_compared_by_its_value(int length)
    {
        var value = new string('v', length);
        _group.Run(Put("h", $"a={value}", "empty="));
        _group.Run(into => PutCommand.Encode(into, "text"u8, "x"u8));
        Assert.True(Holds("h", "a", value) && Holds("h", "empty", "") && Holds("h", "b", null) && Holds("absent", "a", null));
        Assert.False(Holds("h", "a", value[1..] + "w") || Holds("h", "empty", null) || Holds("h", "b", "") || Holds("text", "a", null));

        bool Holds(string key, string field, string? expected) =>
            _group.Run(into => ElementRequireCommand.Encode(
                into, ValueKind.Hash, Bytes(key), Bytes(field), expected is not null, Bytes(expected ?? ""))).Status
            == ResultStatus.Ok;
    }

    [Fact]
    public void Pages_of_a_large_hash_end_with_their_prefix_and_their_hash()
    {
        foreach (var key in new[] { "a", "h", "z" })
            _group.Run(Put(key, Numbered(300)));
        var (found, from) = (new List<string>(), "");
        for (var hasMore = true; hasMore; from = found[^1][..6])
        {
            var page = new CommandResult(_group.Query(into => ElementScanCommand.Encode(
                into, ValueKind.Hash, "h"u8,
                new ElementPage { Prefix = "f001"u8, From = Bytes(from), Exclusive = true, MaxCount = 30, MaxBytes = 1 << 20 })));
            Assert.InRange(Fields(page).Length, 10, 30);
            found.AddRange(Fields(page));
            hasMore = new CollectionResult(page).HasMore;
        }

        Assert.Equal(Numbered(200)[100..], found);
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void Random_fields_come_from_their_hash_and_reach_all_of_it(int size)
    {
        foreach (var key in new[] { "a", "b", "c", "d" })
            _group.Run(Put(key, [.. Numbered(70).Select(f => key + f)]));
        _group.Run(Put("h", Numbered(size)));
        Assert.Equal(Numbered(size), Draw(-2_000, 1).Distinct().Order(StringComparer.Ordinal));
        Assert.Equal(size - 1, Draw(size - 1, 2).Intersect(Numbered(size)).Count());
        Assert.Equal(Numbered(size), Draw(long.MaxValue, 3));
        Assert.Equal(size, Enumerable.Range(0, 1_000).SelectMany(seed => Draw(1, seed)).Distinct().Count());
        Assert.Equal(ResultStatus.LimitExceeded,
            _group.Run(into => ElementRandomCommand.Encode(into, ValueKind.Hash, "h"u8, long.MinValue, 1, false)).Status);

        string[] Draw(long count, long seed) =>
            Fields(new CommandResult(_group.Query(into => ElementRandomCommand.Encode(into, ValueKind.Hash, "h"u8, count, seed, namesOnly: false))));
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_refused_command_changes_no_field(int size)
    {
        _group.Run(Put("h", Numbered(size)));
        var used = _group.Run(UsageCommand.Encode).UsedBytes;
        SetQuota(new PartitionQuota(MaxBytes: used + 50, MaxKeys: 1, MaxValueBytes: 40));
        Assert.Equal(QuotaKind.ValueBytes, _group.Run(Put("h", "f00000=x", $"z={new string('v', 41)}")).Quota);
        Assert.Equal(QuotaKind.Bytes, _group.Run(Put("h", "f00000=x", $"y={new string('v', 30)}", $"z={new string('v', 30)}")).Quota);
        Assert.Equal(QuotaKind.Keys, _group.Run(Put("other", "a=1")).Quota);
        Assert.Equal(ResultStatus.TooLarge, _group.Run(Put("h", "f00000=x", $"{new string('f', CommandLimits.NameCeiling + 1)}=1")).Status);
        Assert.Equal(ResultStatus.WrongKind, _group.Run(into => AppendCommand.Encode(into, "h"u8, "x"u8)).Status);
        Assert.Equal(Numbered(size), _group.ReadHash("h"));

        // The limit of a value concerns each field, and a renamed hash takes no more room.
        Assert.Equal(ResultStatus.Ok, _group.Run(Put("h", $"z={new string('v', 40)}")).Status);
        Assert.Equal(ResultStatus.Ok, _group.Run(Rename("h", "g")).Status);
        _group.Run(Delete("g"));
        Assert.Equal(0, _group.Run(UsageCommand.Encode).UsedBytes);
        Assert.Equal(ResultStatus.Ok, _group.Run(Put("h", Numbered(size))).Status);
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void A_guard_protects_the_fields(int size)
    {
        _group.Run(Put("h", Numbered(size)));
        Assert.Equal(ResultStatus.Ok, _group.Run(into => SetGuardCommand.Encode(into, "h"u8, "lock"u8)).Status);
        Assert.Equal(ResultStatus.StaleToken, _group.Run(Put("h", "a=1")).Status);
        Assert.Equal(ResultStatus.StaleToken, _group.Run(Remove("h", "f00000")).Status);
        Assert.Equal(Numbered(size), _group.ReadHash("h"));
    }

    [Theory]
    [MemberData(nameof(Sizes))]
    public void Copies_are_independent(int size)
    {
        _group.Run(Put("h", Numbered(size)));
        _group.Run(Put("copy", [.. Numbered(80).Select(f => "old" + f)]));
        _group.Run(Rename("h", "copy", copy: true));
        var whole = _group.Run(into => GetAnyCommand.Encode(into, "h"u8)).Value.ToArray();
        _group.Run(into => PutAnyCommand.Encode(into, "moved"u8, ValueKind.Hash, whole));
        _group.Run(Put("h", "f00000=changed"));
        _group.Run(Delete("h"));
        _group.CollectGarbage();
        Assert.Equal(Numbered(size), _group.ReadHash("copy"));
        Assert.Equal(Numbered(size), _group.ReadHash("moved"));
    }

    [Fact]
    public void Only_elements_can_be_put_as_a_hash()
    {
        _group.Run(Put("h", Numbered(100)));
        using var head = new PooledBuffer();
        _group.State.Read(new Space(5, Keyspace.User), "h"u8, head, out _);
        foreach (var value in new byte[][] { head.Span.ToArray(), [], [0], [0, 1, 65] })
            Assert.Equal(ResultStatus.Malformed, _group.Run(into => PutAnyCommand.Encode(into, "other"u8, ValueKind.Hash, value)).Status);
    }

    [Fact]
    public void A_hash_above_the_limit_of_a_copy_can_be_renamed_but_not_copied()
    {
        _group.Apply(Put("h", Numbered(CommandLimits.CopiedElementsCeiling + 1)));
        Assert.Equal(CeilingKind.CopiedElements, new CommandResult(_group.Apply(Rename("h", "copy", copy: true))).Ceiling);
        Assert.Equal(ResultStatus.Ok, _group.Run(Rename("h", "g")).Status);
        Assert.InRange(_group.Machine.TouchedBytes, 1, 100);
    }

    [Fact]
    public void A_group_below_the_level_refuses_hashes()
    {
        using var earlier = new CommandDriver();
        earlier.Apply(into => SetFeatureLevelCommand.Encode(into, 2));
        Assert.Equal(ResultStatus.Malformed, earlier.Run(Put("h", "a=1")).Status);
    }

    private void SetQuota(PartitionQuota quota) => _group.Apply(into => SetPartitionCommand.Encode(into, quota));
}
