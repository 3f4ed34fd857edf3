using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Cuts;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>The import of the default tenant, partition 0 of a group, from a backup.</summary>
public sealed class DefaultImportTests : IDisposable
{
    private const uint Backup = BeginImportCommand.Backup;
    private const ulong Order = 50;

    private readonly CommandDriver _group = new();

    public DefaultImportTests() => Raise(_group);

    public void Dispose() => _group.Dispose();

    [Fact]
    public void The_default_tenant_serves_the_imported_keys_with_higher_revisions()
    {
        var session = _group.OpenSession();
        Assert.Equal(ResultStatus.Ok, Begin());
        Assert.Equal(ResultStatus.Ok, Import(1, Record("a", "1", 7), Record("b", "2", 9)));
        Assert.Equal(ResultStatus.Ok, Import(1, Record("a", "1", 7), Record("b", "2", 9)));
        Assert.Equal(ResultStatus.Ok, Activate(1_000));
        var read = new CommandResult(_group.Query(into => GetCommand.Encode(into, "a"u8)));
        Assert.Equal((ResultStatus.Ok, "1"), (read.Status, Encoding.UTF8.GetString(read.Value)));
        Assert.True(Put("c") > 1_000);
        _group.Restart();
        Assert.True(Put("d") > 1_001);
        _group.MoveBySnapshot();
        var last = Put("e");
        Assert.True(last > 1_002);
        Assert.Equal(last, _group.Machine.RevisionOf(0));
        // The numbers of sessions are revisions, and those of cuts are log indexes.
        Assert.Equal(last + 1, _group.OpenSession());
        var cut = new CommandResult(_group.Apply(into => CutCommand.Encode(into, 1, 100))).Revision;
        Assert.Equal(_group.Index, cut);
        Assert.Equal(ResultStatus.Ok, Status(_group.Apply(into => ResumeCutCommand.Encode(into, cut))));
        Assert.NotEqual(session, _group.Index);
        Assert.Equal(ResultStatus.Compacted, new CommandResult(_group.Query(into => WatchCommand.Encode(into, 9, 1 << 20, false, []))).Status);
    }

    [Fact]
    public void Requests_are_refused_until_the_import_has_ended()
    {
        Begin();
        Import(1, Record("a", "1", 7));
        Assert.Equal(ResultStatus.Moved, Status(_group.Query(into => GetCommand.Encode(into, "a"u8))));
        Assert.Equal(ResultStatus.Moved, Status(_group.Apply(into => PutCommand.Encode(into, "x"u8, "1"u8))));
        Assert.False(_group.Machine.IsServed(0));
        using var value = new PooledBuffer();
        Assert.False(_group.Machine.Reader.TryRead(0, "a"u8, value, out _, out _));
        _group.Restart();
        Assert.Equal(ResultStatus.Moved, Status(_group.Query(into => GetCommand.Encode(into, "a"u8))));
        // The group itself goes on: partition 0 is also the address of its own commands.
        Assert.Equal(ResultStatus.Ok, Status(_group.Apply(into => ExpireDueCommand.Encode(into, 100))));
        Assert.Equal(ResultStatus.Ok, Status(_group.Query(ListTransactionsCommand.Encode)));
        // So do its other partitions.
        _group.Partition = 5;
        Assert.Equal(ResultStatus.Ok, Status(_group.Apply(into => SetPartitionCommand.Encode(into, default))));
        Assert.Equal(ResultStatus.Ok, Status(_group.Apply(into => PutCommand.Encode(into, "x"u8, "1"u8))));
    }

