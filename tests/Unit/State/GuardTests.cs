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
using RaftKv.Engine.State.Partitions;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Guarded keys: only the holder of a lock may change them. The check happens when the change is applied.</summary>
public sealed class GuardTests : IDisposable
{
    private const uint TimeToLive = 10_000, Partition = 7;

    private readonly CommandDriver _group = new(1) { Partition = Partition };

    public GuardTests()
    {
        _group.Apply(into => SetPartitionCommand.Encode(into, default));
        _group.Apply(into => PutCommand.Encode(into, "orders/1"u8, "7"u8));
        Assert.Equal(ResultStatus.Ok, Guard("orders/", "lock"));
    }

    public void Dispose() => _group.Dispose();

    /// <summary>Every command that changes a key.</summary>
    public static TheoryData<string> Changes { get; } = [.. Writes.Keys];

    private static Dictionary<string, Action<PooledBuffer>> Writes => new()
    {
        ["put"] = into => PutCommand.Encode(into, "orders/1"u8, "x"u8),
        ["put of a new key"] = into => PutCommand.Encode(into, "orders/2"u8, "x"u8),
        ["delete"] = into => DeleteCommand.Encode(into, "orders/1"u8),
        ["delete of several"] = into =>
        {
            DeleteCommand.Encode(into, "free"u8);
            DeleteCommand.AddKey(into, "orders/1"u8);
        },
        ["compare and set"] = into => CompareAndSetCommand.Encode(into, "orders/1"u8, Expectation.OfValue("7"u8), "x"u8, Expiry.None),
        ["compare and delete"] = into => CompareAndSetCommand.EncodeDelete(into, "orders/1"u8, Expectation.OfValue("7"u8)),
        ["increment"] = into => IncrementCommand.Encode(into, "orders/1"u8, 1),
        ["increment by a fraction"] = into => IncrementFloatCommand.Encode(into, "orders/1"u8, "0.5"u8),
        ["append"] = into => AppendCommand.Encode(into, "orders/1"u8, "x"u8),
        ["set a range"] = into => SetRangeCommand.Encode(into, "orders/1"u8, 1, "x"u8),
        ["expire"] = into => ExpireCommand.Encode(into, "orders/1"u8, Expiry.After(10)),
        ["get and delete"] = into => GetDeleteCommand.Encode(into, "orders/1"u8),
        ["get and expire"] = into => GetExpireCommand.Encode(into, "orders/1"u8, Expiry.After(10)),
        ["rename away"] = into => RenameCommand.Encode(into, "orders/1"u8, "free"u8),
        ["rename to it"] = into => RenameCommand.Encode(into, "free"u8, "orders/1"u8),
        ["copy to it"] = into => RenameCommand.Encode(into, "free"u8, "orders/3"u8, copy: true),
        ["clear"] = ClearCommand.Encode,
    };

    [Theory]
    [MemberData(nameof(Changes))]
    public void No_command_changes_a_guarded_key_without_the_token(string change)
    {
        _group.Apply(into => PutCommand.Encode(into, "free"u8, "1"u8));
        var before = _group.State.DataBytes(new(Partition, Engine.Store.Keyspace.User));
        var write = Writes[change];
        Assert.Equal((0UL, 0UL), Refusal(_group.Apply(write)));
        var token = Acquire("a");
        // A write without a token fails, whether the lock is held or not.
        Assert.Equal((0UL, token), Refusal(_group.Apply(write)));
        Assert.Equal((token - 1, token), Refusal(_group.Apply(With(token - 1, write))));
        Release("a");
        Assert.Equal((token, 0UL), Refusal(_group.Apply(With(token, write))));
        Assert.Equal(before, _group.State.DataBytes(new(Partition, Engine.Store.Keyspace.User)));
        Assert.Equal("7", Get("orders/1"));
        Assert.Equal("1", Get("free"));
        token = Acquire("b");
        var result = new CommandResult(_group.Apply(With(token, write)));
        Assert.Equal((ResultStatus.Ok, ResultStatus.Ok), (result.Status, result.Batch.First.Status));
    }

