using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>
/// The exact boundary of each check. Partition 7 stores two keys of 10 bytes each. With two prepared transactions it uses 5 keys, 50 bytes and
/// 7 elements.
/// </summary>
public sealed class QuotaCheckTests : IDisposable
{
    private readonly CommandDriver _group = new();
    private readonly CommandContext _context;
    private readonly PreparedTransaction _first = new(new(1, 1, 1), new(1, 1, 1)) { Growth = [new(8, 90, 900, 90), new(7, 1, 10, 3)] };

    public QuotaCheckTests()
    {
        for (_group.Partition = 7; _group.Partition <= 8; _group.Partition++)
        {
            _group.Apply(into => SetPartitionCommand.Encode(into, default));
            _group.Apply(into => PutCommand.Encode(into, "aa"u8, new byte[8]));
            _group.Apply(into => PutCommand.Encode(into, "bb"u8, new byte[8]));
        }

        _context = new CommandContext(_group.State, new PartitionTable(), _group.Machine.History, CommandTable.ApplyInBatch)
        {
            CustomCommands = new Dictionary<string, CustomCode>(),
        };
        _context.Holds.Add(_first, 10);
        _context.Holds.Add(new(new(1, 1, 2), new(1, 1, 2)) { Growth = [new(7, 2, 20, 4)] }, 11);
    }

    private QuotaCheck Quota => _context.Quota;

    public void Dispose()
    {
        _context.Dispose();
        _group.Dispose();
    }

    [Theory]
    [InlineData("cc", 8, 60, 6, 8, "")]
    [InlineData("cc", 8, 59, 6, 8, "Bytes 59")]
    [InlineData("cc", 8, 60, 5, 8, "Keys 5")]
    [InlineData("cc", 8, 60, 6, 7, "ValueBytes 7")]
    [InlineData("cc", 8, 59, 5, 8, "Bytes 59")]
    [InlineData("bb", 9, 51, 5, 9, "")]
    [InlineData("bb", 9, 50, 5, 9, "Bytes 50")]
    [InlineData("bb", 8, 1, 1, 1, "")]
    [InlineData("bb", 9, 0, 0, 1, "ValueBytes 1")]
    public void A_write_must_fit_each_quota_that_it_uses_more_of(string key, int length, long bytes, long keys, long valueBytes, string refusal) =>
        Assert.Equal(refusal, Put(Limited(bytes, keys, valueBytes: valueBytes), length, key));

    [Fact]
    public void An_empty_value_can_be_replaced_at_a_full_quota()
    {
        _group.Partition = 7;
        _group.Apply(into => PutCommand.Encode(into, "bb"u8, []));
        Assert.Equal("", Put(Limited(bytes: 43, keys: 5), 1, "bb"));
    }

    [Theory]
    [InlineData(60, 7, 10, "")]
    [InlineData(0, 0, 0, "")]
    [InlineData(59, 7, 10, "Bytes 59")]
    [InlineData(60, 6, 10, "Keys 6")]
    [InlineData(60, 7, 9, "Elements 9")]
    public void Only_a_growth_that_fits_all_quotas_admits_the_writes_of_its_command(long bytes, long keys, long elements, string refusal)
    {
        var partition = Limited(bytes, keys, elements);
        Assert.Equal(refusal, RefusalOf(partition, Quota.Reserve(partition, keys: 2, bytes: 10, elements: 3)));
        Assert.Equal(refusal.Length == 0, Put(partition, 100).Length == 0);
        Assert.True(Quota.Reserve(Limited(1, 1, 1), 0, 0, 0));
    }

    [Fact]
    public void The_end_of_one_transaction_frees_only_its_own_growth()
    {
        _context.Holds.Remove(_first);
        Assert.Equal((2, 20, 4), _context.Holds.GrowthOf(7));
        Assert.Equal((0, 0, 0), _context.Holds.GrowthOf(8));
    }

    [Theory]
    [InlineData(0, 0, 0, 0, 9)]
    [InlineData(1000, 7, 1000, 8, 9)]
    [InlineData(0, 6, 0, 0, 0)]
    [InlineData(0, 0, 0, 7, 0)]
    [InlineData(80, 0, 100, 0, 3)]
    [InlineData(79, 0, 100, 0, 2)]
    [InlineData(10, 0, 0, 0, 0)]
    [InlineData(80, 0, 13, 0, 2)]
    [InlineData(80, 0, 12, 0, 1)]
    [InlineData(80, 0, 1, 0, 0)]
    public void The_tightest_quota_decides_how_many_commands_fit(long bytes, long keys, long elements, long valueBytes, long count) =>
        Assert.Equal(
            count, Quota.CountFitting(Limited(bytes, keys, elements, valueBytes), keys: 2, bytes: 10, elements: 3, valueLength: 8, wanted: 9));

