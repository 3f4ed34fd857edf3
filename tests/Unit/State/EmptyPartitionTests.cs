using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>A restore takes an empty partition out of service before its database is dropped, and gives it back if it fails.</summary>
public sealed class EmptyPartitionTests : IDisposable
{
    private const uint Backup = BeginImportCommand.Backup;
    private const ulong Created = 10, Order = 50;

    private readonly CommandDriver _group = new();

    public EmptyPartitionTests()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _group.Partition = 5;
        Assert.Equal(ResultStatus.Ok, Set(Created));
    }

    public void Dispose() => _group.Dispose();

    [Fact]
    public void An_empty_partition_accepts_no_write_once_a_restore_has_taken_it()
    {
        Assert.Equal(ResultStatus.Ok, Take());
        Assert.Equal(ResultStatus.Ok, Take());
        Assert.Equal(ResultStatus.Moved, Put());
        _group.Restart();
        Assert.Equal(ResultStatus.Moved, Put());
        // The node that created the database repeats its command.
        Assert.Equal(ResultStatus.Moved, Set(Created));
        Assert.Equal(ResultStatus.Moved, Put());
    }

    [Fact]
    public void A_partition_with_a_key_stays_in_service()
    {
        Put();
        Assert.Equal(ResultStatus.ConditionFailed, Take());
        Assert.Equal(ResultStatus.Ok, Status(_group.Query(into => GetCommand.Encode(into, "k"u8))));
    }

    /// <summary>The transaction has voted, and its commit writes the key.</summary>
    [Fact]
    public void A_partition_that_a_transaction_is_about_to_write_stays_in_service()
    {
        using var put = new PooledBuffer();
        using var batch = new PooledBuffer();
        PutCommand.Encode(put, "k"u8, "v"u8);
        new BatchBuilder(batch, allOrNothing: true).Add(put.Span);
        var (session, writes) = (_group.OpenSession(), batch.Span[CommandEnvelope.Size..].ToArray());
        var vote = _group.Apply(
            into => PrepareTransactionCommand.Encode(into, new VoteId(7, session, 1), [new VoteId(8, 3, 4)], mayWait: false, 1_000, [(5, writes)]),
            session, 1);
        Assert.Equal(ResultStatus.Ok, Status(vote));
        Assert.Equal(ResultStatus.ConditionFailed, Take());
    }

    [Fact]
    public void A_later_record_of_the_catalogue_gives_the_partition_back_and_no_late_command_takes_it_again()
    {
        var before = Revision();
        Take();
        Assert.Equal(ResultStatus.Ok, Set(Order + 1));
        Assert.Equal(ResultStatus.ConditionFailed, Take());
        Assert.Equal(ResultStatus.Ok, Put());
        Assert.True(Revision() > before);
        // A later restore can take it.
        _group.Apply(into => DeleteCommand.Encode(into, "k"u8));
        Assert.Equal(ResultStatus.Ok, Take(Order + 2));
    }

    /// <summary>Another group has the keys.</summary>
    [Fact]
    public void A_partition_that_has_moved_away_is_not_taken()
    {
        Put();
        var export = new CommandResult(_group.Apply(into => BeginExportCommand.Encode(into, 2, 20)));
        Assert.True(BeginExportCommand.TryReadResult(export, out _, out var transfer));
        _group.Apply(into => ForgetChangesCommand.Encode(into, transfer.Number, _group.Index, new([.. "k"u8])));
        Assert.Equal(ResultStatus.Ok, Status(_group.Apply(into => ReleaseCommand.Encode(into, transfer.Number, 1 << 20))));
        Assert.Equal(ResultStatus.ConditionFailed, Take());
    }

    /// <summary>Logs of earlier levels have the same effect as in the programs that wrote them.</summary>
    [Fact]
    public void Below_level_3_a_served_partition_is_never_taken()
    {
        using var earlier = new CommandDriver { Partition = 5 };
        earlier.Apply(into => SetFeatureLevelCommand.Encode(into, 2));
        earlier.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(0, 0, Revision: Created)));
        Assert.Equal(ResultStatus.ConditionFailed, Status(earlier.Apply(into => BeginImportCommand.Encode(into, Backup, Order, Order, 500))));
        earlier.Partition = 6;
        Assert.Equal(ResultStatus.Ok, Status(earlier.Apply(into => BeginImportCommand.Encode(into, Backup, Order, Order, 500))));
        var later = new PartitionQuota(0, 0, Revision: Order + 1);
        Assert.Equal(ResultStatus.Moved, Status(earlier.Apply(into => SetPartitionCommand.Encode(into, later))));
    }

    private static ResultStatus Status(byte[] result) => new CommandResult(result).Status;

    private ResultStatus Set(ulong revision) =>
        Status(_group.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(0, 0, Revision: revision))));

    private ResultStatus Take(ulong order = Order) => Status(_group.Apply(into => BeginImportCommand.Encode(into, Backup, order, order, 500)));

    private ResultStatus Put() => Status(_group.Apply(into => PutCommand.Encode(into, "k"u8, "v"u8)));

    private ulong Revision() => new CommandResult(_group.Query(UsageCommand.Encode)).Revision;
}