    /// <summary>The lock has expired, but no entry has removed it yet.</summary>
    [Fact]
    public void A_holder_with_an_expired_lock_cannot_change_guarded_keys()
    {
        var token = Acquire("a");
        _group.Time += TimeToLive;
        Assert.Equal(ResultStatus.Ok, Put(token, "on time"));
        _group.Time++;
        Assert.Equal(ResultStatus.StaleToken, Put(token, "late"));
        var next = Acquire("b");
        Assert.Equal(ResultStatus.StaleToken, Put(token, "later"));
        Assert.Equal(ResultStatus.Ok, Put(next, "of the next"));
        Assert.Equal("of the next", Get("orders/1"));
    }

    [Fact]
    public void A_shared_lock_does_not_allow_writes()
    {
        var reader = Acquire("a", permits: 1);
        Assert.Equal(ResultStatus.StaleToken, Put(reader, "x"));
    }

    /// <summary>A lock is a key too. Among guarded keys only the guarding lock itself can be acquired.</summary>
    [Fact]
    public void A_guarded_key_cannot_be_a_lock()
    {
        var held = Acquire("early", name: "later/1");
        Guard("later/", "later/lock");
        Assert.Equal((0UL, 0UL), Refusal(AcquireLock("x", "orders/2")));
        Assert.Equal(ResultStatus.StaleToken, new CommandResult(AcquireLock("x", "later/1")).Status);
        Assert.Equal(2, new CommandResult(_group.Query(CountCommand.Encode)).Number);
        Acquire("x", name: "later/lock");
        // An earlier holder keeps the lock, and can release it.
        Assert.Equal(held, LockClaimResult.Read(new CommandResult(_group.Apply(into =>
            RenewLockCommand.Encode(into, "later/1"u8, "early"u8, TimeToLive)))).Token);
        Assert.Equal(ResultStatus.Ok, new CommandResult(_group.Apply(into => ReleaseLockCommand.Encode(into, "later/1"u8, "early"u8))).Status);
        Assert.Equal(ResultStatus.StaleToken, new CommandResult(AcquireLock("early", "later/1")).Status);
    }

    [Fact]
    public void A_guarded_key_expires_without_the_token()
    {
        var token = Acquire("a");
        _group.Apply(With(token, into => ExpireCommand.Encode(into, "orders/1"u8, Expiry.After(10))));
        _group.Time += 11;
        Assert.Equal(1, new CommandResult(_group.Apply(into => ExpireDueCommand.Encode(into, 10))).Number);
    }

    /// <summary>A key with two guards needs both locks.</summary>
    [Fact]
    public void All_guards_around_a_key_count()
    {
        Guard("orders/eu/", "eu");
        Guard("orders/eu/x/", "x");
        Guard("orders/fr", "fr");
        Guard("a", "a");
        var token = Acquire("a");
        Assert.Equal(ResultStatus.Ok, Status(With(token, into => PutCommand.Encode(into, "orders/es/1"u8, ""u8))));
        Assert.Equal(ResultStatus.StaleToken, Status(With(token, into => PutCommand.Encode(into, "orders/eu/y"u8, ""u8))));
        var other = Acquire("a", name: "eu");
        Assert.Equal(ResultStatus.Ok, Status(into =>
        {
            var batch = new BatchBuilder(into, allOrNothing: true);
            batch.AddCondition("lock"u8, token | BatchCommand.LockFlag);
            batch.AddCondition("eu"u8, other | BatchCommand.LockFlag);
            Add(ref batch, command => PutCommand.Encode(command, "orders/eu/y"u8, ""u8));
        }));
        Assert.Equal(ResultStatus.Ok, Status(into => PutCommand.Encode(into, "order"u8, ""u8)));
    }

