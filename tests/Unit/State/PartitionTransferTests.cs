using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>The steps that move a partition to another group. Each may be repeated or late.</summary>
public sealed class PartitionTransferTests : IDisposable
{
    private const uint From = 1, To = 2, Partition = 7;

    private readonly CommandDriver _from = new(From) { Partition = Partition };
    private readonly CommandDriver _to = new(To) { Partition = Partition };

    public PartitionTransferTests()
    {
        Assert.Equal(ResultStatus.Ok, Status(_from.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(0, 100)))));
        // The other group has much lower revisions.
        for (var i = 0; i < 50; i++)
            Put(_from, "k" + i, "v" + i);
    }

    public void Dispose()
    {
        _from.Dispose();
        _to.Dispose();
    }

    [Fact]
    public void A_partition_moves_with_its_records_and_later_changes()
    {
        var number = Begin();
        Copy(number, 1);
        Put(_from, "k1", "changed");
        Delete(_from, "k2");
        Put(_from, "new", "v");
        var before = Get(_from, "k3");
        Assert.Equal(ResultStatus.Moved, Status(_to.Query(into => GetCommand.Encode(into, "k3"u8))));
        var released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        Assert.Equal(ResultStatus.Ok, Status(released));
        Assert.Equal(ResultStatus.Moved, Status(_from.Query(into => GetCommand.Encode(into, "k3"u8))));
        Assert.Equal(ResultStatus.Ok, Activate(number, released));
        Assert.Equal(before, Get(_to, "k3"));
        Assert.Equal("changed", Get(_to, "k1").Value);
        Assert.Equal(ResultStatus.NotFound, Status(_to.Query(into => GetCommand.Encode(into, "k2"u8))));
        Assert.Equal("v", Get(_to, "new").Value);
        Assert.True(Put(_to, "k1", "again") > new CommandResult(released).Revision);
        // The quota has moved too.
        Assert.Equal(50, new CommandResult(_to.Query(CountCommand.Encode)).Number);
        for (var i = 0; i < 50; i++)
            Put(_to, "more" + i, "");
        Assert.Equal(ResultStatus.QuotaExceeded, Status(_to.Apply(into => PutCommand.Encode(into, "one too many"u8, ""u8))));
    }

    [Theory]
    [InlineData(1_000, 5_000_000)]
    [InlineData(5_000_000, 1_000)]
    public void A_token_bucket_keeps_its_permits_in_a_group_with_another_time(long from, long to)
    {
        (_from.Time, _to.Time) = (from, to);
        _from.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _to.Partition = 0;
        _to.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        _to.Partition = Partition;
        Take(_from, 10);
        _from.Time += 500;
        var number = Begin();
        Copy(number, 1);
        Assert.Equal(ResultStatus.Ok, Activate(number, _from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
        Assert.Equal((1, 167), Take(_to, 2));

        static (int, long) Take(CommandDriver group, int permits) => TakePermitsCommand.ReadResult(new CommandResult(
            group.Apply(into => TakePermitsCommand.Encode(into, "bucket"u8, permits, 10, new RefillRate(3, TimeSpan.TicksPerSecond)))));
    }

    /// <summary>Each page becomes one entry of the other group, which sends no heartbeats while it applies the entry.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_page_of_small_records_is_limited_by_their_number(bool onlyChanged)
    {
        _from.Apply(into => SetPartitionCommand.Encode(into, default));
        var number = Begin();
        for (var i = 0; i < 3000; i++)
            Put(_from, "small" + i, "");
        var page = ExportPage.Read(new CommandResult(Read(number, onlyChanged)));
        var count = 0;
        for (var records = new TransferredRecords(page.Records); records.MoveNext();)
            count++;
        Assert.Equal((2000, true), (count, page.HasMore));
    }

    [Fact]
    public void A_watch_continues_in_the_partition_s_next_group()
    {
        var position = Get(_from, "k49").Revision;
        Put(_from, "k1", "before");
        var number = Begin();
        Copy(number, 1);
        Delete(_from, "k2");
        _from.Apply(into => PutCommand.Encode(into, "short"u8, "1"u8, expiry: Expiry.After(10)));
        _from.Time += 100;
        var released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        var history = new CommandResult(_from.Query(into => ReadHistoryCommand.Encode(into, 1 << 20)));
        Assert.Equal(ResultStatus.Ok, history.Status);
        var body = history.Body.ToArray();
        Assert.Equal(ResultStatus.Ok, Status(_to.Apply(into =>
            ActivateCommand.Encode(into, From, number, new CommandResult(released).Revision, body, new CommandResult(released).Body))));
        Put(_to, "k3", "after");
        // Imported records are no changes. A key that expired at the release is one.
        Assert.Equal(["Put k1", "Deleted k2", "Put short", "Expired short", "Put k3"], Watch(_to, position));
        Assert.Equal(ResultStatus.Moved, Status(_from.Query(into => WatchCommand.Encode(into, position, 1 << 20, false, []))));
    }

    /// <summary>The old group has not removed the expired key, and the new one has no watches yet.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_watch_reports_a_key_that_expires_during_the_move_once(bool isKnownBefore)
    {
        _from.Apply(into => PutCommand.Encode(into, "short"u8, "1"u8, expiry: Expiry.After(10)));
        var position = Get(_from, "short").Revision;
        var number = Begin();
        Copy(number, 1);
        _from.Time += isKnownBefore ? 100 : 0;
        _to.Time += 100;
        Assert.Equal(1, Expire(_to));
        _to.Restart();
        var released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        var history = new CommandResult(_from.Query(into => ReadHistoryCommand.Encode(into, 1 << 20))).Body.ToArray();
        Assert.Equal(ResultStatus.Ok, Status(_to.Apply(into =>
            ActivateCommand.Encode(into, From, number, new CommandResult(released).Revision, history, new CommandResult(released).Body))));
        Assert.Equal(["Expired short"], Watch(_to, position));
        // A watch that has read all changes of the old group.
        Assert.Equal(isKnownBefore ? [] : ["Expired short"], Watch(_to, new CommandResult(released).Revision));
    }

    /// <summary>
    /// The received changes report the expired key, and later changes have later revisions, so that a watch sees both. The next
    /// group imports the key as well, and must not report it again.
    /// </summary>
    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(true, true)]
    public void A_watch_reports_a_key_that_expires_after_the_release_once_and_before_later_changes(bool hasExpiredThere, bool isReleasedAgain)
    {
        var number = Begin();
        Copy(number, 1);
        _from.Apply(into => PutCommand.Encode(into, "short"u8, "1"u8, expiry: Expiry.After(10)));
        var position = Get(_from, "short").Revision;
        var changes = ExportPage.Read(new CommandResult(Read(number, onlyChanged: true))).Records;
        Assert.Equal(ResultStatus.Ok, Status(Import(number, 2, changes)));
        var released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        _from.Partition = 0;
        for (var i = 0; i < 5; i++)
            Put(_from, "other", "v");
        Pass(100);
        Assert.Equal(1, Expire(_from));
        if (hasExpiredThere)
            Assert.Equal(1, Expire(_to));
        if (isReleasedAgain)
            released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        var history = new CommandResult(_from.Query(into => ReadHistoryCommand.Encode(into, 1 << 20))).Body.ToArray();
        var heard = 0UL;
        for (var told = new ChangedEntries(history.AsSpan(8)); told.MoveNext();)
            heard = told.Revision;
        Assert.True(heard > position);
        Assert.Equal(ResultStatus.Ok, Status(_to.Apply(into =>
            ActivateCommand.Encode(into, From, number, new CommandResult(released).Revision, history, new CommandResult(released).Body))));
        Assert.Equal(0, Expire(_to));
        Put(_to, "k3", "after");
        Assert.Equal(["Expired short", "Put k3"], Watch(_to, position));
        Assert.Equal(["Put k3"], Watch(_to, heard));
    }

    /// <summary>
    /// The latest changes name more expired keys than one entry may remove. They are gone from the copy as well, so no removal is needed.
    /// Groups below feature level 3 refuse the entry, and no group serves the partition.
    /// </summary>
    [Theory]
    [InlineData(3, ResultStatus.Ok)]
    [InlineData(2, ResultStatus.LimitExceeded)]
    public void A_partition_arrives_although_many_of_its_keys_have_expired(int level, ResultStatus expected)
    {
        _to.Partition = 0;
        _to.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        _to.Partition = Partition;
        var number = Begin();
        Copy(number, 1);
        var released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        using var changes = new PooledBuffer();
        for (var i = 0; i <= CommandLimits.AccessCeiling; i++)
        {
            changes.WriteByte((byte)ChangeKind.Expired);
            changes.WriteBytes(Encoding.UTF8.GetBytes($"{i}"));
        }

        using var history = new PooledBuffer();
        history.WriteUInt64(1);
        ChangedEntries.Write(history, new CommandResult(released).Revision, changes.Span);
        var body = history.Span.ToArray();
        Assert.Equal(expected, Status(_to.Apply(into =>
            ActivateCommand.Encode(into, From, number, new CommandResult(released).Revision, body, new CommandResult(released).Body))));
    }

    /// <summary>A node that completes another node's move repeats the release.</summary>
    [Fact]
    public void The_next_group_reports_keys_that_expired_before_a_repeated_release()
    {
        var number = Begin();
        Copy(number, 1);
        _from.Apply(into => PutCommand.Encode(into, "short"u8, "1"u8, expiry: Expiry.After(10)));
        var position = Get(_from, "short").Revision;
        _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        Pass(100);
        var released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        var history = new CommandResult(_from.Query(into => ReadHistoryCommand.Encode(into, 1 << 20))).Body.ToArray();
        Assert.Equal(ResultStatus.Ok, Status(_to.Apply(into =>
            ActivateCommand.Encode(into, From, number, new CommandResult(released).Revision, history, new CommandResult(released).Body))));
        Assert.Equal(ResultStatus.NotFound, Status(_to.Query(into => GetCommand.Encode(into, "short"u8))));
        Assert.Equal(1, Expire(_to));
        Assert.Equal(["Expired short"], Watch(_to, position));
    }

    /// <summary>A key that is written again is a new one. A new lock with the same name is not reported.</summary>
    [Fact]
    public void A_key_that_is_written_again_after_it_expired_stays()
    {
        _from.Apply(into => PutCommand.Encode(into, "again"u8, "1"u8, expiry: Expiry.After(10)));
        _from.Apply(into => PutCommand.Encode(into, "lock"u8, "1"u8, expiry: Expiry.After(10)));
        Pass(100);
        Assert.Equal(2, Expire(_from));
        _from.Apply(into => PutCommand.Encode(into, "again"u8, "2"u8, expiry: Expiry.After(10)));
        var position = Get(_from, "again").Revision;
        Assert.Equal(ResultStatus.Ok, Status(_from.Apply(into =>
            AcquireLockCommand.Encode(into, "lock"u8, "owner"u8, timeToLive: 60_000, wait: false))));
        var number = Begin();
        Copy(number, 1);
        var released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        var history = new CommandResult(_from.Query(into => ReadHistoryCommand.Encode(into, 1 << 20))).Body.ToArray();
        Assert.Equal(ResultStatus.Ok, Status(_to.Apply(into =>
            ActivateCommand.Encode(into, From, number, new CommandResult(released).Revision, history, new CommandResult(released).Body))));
        Assert.Equal("2", Get(_to, "again").Value);
        Assert.Equal(LockClaimStatus.Holding, LockClaimResult.Read(new CommandResult(_to.Apply(into =>
            RenewLockCommand.Encode(into, "lock"u8, "owner"u8, 60_000)))).Status);
        Pass(100);
        Assert.Equal(1, Expire(_to));
        Assert.Equal(["Expired again"], Watch(_to, position));
    }

    /// <summary>The history of a restarted group starts late. Its start must move with the partition.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(100)]
    public void A_watch_learns_that_a_received_history_starts_later(int changes)
    {
        var position = Get(_from, "k48").Revision;
        _from.Restart();
        for (var i = 0; i < changes; i++)
            Put(_from, "k1", new string('v', 1_000));
        var number = Begin();
        Copy(number, 1);
        var released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        var body = new CommandResult(_from.Query(into => ReadHistoryCommand.Encode(into, 1 << 20))).Body.ToArray();
        Assert.Equal(ResultStatus.Ok, Status(_to.Apply(into =>
            ActivateCommand.Encode(into, From, number, new CommandResult(released).Revision, body, new CommandResult(released).Body))));
        Assert.Equal(ResultStatus.Compacted, Status(_to.Query(into => WatchCommand.Encode(into, position, 1 << 20, false, []))));
    }

    [Fact]
    public void A_watch_learns_that_a_partition_arrived_without_history()
    {
        var position = Get(_from, "k48").Revision;
        var number = Begin();
        Copy(number, 1);
        var released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        Assert.Equal(ResultStatus.Ok, Activate(number, released));
        Assert.Equal(ResultStatus.Compacted, Status(_to.Query(into => WatchCommand.Encode(into, position, 1 << 20, false, []))));
        Put(_to, "k3", "after");
        Assert.Equal(["Put k3"], Watch(_to, new CommandResult(released).Revision));
    }

    [Fact]
    public void Repeated_and_late_transfer_commands_change_nothing()
    {
        var late = Begin();
        Copy(late, 1);
        var number = Begin();
        Assert.Equal(ResultStatus.ConditionFailed, Status(Import(late, 2, [])));
        Assert.Equal(ResultStatus.ConditionFailed, Status(_to.Apply(into => BeginImportCommand.Encode(into, From, late, 1, 0))));
        var page = Copy(number, 1);
        Put(_from, "k1", "changed");
        var changes = Read(number, onlyChanged: true);
        Assert.Equal(ResultStatus.Ok, Status(Import(number, 2, ExportPage.Read(new CommandResult(changes)).Records)));
        var (read, last) = (ExportPage.Read(new CommandResult(changes)).Index, ExportPage.Read(new CommandResult(changes)).Last);
        Assert.Equal(ResultStatus.Ok, Status(_from.Apply(into => ForgetChangesCommand.Encode(into, number, read, last))));
        // An old part and an old BeginImport arrive late.
        Assert.Equal(ResultStatus.Ok, Status(Import(number, 1, ExportPage.Read(new CommandResult(page)).Records)));
        Assert.Equal(ResultStatus.Ok, Status(_to.Apply(into => BeginImportCommand.Encode(into, From, number, 1, 0))));
        Assert.Equal(ResultStatus.ConditionFailed, Status(Import(number, 4, [])));
        Assert.Equal(ResultStatus.ConditionFailed, Status(_from.Apply(into => BeginExportCommand.Encode(into, To, order: 0))));
        var released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        Assert.Equal(released[CommandResult.HeadSize..], _from.Apply(into => ReleaseCommand.Encode(into, number, 1))[CommandResult.HeadSize..]);
        Assert.Equal(ResultStatus.Ok, Activate(number, released));
        Assert.Equal("changed", Get(_to, "k1").Value);
        Put(_to, "k1", "later");
        Assert.Equal(ResultStatus.Ok, Activate(number, released));
        Assert.Equal(ResultStatus.ConditionFailed, Status(_to.Apply(into => BeginImportCommand.Encode(into, From, number, 1, 0))));
        Assert.Equal("later", Get(_to, "k1").Value);
        // The rest of the partition is removed, and the record of the release stays.
        Assert.Equal(0, new CommandResult(_from.Apply(into => DropPartitionCommand.Encode(into, 0))).Number);
        Assert.Equal(50, new CommandResult(_from.Apply(into => DropPartitionCommand.Encode(into, 1))).Number);
        Assert.Equal(ResultStatus.Moved, Status(_from.Apply(into => SetPartitionCommand.Encode(into, default))));
    }

    [Fact]
    public void A_partition_with_too_many_unsent_changes_is_not_released()
    {
        var number = Begin();
        Copy(number, 1);
        for (var i = 0; i < 20; i++)
            Put(_from, "k" + i, new string('x', 100));
        Assert.Equal(ResultStatus.ConditionFailed, Status(_from.Apply(into => ReleaseCommand.Encode(into, number, 500))));
        Assert.Equal("v30", Get(_from, "k30").Value);
        var page = ExportPage.Read(new CommandResult(Read(number, onlyChanged: true)));
        Assert.False(page.HasMore);
        var (index, last) = (page.Index, page.Last);
        Put(_from, "k5", "changed again");
        Assert.Equal(ResultStatus.Ok, Status(_from.Apply(into => ForgetChangesCommand.Encode(into, number, index, last))));
        // Only this change is left.
        Assert.Equal(ResultStatus.Ok, Status(_from.Apply(into => ReleaseCommand.Encode(into, number, 1))));
    }

    /// <summary>Another thread exports records, and may have read a change that is undone later.</summary>
    [Fact]
    public void Records_that_are_restored_by_an_undone_batch_are_sent_again()
    {
        var number = Begin();
        _from.Apply(into => Batch(into, true, i => PutCommand.Encode(i, "k1"u8, "never"u8), i => IncrementCommand.Encode(i, "k2"u8, 1)));
        Assert.Equal("v1", Get(_from, "k1").Value);
        var changes = ExportPage.Read(new CommandResult(Read(number, onlyChanged: true)));
        Assert.Equal("k1"u8, changes.Records.Slice(1, 2));
    }

    [Fact]
    public void Clearing_a_partition_restarts_its_transfer()
    {
        var number = Begin();
        Copy(number, 1);
        Assert.Equal(50, new CommandResult(_from.Apply(ClearCommand.Encode)).Number);
        Put(_from, "k", "v");
        Assert.Equal(ResultStatus.ConditionFailed, Status(_from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
        Assert.Equal(ResultStatus.ConditionFailed, Status(Read(number, onlyChanged: true)));
        number = Begin();
        Copy(number, 1);
        Assert.Equal(ResultStatus.Ok, Activate(number, _from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
        Assert.Equal(1, new CommandResult(_to.Query(CountCommand.Encode)).Number);
    }

    /// <summary>Another thread exports records, and may have skipped some while they were gone.</summary>
    [Theory]
    [InlineData("a command fails")]
    [InlineData("a ceiling is passed")]
    [InlineData("another partition's part fails")]
    public void An_undone_clear_restarts_the_transfer(string why)
    {
        const uint Other = 8;
        _from.Partition = Other;
        _from.Apply(into => SetPartitionCommand.Encode(into, default));
        _from.Partition = Partition;
        var number = Begin();
        Copy(number, 1);
        Action<PooledBuffer> fail = into => IncrementCommand.Encode(into, "text"u8, 1);
        Action<PooledBuffer> write = into => PutCommand.Encode(into, "text"u8, "x"u8);
        var (expected, result) = why switch
        {
            "a command fails" => (ResultStatus.NotAnInteger, _from.Apply(into => Batch(into, true, ClearCommand.Encode, write, fail))),
            "a ceiling is passed" => (ResultStatus.LimitExceeded, _from.Apply(into => Batch(into, false, write, ClearCommand.Encode, DeleteTooMany))),
            _ => (ResultStatus.NotAnInteger, _from.Apply(into =>
                GroupBatchCommand.Encode(into, [(Partition, Part(ClearCommand.Encode)), (Other, Part(write, fail))]))),
        };
        Assert.Equal(expected, Status(result));
        Assert.Equal("v1", Get(_from, "k1").Value);
        for (var i = 0; i < 2; i++)
        {
            Assert.Equal(ResultStatus.ConditionFailed, Status(Read(number, onlyChanged: false)));
            Assert.Equal(ResultStatus.ConditionFailed, Status(_from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
            _from.Restart();
        }

        number = Begin();
        Copy(number, 1);
        Assert.Equal(ResultStatus.Ok, Activate(number, _from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
        Assert.Equal(50, new CommandResult(_to.Query(CountCommand.Encode)).Number);
    }

    /// <summary>The partition has a new destination, or none. A late command for the old one must not start a transfer.</summary>
    [Fact]
    public void A_cancelled_transfer_leaves_no_records_in_the_other_group()
    {
        var number = Begin(order: 3);
        Copy(number, 1);
        Assert.Equal(ResultStatus.Ok, Status(_from.Apply(into => BeginExportCommand.Encode(into, From, order: 4))));
        Assert.Equal(ResultStatus.ConditionFailed, Status(_from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
        Assert.Equal(ResultStatus.ConditionFailed, Status(_from.Apply(into => BeginExportCommand.Encode(into, To, order: 3))));
        Assert.Equal("v1", Get(_from, "k1").Value);
        // A partition that a later order has moved here stays.
        Assert.Equal(0, new CommandResult(_to.Apply(into => DropPartitionCommand.Encode(into, 2))).Number);
        Assert.Equal(50, new CommandResult(_to.Apply(into => DropPartitionCommand.Encode(into, 4))).Number);
        Assert.Equal(ResultStatus.ConditionFailed, Status(_to.Apply(into => BeginImportCommand.Encode(into, From, number, 3, 0))));
        Assert.Equal(ResultStatus.ConditionFailed, Status(Import(number, 2, [])));
        // The next order can move the partition here.
        number = Begin(order: 5);
        Copy(number, 1);
        Assert.Equal(ResultStatus.Ok, Activate(number, _from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
        Assert.Equal(ResultStatus.Moved, Status(_from.Apply(into => BeginExportCommand.Encode(into, From, order: 6))));
        Assert.Equal("v1", Get(_to, "k1").Value);
    }

    /// <summary>The next group may have no leader for a long time.</summary>
    [Fact]
    public void Too_many_changed_keys_restart_a_transfer()
    {
        var number = Begin();
        Copy(number, 1);
        var changes = new Space(Partition, Keyspace.Changes);
        var most = 0L;
        for (var i = 0; i < 1_100; i++)
        {
            var key = i.ToString("D65536", System.Globalization.CultureInfo.InvariantCulture);
            Put(_from, key, "v");
            Delete(_from, key);
            most = Math.Max(most, _from.State.DataBytes(changes));
        }

        Assert.InRange(most, 60 << 20, 64 << 20);
        Assert.Equal(0, _from.State.Count(changes));
        Assert.Equal(ResultStatus.ConditionFailed, Status(_from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
        number = Begin();
        Copy(number, 1);
        Assert.Equal(ResultStatus.Ok, Activate(number, _from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
        Assert.Equal(50, new CommandResult(_to.Query(CountCommand.Encode)).Number);
    }

    /// <summary>The entry continues with another partition, and must still end the transfer.</summary>
    [Fact]
    public void A_transaction_over_several_partitions_can_clear_one_that_is_exported()
    {
        const uint Other = 8;
        _from.Partition = Other;
        _from.Apply(into => SetPartitionCommand.Encode(into, default));
        _from.Partition = Partition;
        var number = Begin();
        Copy(number, 1);
        Assert.Equal(ResultStatus.Ok, Status(_from.Apply(into =>
            GroupBatchCommand.Encode(into, [(Partition, Part(ClearCommand.Encode)), (Other, Part(i => PutCommand.Encode(i, "k"u8, "v"u8)))]))));
        Assert.Equal(ResultStatus.ConditionFailed, Status(_from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
    }

    /// <summary>
    /// Each group has its own log time. An expired key must not return where it is earlier, and a live key must not expire where
    /// it is later.
    /// </summary>
    [Theory]
    [InlineData(-1_000_000)]
    [InlineData(1_000_000)]
    public void Times_to_live_do_not_depend_on_the_log_time_of_the_next_group(long difference)
    {
        _from.Time = 10_000_000;
        _to.Time = _from.Time + difference;
        _from.Apply(into => PutCommand.Encode(into, "short"u8, "v"u8, expiry: Expiry.After(500)));
        _from.Apply(into => PutCommand.Encode(into, "long"u8, "v"u8, expiry: Expiry.After(2_000)));
        var number = Begin();
        Copy(number, 1);
        Pass(501);
        Assert.Equal(ResultStatus.NotFound, Status(_from.Apply(into => GetDeleteCommand.Encode(into, "short"u8))));
        Assert.Equal(ResultStatus.Ok, Activate(number, _from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
        Assert.Equal(ResultStatus.NotFound, Status(_to.Query(into => GetCommand.Encode(into, "short"u8))));
        Pass(1_499);
        _to.Apply(into => PutCommand.Encode(into, "other"u8, "v"u8));
        Assert.Equal("v", Get(_to, "long").Value);
        Pass(1);
        _to.Apply(into => PutCommand.Encode(into, "other"u8, "v"u8));
        Assert.Equal(ResultStatus.NotFound, Status(_to.Query(into => GetCommand.Encode(into, "long"u8))));
    }

    /// <summary>All claims keep their order and their remaining time, whatever the log time of the next group is.</summary>
    [Theory]
    [InlineData(-1_000_000)]
    [InlineData(1_000_000)]
    public void Lock_claims_do_not_depend_on_the_log_time_of_the_next_group(long difference)
    {
        _from.Time = 10_000_000;
        _to.Time = _from.Time + difference;
        Assert.Equal(LockClaimStatus.Holding, Acquire(_from, "holder"));
        Assert.Equal(LockClaimStatus.Waiting, Acquire(_from, "first"));
        Assert.Equal(LockClaimStatus.Waiting, Acquire(_from, "second"));
        var number = Begin();
        Copy(number, 1);
        Assert.Equal(ResultStatus.Ok, Activate(number, _from.Apply(into => ReleaseCommand.Encode(into, number, 1000))));
        Expire(_to);
        Assert.Equal(LockClaimStatus.Waiting, Acquire(_to, "late"));
        Assert.Equal(ResultStatus.Ok, Status(_to.Apply(into => ReleaseLockCommand.Encode(into, "lock"u8, "holder"u8))));
        Assert.Equal(LockClaimStatus.Holding, Acquire(_to, "first"));
        // Now no claim is renewed.
        Pass(60_001);
        Expire(_to);
        Assert.Equal(LockClaimStatus.Holding, Acquire(_to, "another"));
    }

    [Fact]
    public void A_watch_continues_through_a_raise_and_a_split_but_not_from_a_skipped_revision()
    {
        var position = Put(_from, "before", "1");
        _from.Partition = _to.Partition = 0;
        Array.ForEach([_from, _to], group => group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current)));
        _from.Run(into => RaiseRevisionsCommand.Encode(into, 1UL << 50));
        _from.Partition = _to.Partition = Partition;
        Put(_from, "after", "1");
        var number = Begin();
        Copy(number, 1);
        var released = _from.Apply(into => ReleaseCommand.Encode(into, number, 1000));
        using var history = new PooledBuffer();
        DividedHistory.Write(new CommandResult(_from.Query(into => ReadHistoryCommand.Encode(into, 1 << 20))).Body, _ => true, history);
        _to.Run(into =>
            ActivateCommand.Encode(into, From, number, new CommandResult(released).Revision, history.Span, new CommandResult(released).Body));
        Assert.Equal(["Put after"], Watch(_to, position));
        Assert.Equal(ResultStatus.Compacted, Status(_to.Query(into => WatchCommand.Encode(into, position + 100, 1 << 20, false, []))));
    }

    private static LockClaimStatus Acquire(CommandDriver group, string owner) =>
        LockClaimResult.Read(new CommandResult(group.Apply(into =>
            AcquireLockCommand.Encode(into, "lock"u8, Encoding.UTF8.GetBytes(owner), timeToLive: 60_000, wait: true)))).Status;

    private static void Batch(PooledBuffer into, bool allOrNothing, params Action<PooledBuffer>[] commands)
    {
        var batch = new BatchBuilder(into, allOrNothing);
        using var command = new PooledBuffer();
        foreach (var encode in commands)
        {
            command.Clear();
            encode(command);
            batch.Add(command.Span);
        }
    }

    private static ReadOnlyMemory<byte> Part(params Action<PooledBuffer>[] commands)
    {
        using var batch = new PooledBuffer();
        Batch(batch, true, commands);
        return batch.Span[CommandEnvelope.Size..].ToArray();
    }

    private static void DeleteTooMany(PooledBuffer into)
    {
        DeleteCommand.EncodeEmpty(into);
        for (var i = 0; i <= CommandLimits.AccessCeiling; i++)
            DeleteCommand.AddKey(into, "none"u8);
    }

    private void Pass(long time)
    {
        _from.Time += time;
        _to.Time += time;
    }

    /// <summary>Removes expired keys as a leader does. Returns their number.</summary>
    private static long Expire(CommandDriver group)
    {
        group.Partition = 0;
        var result = group.Apply(into => ExpireDueCommand.Encode(into, 10));
        group.Partition = Partition;
        return new CommandResult(result).Number;
    }

    private static ResultStatus Status(byte[] result) => new CommandResult(result).Status;

    private static ulong Put(CommandDriver driver, string key, string value)
    {
        var result = new CommandResult(driver.Apply(into => PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes(value))));
        Assert.Equal(ResultStatus.Ok, result.Status);
        return result.Revision;
    }

    private static void Delete(CommandDriver driver, string key) => driver.Apply(into => DeleteCommand.Encode(into, Encoding.UTF8.GetBytes(key)));

    private static (string Value, ulong Revision) Get(CommandDriver driver, string key)
    {
        var result = new CommandResult(driver.Query(into => GetCommand.Encode(into, Encoding.UTF8.GetBytes(key))));
        Assert.Equal(ResultStatus.Ok, result.Status);
        return (Encoding.UTF8.GetString(result.Value), result.Revision);
    }

    private ulong Begin(ulong order = 1)
    {
        Assert.True(BeginExportCommand.TryReadResult(new CommandResult(_from.Apply(into => BeginExportCommand.Encode(into, To, order))),
            out var time, out var transfer));
        Assert.Equal((PartitionPhase.Exporting, To), (transfer.Phase, transfer.Peer));
        Assert.Equal(ResultStatus.Ok, Status(_to.Apply(into => BeginImportCommand.Encode(into, From, transfer.Number, order, time))));
        return transfer.Number;
    }

    private static List<string> Watch(CommandDriver group, ulong from)
    {
        var told = new List<string>();
        for (var entries = WatchCommand.ReadResult(new CommandResult(group.Query(into => WatchCommand.Encode(into, from, 1 << 20, false, []))),
            out _); entries.MoveNext();)
        {
            for (var keys = new ChangedKeys(entries.Changes); keys.MoveNext();)
                told.Add($"{keys.Kind} {Encoding.UTF8.GetString(keys.Key)}");
        }

        return told;
    }

    private byte[] Read(ulong number, bool onlyChanged) =>
        _from.Query(into => ExportCommand.Encode(into, number, onlyChanged, 1 << 20, behind: null));

    private byte[] Copy(ulong number, ulong part)
    {
        var page = Read(number, onlyChanged: false);
        Assert.Equal(ResultStatus.Ok, Status(Import(number, part, ExportPage.Read(new CommandResult(page)).Records)));
        return page;
    }

    private byte[] Import(ulong number, ulong part, ReadOnlySpan<byte> records)
    {
        var copy = records.ToArray();
        return _to.Apply(into => ImportCommand.Encode(into, From, number, part, copy));
    }

    private ResultStatus Activate(ulong number, byte[] released) =>
        Status(_to.Apply(into => ActivateCommand.Encode(into, From, number, new CommandResult(released).Revision, [],
            new CommandResult(released).Body)));
}
