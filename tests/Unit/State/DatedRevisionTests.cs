using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>A new group begins its revisions and sessions at the date.</summary>
public sealed class DatedRevisionTests : IDisposable
{
    private const ulong Date = 5_000_000;

    private readonly CommandDriver _group = new() { Time = 5_000 };

    public void Dispose() => _group.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Sessions_and_all_partitions_begin_at_the_date_of_the_first_command(bool restarts)
    {
        Raise();
        _group.Time *= 2;
        Raise();
        if (restarts)
            _group.Restart();
        Assert.Equal(Date + 2, _group.OpenSession());
        Assert.Equal(Date + 3, Put(session: Date + 2));
        _group.Partition = 7;
        _group.Apply(into => SetPartitionCommand.Encode(into, default));
        Assert.Equal(Date + 5, Put());
    }

    [Theory]
    [InlineData("session")]
    [InlineData("key")]
    [InlineData("partition")]
    [InlineData("level")]
    public void A_group_in_use_keeps_its_revisions(string use)
    {
        _group.Partition = use == "partition" ? 7u : 0;
        _group.Apply(use switch
        {
            "session" => OpenSessionCommand.Encode,
            "key" => into => PutCommand.Encode(into, "k"u8, "v"u8),
            "partition" => into => SetPartitionCommand.Encode(into, default),
            _ => into => SetFeatureLevelCommand.Encode(into, 4),
        });
        _group.Partition = 0;
        Raise();
        Assert.Equal((3UL, SetFeatureLevelCommand.DatedLevel), (Put(), _group.Machine.Level));
    }

    [Fact]
    public void An_empty_group_does_not_count_the_date_twice_after_a_recovery()
    {
        _group.Machine.SkipTo(Date + 100);
        Raise();
        Assert.Equal(Date + 102, Put());
    }

    [Fact]
    public void A_released_level_refuses_the_date() => Assert.Equal((ResultStatus.Malformed, 0), (Raise(4), _group.Machine.Level));

    [Theory]
    [InlineData(1, ResultStatus.Ok)]
    [InlineData(2, ResultStatus.Compacted)]
    [InlineData(Date - 3, ResultStatus.Compacted)]
    public void A_watch_of_the_empty_group_continues_and_one_of_an_earlier_cluster_does_not(ulong from, ResultStatus expected)
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.First));
        Raise();
        Put();
        Assert.Equal(expected, new CommandResult(_group.Query(into => WatchCommand.Encode(into, from, 1_000, isWhole: false, []))).Status);
    }

    /// <summary>Replicas of 0.4 must open the same session.</summary>
    [Fact]
    public void A_released_level_numbers_sessions_by_the_log_index_also_after_a_restore()
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, 4));
        Restore(lastRevision: Date);
        Assert.True(Put() > Date);
        Assert.Equal(_group.Index + 1, _group.OpenSession());
    }

    [Theory]
    [InlineData(0u)]
    [InlineData(7u)]
    public void A_partition_from_a_backup_with_low_revisions_stays_above_the_date(uint partition)
    {
        Raise();
        _group.Partition = partition;
        Restore(lastRevision: 100);
        Assert.Equal(Date + 3, Put());
    }

    private void Restore(ulong lastRevision)
    {
        _group.Apply(into => BeginImportCommand.Encode(into, BeginImportCommand.Backup, number: 1, order: 1, _group.Time));
        var result = _group.Apply(into => ActivateCommand.Encode(into, number: 1, lastRevision, default, PartitionGuards.None));
        Assert.Equal(ResultStatus.Ok, new CommandResult(result).Status);
    }

    private ResultStatus Raise(int level = SetFeatureLevelCommand.DatedLevel) =>
        new CommandResult(_group.Apply(into => SetFeatureLevelCommand.Encode(into, level, beginsAtDate: true))).Status;

    private ulong Put(ulong session = 0) =>
        new CommandResult(_group.Apply(into => PutCommand.Encode(into, "k"u8, "v"u8), session, Math.Min(session, 1))).Revision;
}
