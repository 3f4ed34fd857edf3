using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>A write takes effect only in the tenure that it names.</summary>
public sealed class TenureTests : IDisposable
{
    private readonly CommandDriver _group = new();

    public void Dispose() => _group.Dispose();

    [Fact]
    public void A_write_of_an_ended_tenure_gets_Moved_after_the_partition_has_returned()
    {
        LeaveAndReturn(level: 4);
        _group.Restart();
        _group.MoveBySnapshot();
        Assert.Equal(2, ReadTenure().Number);
        Assert.Equal([ResultStatus.Moved, ResultStatus.Ok, ResultStatus.Ok], [Put(tenure: 1), Put(tenure: 2), Put(tenure: 0)]);
    }

    /// <summary>Replicas of 0.3 must have the same records.</summary>
    [Fact]
    public void Earlier_levels_count_no_tenures()
    {
        LeaveAndReturn(level: 3);
        Assert.Equal(1, ReadTenure().Number);
    }

    [Fact]
    public void Identity_and_tenure_do_not_disturb_each_other()
    {
        using var command = new PooledBuffer();
        PutCommand.Encode(command, "k"u8, "v"u8);
        CommandEnvelope.SetTenure(command.WritableSpan, ushort.MaxValue);
        CommandEnvelope.SetIdentity(command.WritableSpan, 1, 9, 8);
        Assert.Equal((ushort.MaxValue, 8UL), (CommandEnvelope.Tenure(command.Span), CommandEnvelope.AcknowledgedBelow(command.Span)));
    }

    private void LeaveAndReturn(int level)
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        _group.Apply(into => BeginImportCommand.Encode(into, BeginImportCommand.Backup, number: 1, order: 50, time: 0));
        Assert.Equal(ResultStatus.Moved, ReadTenure().Status);
        _group.Apply(into => DropPartitionCommand.Encode(into, order: 50));
    }

    private CommandResult ReadTenure() => new(_group.Query(ReadTenureCommand.Encode));

    private ResultStatus Put(ushort tenure) => new CommandResult(_group.Apply(into =>
    {
        PutCommand.Encode(into, "k"u8, "v"u8);
        CommandEnvelope.SetTenure(into.WritableSpan, tenure);
    })).Status;
}
