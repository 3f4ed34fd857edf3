using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Leased keys: they expire when the holder's lock ends.</summary>
public sealed class LeaseTests : IDisposable
{
    private const uint TimeToLive = 10_000;

    private readonly CommandDriver _group = new(1);

    public void Dispose() => _group.Dispose();

    [Fact]
    public void Keys_end_with_their_lease_and_others_stay()
    {
        var (first, second) = (Acquire("a"), Acquire("b"));
        Assert.Equal(ResultStatus.Ok, Put("a", first, "a1"));
        Assert.Equal(ResultStatus.Ok, Put("a", first, "a2"));
        Assert.Equal(ResultStatus.Ok, Put("b", second, "b1"));
        _group.Apply(into => PutCommand.Encode(into, "free"u8, ""u8));
        Release("a", first);
        Assert.Equal(["b1", "free"], Keys());
        Assert.Equal(ResultStatus.StaleToken, Put("a", first, "late"));
        Release("b", second);
        Assert.Equal(["free"], Keys());
        Assert.Equal(1, new CommandResult(_group.Query(CountCommand.Encode)).Number);
    }

    [Fact]
    public void A_lease_does_not_expire_while_the_group_has_no_leader()
    {
        var token = Acquire("a");
        Put("a", token, "k");
        _group.Time += 3_600_000;
        _group.Term++;
        _group.Apply(into => NoteOutageCommand.Encode(into, 3_600_000));
        Expire();
        Assert.Equal(["k"], Keys());
        _group.Time += TimeToLive;
        Assert.Equal(LockClaimStatus.Holding, Renew("a", token));
        _group.Time += TimeToLive;
        Expire();
        Assert.Equal(["k"], Keys());
        _group.Time++;
        Assert.Equal(LockClaimStatus.None, Renew("a", token));
        Expire();
        Assert.Empty(Keys());
    }

    /// <summary>The last write decides: a key that keeps its expiry time stays with the lease, any other does not.</summary>
    [Fact]
    public void A_key_that_is_written_without_its_lease_outlives_the_lease()
    {
        var token = Acquire("a");
        foreach (var key in new[] { "counter", "overwritten", "renamed", "persisted", "moved" })
            Put("a", token, key, "1");
        _group.Apply(into => IncrementCommand.Encode(into, "counter"u8, 1));
        _group.Apply(into => PutCommand.Encode(into, "overwritten"u8, ""u8));
        _group.Apply(into => RenameCommand.Encode(into, "renamed"u8, "new name"u8));
        _group.Apply(into => ExpireCommand.Encode(into, "persisted"u8, Expiry.None));
        var other = Acquire("b");
        Put("b", other, "moved");
        Release("a", token);
        Assert.Equal(["moved", "overwritten", "persisted"], Keys());
        Release("b", other);
        Assert.Equal(["overwritten", "persisted"], Keys());
    }

    /// <summary>
    /// One entry cannot remove all keys, so the next ones continue. A new lease of the same lock keeps its keys meanwhile.
    /// </summary>
    [Fact]
    public void A_lease_with_many_keys_ends_in_several_entries()
    {
        var token = Acquire("a");
        for (var i = 0; i < 2_500; i++)
            Put("a", token, $"k{i}");
        Release("a", token);
        Assert.Equal(1_500, Keys().Count);
        var next = Acquire("a");
        Put("a", next, "of the next");
        _group.MoveBySnapshot();
        for (var i = 0; i < 4; i++)
        {
            _group.Time++;
            Expire();
        }

        Assert.Equal(["of the next"], Keys());
        Assert.Equal(LockClaimStatus.Holding, Renew("a", next));
        Release("a", next);
        Assert.Equal(0, _group.State.Count(Keyspace.User));
    }

    [Fact]
    public void Deleting_the_lock_ends_the_lease()
    {
        Put("a", Acquire("a"), "k");
        Assert.Equal(1, new CommandResult(_group.Apply(into => DeleteCommand.Encode(into, "a"u8))).Number);
        Assert.Equal(0, _group.State.Count(Keyspace.User));
    }

    [Fact]
    public void A_lease_needs_an_exclusive_lock()
    {
        var shared = LockClaimResult.Read(new CommandResult(_group.Apply(into =>
            AcquireLockCommand.Encode(into, "a"u8, "x"u8, TimeToLive, wait: false, 1, LockValue.SharedPermits)))).Token;
        Assert.Equal(ResultStatus.DifferentPartitions, Put("a", shared, "k"));
        Assert.Equal(ResultStatus.DifferentPartitions, new CommandResult(_group.Apply(into =>
            PutCommand.Encode(into, "k"u8, ""u8, expiry: Expiry.WithLease(LeaseMark.Of("a"u8, shared))))).Status);
        Assert.Empty(Keys());
    }

    /// <summary>One entry renews all locks of a node in all partitions of the group.</summary>
    [Fact]
    public void All_leases_of_a_node_are_renewed_at_once()
    {
        _group.Partition = 7;
        _group.Apply(into => SetPartitionCommand.Encode(into, default));
        var other = Acquire("a");
        _group.Partition = 0;
        var (token, ended) = (Acquire("a"), Acquire("b"));
        Release("b", ended);
        _group.Time += TimeToLive;
        var result = new CommandResult(_group.Apply(into =>
        {
            RenewLocksCommand.EncodeEmpty(into);
            RenewLocksCommand.Add(into, 0, "a"u8, "of a"u8, token, TimeToLive);
            RenewLocksCommand.Add(into, 0, "b"u8, "of b"u8, ended, TimeToLive);
            RenewLocksCommand.Add(into, 7, "a"u8, "of a"u8, other, TimeToLive);
            RenewLocksCommand.Add(into, 8, "a"u8, "of a"u8, token, TimeToLive);
        }));
        Assert.Equal([(byte)LockRenewal.Done, (byte)LockRenewal.Lost, (byte)LockRenewal.Done, (byte)LockRenewal.RenewSeparately],
            result.Body.ToArray());
        _group.Time += TimeToLive;
        Expire();
        Assert.Equal(LockClaimStatus.Holding, Renew("a", token));
        _group.Partition = 7;
        Assert.Equal(LockClaimStatus.Holding, Renew("a", other));
    }