    /// <summary>The order of guards and locks does not matter.</summary>
    [Theory]
    [InlineData("orders/eu/", "orders/eu/x/")]
    [InlineData("orders/eu/x/", "orders/eu/")]
    public void Nested_guards_need_all_their_locks(string first, string second)
    {
        Guard(first, first);
        Guard(second, second);
        string[] locks = ["lock", first, second];
        var tokens = locks.ToDictionary(name => name, name => Acquire("a", name: name));
        for (var shown = 0; shown < 8; shown++)
        {
            var names = locks.Where((_, i) => (shown & (1 << i)) != 0).ToList();
            var status = Status(into =>
            {
                var batch = new BatchBuilder(into, allOrNothing: true);
                foreach (var name in names)
                    batch.AddCondition(Encoding.UTF8.GetBytes(name), tokens[name] | BatchCommand.LockFlag);
                Add(ref batch, command => PutCommand.Encode(command, "orders/eu/x/1"u8, ""u8));
            });
            Assert.Equal(names.Count == 3 ? ResultStatus.Ok : ResultStatus.StaleToken, status);
        }

        // A key with the outer prefix only does not need the inner lock.
        Assert.Equal(ResultStatus.StaleToken, Status(With(tokens["lock"], into => PutCommand.Encode(into, "orders/eu/y"u8, ""u8))));
    }

    [Fact]
    public void Guards_survive_restarts_and_snapshots_until_they_are_removed()
    {
        _group.Restart();
        Assert.Equal(ResultStatus.StaleToken, Put(0, "x"));
        _group.MoveBySnapshot();
        Assert.Equal(ResultStatus.StaleToken, Put(0, "x"));
        Assert.Equal(ResultStatus.NotFound, Status(into => SetGuardCommand.Encode(into, "orders"u8, [], isGuarded: false)));
        Assert.Equal(ResultStatus.Ok, Status(into => SetGuardCommand.Encode(into, "orders/"u8, [], isGuarded: false)));
        Assert.Equal(ResultStatus.Ok, Put(0, "x"));
    }

    [Fact]
    public void A_new_guard_replaces_the_guard_of_its_prefix()
    {
        var guards = PartitionGuards.None.With("a"u8, "first"u8.ToArray()).With("b"u8, "other"u8.ToArray()).With("a"u8, "second"u8.ToArray());
        Assert.Equal(["a second", "b other"], guards.All.Select(g => $"{Encoding.UTF8.GetString(g.Prefix)} {Encoding.UTF8.GetString(g.Lock)}"));
    }

    [Fact]
    public void The_size_of_guards_is_limited()
    {
        for (var i = 0; i < 16; i++)
            Assert.Equal(i < 15 ? ResultStatus.Ok : ResultStatus.TooLarge, Guard($"{i}".PadRight(4_000), "lock".PadRight(200)));
        Assert.Equal(ResultStatus.StaleToken, Put(0, "x"));
    }