    [Fact]
    public void An_abandoned_import_leaves_an_empty_tenant_and_no_late_command_begins_it_again()
    {
        _group.Apply(into => SetGuardCommand.Encode(into, "guarded"u8, "lock"u8));
        Begin();
        Import(1, Record("a", "1", 7));
        Assert.Equal(1, new CommandResult(End(Order)).Number);
        Assert.True(_group.Machine.IsServed(0));
        Assert.Equal(0, _group.State.Count(Keyspace.User));
        Assert.Equal(ResultStatus.ConditionFailed, Begin());
        Assert.Equal(ResultStatus.ConditionFailed, Import(2, Record("a", "1", 7)));
        Assert.True(_group.Machine.IsServed(0));
        Put("x");
        Assert.Equal(0, new CommandResult(End(Order + 1)).Number);
        Assert.Equal(1, _group.State.Count(Keyspace.User));
        // Its guards were not replaced.
        Assert.Equal(ResultStatus.StaleToken, Status(_group.Apply(into => PutCommand.Encode(into, "guarded"u8, "1"u8))));
    }

    /// <summary>The restore is cancelled before its first command arrives.</summary>
    [Fact]
    public void An_import_does_not_begin_after_its_end()
    {
        End(Order);
        Assert.Equal(ResultStatus.ConditionFailed, Begin());
        Assert.Equal(ResultStatus.Ok, Begin(Order + 1));
    }

    [Fact]
    public void Only_an_empty_default_tenant_can_be_imported()
    {
        Put("x");
        Assert.Equal(ResultStatus.ConditionFailed, Begin());
        Assert.Equal("v", Encoding.UTF8.GetString(new CommandResult(_group.Query(into => GetCommand.Encode(into, "x"u8))).Value));
        _group.Apply(into => DeleteCommand.Encode(into, "x"u8));
        Assert.Equal(ResultStatus.Ok, Begin());
    }

    [Theory]
    [InlineData("cache:products", ValueKind.Hash, 20_000)]
    [InlineData("cache:image", ValueKind.Bytes, 100)]
    [InlineData("{schedule:7}:messages", ValueKind.Hash, 1)]
    [InlineData("{schedule:7}:ids", ValueKind.Bytes, 1)]
    [InlineData("{schedule:7}:due", ValueKind.Bytes, 1)]
    [InlineData("{schedule:7}:planned", ValueKind.Bytes, 1)]
    public void Data_that_only_has_a_name_of_the_library_is_not_discarded(string name, ValueKind kind, int length)
    {
        var (key, value) = (Encoding.UTF8.GetBytes(name), Enumerable.Repeat((byte)1, length).ToArray());
        _group.Apply(kind == ValueKind.Bytes
            ? into => PutCommand.Encode(into, key, value) : into => ElementPutCommand.Encode(into, kind, key, "field"u8, value));
        Assert.Equal(ResultStatus.ConditionFailed, Begin());
    }

    [Fact]
    public void Watches_learn_that_an_abandoned_import_has_discarded_the_keys_of_the_library()
    {
        var written = new CommandResult(_group.Apply(into => PutCommand.Encode(into, "cache:page"u8, [1, .. new byte[20]]))).Revision;
        Assert.Equal(ResultStatus.Ok, Begin());
        End(Order);
        Assert.Equal(ResultStatus.Ok, Status(_group.Query(into => WatchCommand.Encode(into, written, 1 << 20, false, "cache:"u8))));
    }

    [Fact]
    public void The_catalogue_is_never_imported()
    {
        using var meta = new CommandDriver(0);
        Raise(meta);
        Assert.Equal(ResultStatus.Malformed, Status(meta.Apply(into => BeginImportCommand.Encode(into, Backup, Order, Order, 1_000))));
        Assert.Equal(ResultStatus.Malformed, Status(meta.Apply(into => DropPartitionCommand.Encode(into, Order))));
    }

