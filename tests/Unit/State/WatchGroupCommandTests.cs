using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>The watch of one key in all partitions of a group.</summary>
public sealed class WatchGroupCommandTests : IDisposable
{
    private readonly CommandDriver _driver = new();
    private readonly ulong _start;

    public WatchGroupCommandTests()
    {
        // The revisions of these partitions differ from the log indexes.
        foreach (var partition in new uint[] { 7, 8, 9 })
            Apply(partition, into => SetPartitionCommand.Encode(into, default, partition * 1_000));
        Apply(8, into => PutCommand.Encode(into, "key"u8, "earlier"u8));
        _start = _driver.Index;
        Apply(7, into => PutCommand.Encode(into, "key"u8, []));
        Apply(8, into => PutCommand.Encode(into, "key2"u8, []));
    }

    public void Dispose() => _driver.Dispose();

    [Fact]
    public void It_lists_the_partitions_whose_key_or_settings_have_changed()
    {
        Assert.Equal([7u], Changed(_start));
        Assert.Empty(Changed(_start + 1));
        Apply(7, DropPartitionCommand.Encode);
        Apply(10, into => SetPartitionCommand.Encode(into, default));
        Assert.Equal([10u], Changed(_start).Except([0u]));
    }

    [Fact]
    public void It_lists_each_partition_whose_changes_it_cannot_check()
    {
        Assert.Equal([7u, 8], Changed(_start, maxBytes: 0));
        Apply(9, into => PutCommand.Encode(into, "key"u8, []));
        for (var i = 0; i < 20; i++)
            Apply(9, into => PutCommand.Encode(into, "other"u8, new byte[100_000]));
        Assert.Equal([7u, 9], Changed(_start));
        Assert.Equal([0u, 7, 8, 9], Changed(0));
        Assert.Equal([0u, 7, 8, 9], Changed(_driver.Index + 1));
        _driver.MoveBySnapshot();
        Assert.Equal([0u, 7, 8, 9], Changed(_start));
    }

    [Fact]
    public void It_is_refused_in_the_partition_of_a_tenant() =>
        Assert.Equal(ResultStatus.Malformed, new CommandResult(_driver.Query(into => WatchGroupCommand.Encode(into, 0, "key"u8))).Status);

    private void Apply(uint partition, Action<PooledBuffer> encode)
    {
        _driver.Partition = partition;
        Assert.Equal(ResultStatus.Ok, new CommandResult(_driver.Apply(encode)).Status);
    }

    private List<uint> Changed(ulong from, uint maxBytes = uint.MaxValue)
    {
        _driver.Partition = 0;
        var result = new CommandResult(_driver.Query(into => WatchGroupCommand.Encode(into, from, "key"u8, maxBytes)));
        var partitions = WatchGroupCommand.ReadResult(result, out var through);
        Assert.Equal((partitions.Count == 0 ? ResultStatus.NotYet : ResultStatus.Ok, _driver.Index), (result.Status, through));
        return [.. partitions.Order()];
    }
}
