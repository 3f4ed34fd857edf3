using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Requests that wait while a restore replaces the data of their partition.</summary>
public sealed class PartitionPauseTests : IDisposable
{
    private const uint Twin = 9;
    private const ulong Order = 5;

    private static readonly byte[] Put = Encode(into => PutCommand.Encode(into, "x"u8, "1"u8)), Get = Encode(into => GetCommand.Encode(into, "x"u8));
    private static readonly byte[] Pause = Encode(into => PauseCommand.Encode(into, Twin, Order));
    private static readonly byte[] Replace = Encode(into => ReplaceCommand.Encode(into, Order));

    private readonly CommandDriver _group = new();

    public PartitionPauseTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, 4));
        _group.ApplyRaw(Put);
        FillTwin();
    }

    public void Dispose() => _group.Dispose();

    [Fact]
    public void Writes_wait_from_the_proposal_of_the_pause_until_the_waiting_ones_have_gone_on()
    {
        var pause = new PartitionPause(_group.Machine);
        Assert.False(pause.TryHold(Put));
        pause.OnProposed(Pause, _group.Index + 1);
        pause.OnRetry();
        Assert.True(pause.TryHold(Put));
        _group.ApplyRaw(Pause);
        pause.OnRetry();
        Assert.True(pause.TryHold(Put));
        Assert.All([Pause, Replace, Encode(into => ExpireDueCommand.Encode(into, 10))], command => Assert.False(pause.TryHold(command)));
        _group.ApplyRaw(Replace);
        Assert.True(pause.TryHold(Put));
        pause.OnRetry();
        Assert.False(pause.TryHold(Put));
    }

    [Fact]
    public void No_write_overtakes_a_batch_that_waits_for_another_partition()
    {
        var batch = Encode(into => new BatchBuilder(into).Add(Put)).AsMemory(CommandEnvelope.Size);
        var later = Put.ToArray();
        CommandEnvelope.SetPartition(later, 3);
        var pause = new PartitionPause(_group.Machine);
        _group.ApplyRaw(Pause);
        Assert.False(pause.TryHold(later));
        Assert.True(pause.TryHold(Encode(into => GroupBatchCommand.Encode(into, [(0, batch), (3, batch)]))));
        Assert.True(pause.TryHold(later), "the later write goes first");
        _group.ApplyRaw(Replace);
        pause.OnRetry();
        Assert.False(pause.TryHold(later));
    }

    [Fact]
    public void A_replica_that_restarts_during_the_pause_holds_reads_and_writes()
    {
        _group.ApplyRaw(Pause);
        _group.Restart();
        var pause = new PartitionPause(_group.Machine);
        using var value = new PooledBuffer();
        Assert.True(pause.TryHold(Put) && pause.MustReadWait(Get) && pause.MustReadWait(Encode(CountCommand.Encode)));
        Assert.False(_group.Machine.Reader.TryRead(0, "x"u8, value, out _, out _));
        _group.ApplyRaw(Replace);
        Assert.False(pause.MustReadWait(Get));
        Assert.True(_group.Machine.Reader.TryRead(0, "x"u8, value, out var found, out _) && !found);
    }

    [Fact]
    public void Late_commands_of_a_completed_restore_change_nothing()
    {
        _group.ApplyRaw(Pause);
        _group.ApplyRaw(Replace);
        _group.ApplyRaw(Put);
        FillTwin();
        _group.ApplyRaw(Pause);
        Assert.False(_group.Machine.IsAnyPaused);
        _group.ApplyRaw(Replace);
        Assert.Single(_group.Records());
    }

    private static byte[] Encode(Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        return command.Span.ToArray();
    }

    private void FillTwin()
    {
        _group.Partition = Twin;
        _group.Apply(into => BeginImportCommand.Encode(into, BeginImportCommand.Backup, Order, Order, 0));
        _group.Apply(into => ActivateCommand.Encode(into, Order, 1_000, default, PartitionGuards.None));
        _group.Partition = 0;
    }
}