    /// <summary>Logs of earlier levels have the same effect as in the programs that wrote them.</summary>
    [Fact]
    public void Below_level_2_the_commands_are_malformed_for_partition_0()
    {
        using var earlier = new CommandDriver();
        var before = earlier.Hash();
        Assert.Equal(ResultStatus.Malformed, Status(earlier.Apply(into => BeginImportCommand.Encode(into, Backup, Order, Order, 1_000))));
        Assert.Equal(ResultStatus.Malformed, Status(earlier.Apply(into => DropPartitionCommand.Encode(into, Order))));
        Assert.True(earlier.Machine.IsServed(0));
        Assert.Equal(0, earlier.State.Count(new Space(0, Keyspace.Partition)));
        Assert.NotEqual(before, earlier.Hash());
    }

    [Fact]
    public void The_offset_of_dropped_partitions_stays_separate()
    {
        _group.Partition = 5;
        _group.Apply(into => SetPartitionCommand.Encode(into, default, 5_000));
        _group.Apply(DropPartitionCommand.Encode);
        _group.Partition = 0;
        Assert.True(Put("x") < 1_000);
        _group.Apply(into => DeleteCommand.Encode(into, "x"u8));
        Begin();
        Activate(2_000);
        Assert.InRange(Put("x"), 2_001UL, 3_000UL);
        _group.Partition = 6;
        Assert.True(new CommandResult(_group.Apply(DropPartitionCommand.Encode)).Revision > 5_000);
    }

    [Fact]
    public void The_digest_of_imported_records_shows_a_missing_or_changed_one()
    {
        Begin();
        var later = new RecordHeader(9, 900_000);
        Import(1, Record("a", "1", 7), Encode("b", "2", later), Encode("soon", "3", new RecordHeader(9, 1_500)));
        var expected = default(ContentDigest);
        expected.Add("a"u8, default, "1"u8, 500);
        expected.Add("b"u8, later, "2"u8, 500);
        Assert.Equal(expected, Digest(1_500));
        // The time of the sender stays the reference, although this group's clock differs.
        _group.Time += 10_000;
        _group.Apply(into => ExpireDueCommand.Encode(into, 100));
        Assert.Equal(expected, Digest(1_500));
        Import(2, Record("a", "2", 7));
        Assert.NotEqual(expected, Digest(1_500));
    }

    private static ResultStatus Status(byte[] result) => new CommandResult(result).Status;

    private static void Raise(CommandDriver group) => group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));

    private static byte[] Record(string key, string value, ulong revision) => Encode(key, value, new RecordHeader(revision, 0));

    private static byte[] Encode(string key, string value, RecordHeader header)
    {
        using var into = new PooledBuffer();
        into.WriteBytes(Encoding.UTF8.GetBytes(key));
        into.WriteByte(1);
        header.Write(into.GetSpan(RecordHeader.Size));
        into.Advance(RecordHeader.Size);
        into.WriteBytes(Encoding.UTF8.GetBytes(value));
        return into.Span.ToArray();
    }

    private ulong Put(string key)
    {
        var result = new CommandResult(_group.Apply(into => PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), "v"u8)));
        Assert.Equal(ResultStatus.Ok, result.Status);
        return result.Revision;
    }

    private ResultStatus Begin(ulong order = Order) => Status(_group.Apply(into => BeginImportCommand.Encode(into, Backup, order, order, 500)));

    private ResultStatus Import(ulong part, params byte[][] records) =>
        Status(_group.Apply(into => ImportCommand.Encode(into, Backup, Order, part, [.. records.SelectMany(r => r)])));

    private byte[] End(ulong order) => _group.Apply(into => DropPartitionCommand.Encode(into, order));

    private ContentDigest Digest(long shortLife)
    {
        var result = new CommandResult(_group.Query(into => DigestCommand.Encode(into, 500, shortLife, 1 << 20, behind: null)));
        var digest = DigestCommand.ReadResult(result, out var count, out var hasMore, out _);
        Assert.Equal((2, false), (count, hasMore));
        return digest;
    }

    private ResultStatus Activate(ulong lastRevision)
    {
        return Status(_group.Apply(into => ActivateCommand.Encode(into, Order, lastRevision, default, PartitionGuards.None)));
    }
}