    [Fact]
    public void Guards_move_with_their_partition()
    {
        using var to = new CommandDriver(2) { Partition = Partition };
        Assert.True(BeginExportCommand.TryReadResult(new CommandResult(_group.Apply(into => BeginExportCommand.Encode(into, 2, 1))), out var time,
            out var transfer));
        to.Apply(into => BeginImportCommand.Encode(into, 1, transfer.Number, 1, time));
        var page = ExportPage.Read(new CommandResult(_group.Query(into =>
            ExportCommand.Encode(into, transfer.Number, false, 1 << 20, behind: null)))).Records.ToArray();
        to.Apply(into => ImportCommand.Encode(into, 1, transfer.Number, 1, page));
        Guard("late/", "lock");
        var released = _group.Apply(into => ReleaseCommand.Encode(into, transfer.Number, 1_000));
        Assert.Equal(ResultStatus.Ok, new CommandResult(to.Apply(into =>
            ActivateCommand.Encode(into, 1, transfer.Number, new CommandResult(released).Revision, [], new CommandResult(released).Body))).Status);
        foreach (var key in new[] { "orders/1", "late/1" })
            Assert.Equal(ResultStatus.StaleToken, new CommandResult(to.Apply(into =>
                PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), ""u8))).Status);
        _group.Apply(DropPartitionCommand.Encode);
        Assert.Equal(0, _group.State.Count(new(Partition, Engine.Store.Keyspace.Guards)));
    }

    /// <summary>The partition has this flag before the division, and keeps it when it moves.</summary>
    [Fact]
    public void A_partition_that_will_be_divided_accepts_a_guard_only_if_keys_and_lock_stay_together()
    {
        var quota = new PartitionQuota(0, 0, GuardsNeedTags: true);
        _group.Apply(into => SetPartitionCommand.Encode(into, quota));
        Assert.Equal(ResultStatus.DifferentPartitions, Guard("more/", "lock"));
        _group.Restart();
        Assert.Equal(ResultStatus.DifferentPartitions, Guard("more/", "lock"));
        Assert.Equal(ResultStatus.Ok, Status(into => SetGuardCommand.Encode(into, "{more}/"u8, "{more}"u8, isTagged: true)));
        Assert.Equal(ResultStatus.Ok, Status(into => SetGuardCommand.Encode(into, "orders/"u8, [], isGuarded: false)));
        using var to = new CommandDriver(2) { Partition = Partition };
        Assert.True(BeginExportCommand.TryReadResult(new CommandResult(_group.Apply(into => BeginExportCommand.Encode(into, 2, 1))), out var time,
            out var transfer));
        to.Apply(into => BeginImportCommand.Encode(into, 1, transfer.Number, 1, time));
        var released = _group.Apply(into => ReleaseCommand.Encode(into, transfer.Number, 1_000));
        to.Apply(into => ActivateCommand.Encode(into, 1, transfer.Number, new CommandResult(released).Revision, [],
            new CommandResult(released).Body));
        Assert.Equal(ResultStatus.DifferentPartitions, new CommandResult(to.Apply(into => SetGuardCommand.Encode(into, "more/"u8, "lock"u8))).Status);
    }

    private static (ulong Shown, ulong Current) Refusal(byte[] result)
    {
        var found = new CommandResult(result);
        if (found.Status == ResultStatus.Ok)
            found = found.Batch.First;
        Assert.Equal(ResultStatus.StaleToken, found.Status);
        var refusal = TokenRefusal.Read(found);
        Assert.Equal("lock", Encoding.UTF8.GetString(refusal.Lock));
        return (refusal.Shown, refusal.Current);
    }

    private static Action<PooledBuffer> With(ulong token, Action<PooledBuffer> write) => into =>
    {
        var batch = new BatchBuilder(into);
        batch.AddCondition("lock"u8, token | BatchCommand.LockFlag);
        Add(ref batch, write);
    };

    private static void Add(ref BatchBuilder batch, Action<PooledBuffer> write)
    {
        using var command = new PooledBuffer();
        write(command);
        batch.Add(command.Span);
    }

    private ResultStatus Status(Action<PooledBuffer> encode) =>
        new CommandResult(_group.Apply(encode)) is var result && result.Status == ResultStatus.Ok
        && result.Body.Length > 12 ? result.Batch.First.Status : result.Status;

    private ResultStatus Put(ulong token, string value)
    {
        Action<PooledBuffer> put = into => PutCommand.Encode(into, "orders/1"u8, Encoding.UTF8.GetBytes(value));
        return Status(token == 0 ? put : With(token, put));
    }

    private ResultStatus Guard(string prefix, string name) =>
        new CommandResult(_group.Apply(into => SetGuardCommand.Encode(into, Encoding.UTF8.GetBytes(prefix), Encoding.UTF8.GetBytes(name)))).Status;

    private ulong Acquire(string owner, int permits = LockValue.SharedPermits, string name = "lock")
    {
        var answer = LockClaimResult.Read(new CommandResult(AcquireLock(owner, name, permits)));
        Assert.Equal(LockClaimStatus.Holding, answer.Status);
        return answer.Token;
    }

    private byte[] AcquireLock(string owner, string name, int permits = LockValue.SharedPermits) =>
        _group.Apply(into => AcquireLockCommand.Encode(into, Encoding.UTF8.GetBytes(name), Encoding.UTF8.GetBytes(owner), TimeToLive, wait: false,
            permits, LockValue.SharedPermits));

    private void Release(string owner) => _group.Apply(into => ReleaseLockCommand.Encode(into, "lock"u8, Encoding.UTF8.GetBytes(owner)));

    private string Get(string key) => Encoding.UTF8.GetString(new CommandResult(_group.Query(into =>
        GetCommand.Encode(into, Encoding.UTF8.GetBytes(key)))).Value);
}