    /// <summary>The holders have the same token, and differ by owner.</summary>
    [Fact]
    public void Shared_holders_with_the_same_token_are_renewed_separately()
    {
        var writer = Acquire("a");
        foreach (var reader in new[] { "x", "y" })
            _group.Apply(into => AcquireLockCommand.Encode(into, "a"u8, Bytes(reader), TimeToLive, wait: true, 1, LockValue.SharedPermits));
        Release("a", writer);
        ulong TokenOf(string reader) => LockClaimResult.Read(new CommandResult(_group.Query(into =>
            AwaitLockCommand.Encode(into, "a"u8, Bytes(reader))))).Token;
        var token = TokenOf("x");
        Assert.True(token > writer);
        Assert.Equal(token, TokenOf("y"));
        Assert.Equal(LockRenewal.Done, RenewAsOne("y", token));
        Assert.Equal(LockRenewal.Lost, RenewAsOne("y", writer));
        _group.Time += TimeToLive + 1;
        Assert.Equal(LockRenewal.Lost, RenewAsOne("x", token));
        Assert.Equal(LockRenewal.Done, RenewAsOne("y", token));
        // A token alone identifies an exclusive holder only.
        Assert.Equal(LockClaimStatus.None, Renew("a", token));
    }

    /// <summary>The next group's log time is a minute ahead.</summary>
    [Fact]
    public void A_lease_moves_with_its_partition()
    {
        _group.Partition = 7;
        _group.Apply(into => SetPartitionCommand.Encode(into, default));
        var token = Acquire("a");
        Put("a", token, "k");
        using var to = new CommandDriver(2) { Partition = 7, Time = _group.Time + 60_000 };
        Assert.True(BeginExportCommand.TryReadResult(new CommandResult(_group.Apply(into => BeginExportCommand.Encode(into, 2, 1))), out var time,
            out var transfer));
        to.Apply(into => BeginImportCommand.Encode(into, 1, transfer.Number, 1, time));
        var page = ExportPage.Read(new CommandResult(_group.Query(into =>
            ExportCommand.Encode(into, transfer.Number, false, 1 << 20, behind: null)))).Records.ToArray();
        to.Apply(into => ImportCommand.Encode(into, 1, transfer.Number, 1, page));
        var released = _group.Apply(into => ReleaseCommand.Encode(into, transfer.Number, 1_000));
        to.Apply(into => ActivateCommand.Encode(into, 1, transfer.Number, new CommandResult(released).Revision, [],
            new CommandResult(released).Body));
        Assert.Equal(2, to.State.Count(new Space(7, Keyspace.User)));
        to.Time += TimeToLive;
        to.Apply(into => ExpireDueCommand.Encode(into, 10));
        Assert.Equal(2, to.State.Count(new Space(7, Keyspace.User)));
        to.Time++;
        to.Apply(into => ExpireDueCommand.Encode(into, 10));
        Assert.Equal(0, to.State.Count(new Space(7, Keyspace.User)));
    }

    private ulong Acquire(string name)
    {
        var answer = LockClaimResult.Read(new CommandResult(_group.Apply(into =>
            AcquireLockCommand.Encode(into, Bytes(name), Bytes($"of {name}"), TimeToLive, wait: false, LockValue.SharedPermits,
            LockValue.SharedPermits))));
        Assert.Equal(LockClaimStatus.Holding, answer.Status);
        return answer.Token;
    }

    private void Release(string name, ulong token) =>
        Assert.Equal(ResultStatus.Ok, new CommandResult(_group.Apply(into => ReleaseLockCommand.Encode(into, Bytes(name), token))).Status);

    private LockClaimStatus Renew(string name, ulong token) =>
        LockClaimResult.Read(new CommandResult(_group.Apply(into => RenewLockCommand.Encode(into, Bytes(name), token, TimeToLive)))).Status;

    private LockRenewal RenewAsOne(string owner, ulong token) => (LockRenewal)new CommandResult(_group.Apply(into =>
    {
        RenewLocksCommand.EncodeEmpty(into);
        RenewLocksCommand.Add(into, 0, "a"u8, Bytes(owner), token, 2 * TimeToLive);
    })).Body[0];

    private void Expire() => _group.Apply(into => ExpireDueCommand.Encode(into, 1_000));

    private ResultStatus Put(string name, ulong token, string key, string value = "")
    {
        var result = new CommandResult(_group.Apply(into =>
        {
            var batch = new BatchBuilder(into);
            batch.AddCondition(Bytes(name), token | BatchCommand.LockFlag);
            using var put = new PooledBuffer();
            PutCommand.Encode(put, Bytes(key), Bytes(value), expiry: Expiry.WithLease(LeaseMark.Of(Bytes(name), token)));
            batch.Add(put.Span);
        }));
        return result.Status == ResultStatus.Ok ? result.Batch.First.Status : result.Status;
    }

    private List<string> Keys()
    {
        var scan = new CommandResult(_group.Query(into => ScanCommand.Encode(into, [], [], false, [], 10_000, 1 << 20, keysOnly: true))).Scan;
        var keys = new List<string>();
        while (scan.MoveNext())
            keys.Add(Encoding.UTF8.GetString(scan.Key));
        return keys;
    }

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
