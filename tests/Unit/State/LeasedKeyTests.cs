using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Leased keys: many of them, and moves of their partition.</summary>
public sealed class LeasedKeyTests
{
    /// <summary>513 keys of the default limit's length are more than one entry may write.</summary>
    [Fact]
    public void A_lease_above_the_ceiling_of_one_entry_ends_in_several()
    {
        using var group = new CommandDriver();
        var token = Acquire(group, "lock", "x");
        for (var i = 0; i < 600; i++)
        {
            var key = new byte[64 << 10];
            BitConverter.TryWriteBytes(key, i);
            PutLeased(group, key, "lock", token);
        }

        // A write with an expiry time in the past removes neither a lock nor its leased keys.
        Assert.Equal(ResultStatus.WrongKind, new CommandResult(group.Apply(into =>
            PutCommand.Encode(into, "lock"u8, "1"u8, expiry: Expiry.At(1)))).Status);
        Assert.Equal(601, group.State.Count(Keyspace.User));
        group.Time += 100_000;
        for (var i = 0; i < 5; i++, group.Time++)
            Assert.Equal(ResultStatus.Ok, new CommandResult(group.Apply(into => ExpireDueCommand.Encode(into, 1000))).Status);
        Assert.Equal(0, group.State.Count(Keyspace.User));
    }

    /// <summary>A key of an ended lease would never expire.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_key_cannot_join_a_lease_that_the_same_entry_ends(bool removesAll)
    {
        using var group = new CommandDriver();
        var token = Acquire(group, "lock", "x");
        using var delete = new PooledBuffer();
        if (removesAll)
            ClearCommand.Encode(delete);
        else
            DeleteCommand.Encode(delete, "lock"u8);
        using var put = new PooledBuffer();
        PutCommand.Encode(put, "k"u8, "1"u8, expiry: Expiry.WithLease(LeaseMark.Of("lock"u8, token)));
        var (first, second) = (delete.Span.ToArray(), put.Span.ToArray());
        group.Apply(into =>
        {
            var batch = new BatchBuilder(into);
            batch.AddCondition("lock"u8, token | BatchCommand.LockFlag);
            batch.Add(first);
            batch.Add(second);
        });
        Assert.Equal(ResultStatus.NotFound, new CommandResult(group.Query(into => GetCommand.Encode(into, "k"u8))).Status);
    }

    /// <summary>
    /// The holder renews the lease in the old group. The keys that are already sent must not expire in the new one.
    /// </summary>
    [Fact]
    public void Leased_keys_survive_a_move_that_takes_longer_than_the_lease()
    {
        using var from = new CommandDriver(1) { Partition = 7 };
        using var to = new CommandDriver(2) { Partition = 7 };
        from.Apply(into => SetPartitionCommand.Encode(into, default));
        PutLeased(from, "k"u8.ToArray(), "lock", Acquire(from, "lock", "x", 10_000));
        Assert.True(BeginExportCommand.TryReadResult(new CommandResult(from.Apply(into => BeginExportCommand.Encode(into, 2, 1))), out var time,
            out var transfer));
        to.Apply(into => BeginImportCommand.Encode(into, 1, transfer.Number, 1, time));
        var page = from.Query(into => ExportCommand.Encode(into, transfer.Number, onlyChanged: false, 1 << 20, behind: null));
        to.Apply(into => ImportCommand.Encode(into, 1, transfer.Number, 1, ExportPage.Read(new CommandResult(page)).Records));
        for (var i = 0; i < 4; i++)
        {
            (from.Time, to.Time) = (from.Time + 4_000, to.Time + 4_000);
            from.Apply(into => RenewLockCommand.Encode(into, "lock"u8, "x"u8, 10_000));
            to.Partition = 0;
            to.Apply(into => ExpireDueCommand.Encode(into, 1000));
            to.Partition = 7;
        }

        var released = from.Apply(into => ReleaseCommand.Encode(into, transfer.Number, 1 << 20));
        Assert.Equal(ResultStatus.Ok, new CommandResult(to.Apply(into =>
            ActivateCommand.Encode(into, 1, transfer.Number, new CommandResult(released).Revision, [], new CommandResult(released).Body))).Status);
        Assert.Equal(ResultStatus.Ok, new CommandResult(to.Query(into => GetCommand.Encode(into, "k"u8))).Status);
        // The lease ends in the new group as it would in the old one.
        to.Time += 20_000;
        to.Apply(into => ExpireDueCommand.Encode(into, 1000));
        Assert.Equal(ResultStatus.NotFound, new CommandResult(to.Query(into => GetCommand.Encode(into, "k"u8))).Status);
    }