    [Fact]
    public void An_overdraft_doubles_bytes_and_elements_but_not_keys()
    {
        var partition = Limited(bytes: 30, elements: 5);
        Assert.Equal(-2, Quota.RoomForElements(partition, 9));
        Assert.Equal((10, 3), (Quota.AllowOverdraft(partition), Quota.RoomForElements(partition, 9)));
        Assert.Equal(("", "Bytes 30", "Keys 5"), (Put(partition, 8), Put(partition, 9), Put(Limited(keys: 5), 1)));
        Assert.Equal(long.MaxValue, Quota.AllowOverdraft(Limited()));
        Assert.Equal(("", 9), (Put(Limited(long.MaxValue), 1), Quota.RoomForElements(Limited(elements: long.MaxValue), 9)));
    }

    [Theory]
    [InlineData(0, false, 6)]
    [InlineData(0, true, 6 + CollectionHead.Size)]
    [InlineData(10, false, 10)]
    [InlineData(10, true, 10 + CollectionHead.Size)]
    public void A_moved_element_brings_its_room_along(long removed, bool hasTarget, int room)
    {
        Quota.WillMoveElement(6, removed, hasTarget);
        Assert.Equal(("", "Bytes 50"), (Put(Limited(50), room - 2), Put(Limited(50), room - 1)));
        Assert.Equal(removed > 0 ? "" : "Keys 5", Put(Limited(keys: 5), 1));
    }

    [Fact]
    public void No_allowance_outlasts_its_command()
    {
        var full = Limited(50, 0, 7, valueBytes: 4);
        Quota.WillMoveElement(6, 10, hasTarget: true);
        Quota.WillMoveRecords(1);
        Quota.AllowOverdraft(full);
        Quota.Waive();
        Assert.Equal(("", true, true), (Put(full, 999), Quota.AdmitsElement(full, 5, -1), Quota.Reserve(full, 9, 999, 99)));
        Quota.Reset();
        Assert.Equal(("Bytes 50", 0), (Put(full, 0), Quota.RoomForElements(full, 9)));
        Assert.True(Quota.Reserve(full, 0, 0, 0));
        Assert.Equal((true, true), (Quota.AdmitsElement(full, 4, -1), Quota.AdmitsElement(full, 6, replaced: 6)));
        Assert.Equal("ValueBytes 4", RefusalOf(full, Quota.AdmitsElement(full, 5, -1)));
    }

    [Theory]
    [InlineData(1, 2, 3, 4, true, true)]
    [InlineData(1, 2, 3, 1, false, true)]
    [InlineData(0, 0, 0, 0, true, true)]
    [InlineData(-1, 2, 3, 4, false, false)]
    [InlineData(1, -1, 3, 4, false, false)]
    [InlineData(1, 2, -1, 4, false, false)]
    [InlineData(1, 2, 3, -1, false, false)]
    public void A_quota_is_read_only_whole_and_without_negative_limits(long bytes, long keys, long value, long elements, bool tags, bool isValid)
    {
        var quota = new PartitionQuota(bytes, keys, value, tags, Revision: 5) { MaxElements = elements };
        using var written = new PooledBuffer();
        quota.Write(written);
        Assert.Equal(isValid ? quota : null, Read(written.Span));
        Assert.Null(Read(written.Span[..^1]));
        written.WritableSpan[24] = 4;
        Assert.Null(Read(written.Span));

        static PartitionQuota? Read(ReadOnlySpan<byte> encoded)
        {
            var reader = new ByteReader(encoded);
            return PartitionQuota.TryRead(ref reader, out var read) ? read : null;
        }
    }

    private static Partition Limited(long bytes = 0, long keys = 0, long elements = 0, long valueBytes = 0) =>
        new(7, 0, new PartitionQuota(bytes, keys, valueBytes) { MaxElements = elements });

    private string Put(Partition partition, int length, string key = "cc") =>
        RefusalOf(partition, Quota.Admits(partition, HashDriver.Bytes(key), ValueKind.Bytes, new byte[length]));

    private string RefusalOf(Partition partition, bool isAdmitted)
    {
        using var result = new PooledBuffer();
        Quota.WriteRefusal(result, partition.Quota);
        return isAdmitted ? "" : $"{(QuotaKind)result.Span[0]} {BitConverter.ToInt64(result.Span[1..])}";
    }
}