    /// <summary>
    /// Leased keys have a mark instead of an expiry time, which must not change with the log time of the next group.
    /// </summary>
    [Fact]
    public void A_watch_of_a_moved_partition_reports_no_expiry_time_for_leased_keys()
    {
        using var from = new CommandDriver(1) { Partition = 7 };
        using var to = new CommandDriver(2) { Partition = 7, Time = 5_000_000 };
        from.Apply(into => SetPartitionCommand.Encode(into, default));
        var token = Acquire(from, "lock", "x");
        PutLeased(from, "k"u8.ToArray(), "lock", token);
        Assert.True(BeginExportCommand.TryReadResult(new CommandResult(from.Apply(into => BeginExportCommand.Encode(into, 2, 1))), out var time,
            out var transfer));
        to.Apply(into => BeginImportCommand.Encode(into, 1, transfer.Number, 1, time));
        var released = from.Apply(into => ReleaseCommand.Encode(into, transfer.Number, 1 << 20));
        var history = new CommandResult(from.Query(into => ReadHistoryCommand.Encode(into, 1 << 20))).Body.ToArray();
        Assert.Equal(ResultStatus.Ok, new CommandResult(to.Apply(into =>
            ActivateCommand.Encode(into, 1, transfer.Number, new CommandResult(released).Revision, history,
            new CommandResult(released).Body))).Status);
        var entries = WatchCommand.ReadResult(new CommandResult(to.Query(into => WatchCommand.Encode(into, token, 1 << 20, false, []))), out _);
        Assert.True(entries.MoveNext());
        var keys = new ChangedKeys(entries.Changes);
        Assert.True(keys.MoveNext());
        Assert.Equal(LeaseMark.Of("lock"u8, token), keys.Header.ExpireAt);
    }

    /// <summary>A lock that cannot be written would block all keys that expire after it.</summary>
    [Fact]
    public void Locks_above_a_later_quota_do_not_stop_expiry()
    {
        using var group = new CommandDriver { Partition = 5 };
        group.Apply(into => SetPartitionCommand.Encode(into, default));
        group.Apply(into => PutCommand.Encode(into, "other"u8, "1"u8, expiry: Expiry.After(20_000)));
        Acquire(group, "lock", "x", 5_000);
        Acquire(group, "lock", "y", 60_000);
        group.Apply(into => SetPartitionCommand.Encode(into, new PartitionQuota(0, 0, 10)));
        group.Time += 21_000;
        for (var i = 0; i < 3; i++)
            group.Apply(into => ExpireDueCommand.Encode(into, 1000));
        Assert.Equal(ResultStatus.NotFound, new CommandResult(group.Query(into => GetCommand.Encode(into, "other"u8))).Status);
        Assert.True(group.State.EarliestExpiry > group.Time, "something that is due stays");
    }

    private static ulong Acquire(CommandDriver group, string name, string owner, uint timeToLive = 60_000) => LockClaimResult.Read(new CommandResult(
        group.Apply(into => AcquireLockCommand.Encode(into, Encoding.UTF8.GetBytes(name), Encoding.UTF8.GetBytes(owner), timeToLive, wait: true,
            LockValue.SharedPermits, LockValue.SharedPermits)))).Token;

    private static void PutLeased(CommandDriver group, byte[] key, string name, ulong token)
    {
        using var put = new PooledBuffer();
        PutCommand.Encode(put, key, "1"u8, expiry: Expiry.WithLease(LeaseMark.Of(Encoding.UTF8.GetBytes(name), token)));
        var command = put.Span.ToArray();
        var result = group.Apply(into =>
        {
            var batch = new BatchBuilder(into);
            batch.AddCondition(Encoding.UTF8.GetBytes(name), token | BatchCommand.LockFlag);
            batch.Add(command);
        });
        Assert.Equal(ResultStatus.Ok, new CommandResult(result).Status);
    }
}
