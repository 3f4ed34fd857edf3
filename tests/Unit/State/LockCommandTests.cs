using RaftKv.Engine.Buffers;
using System.Text;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Lock commands, and locks that expire.</summary>
public sealed class LockCommandTests : IDisposable
{
    private const uint TimeToLive = 10_000;

    private readonly CommandDriver _group = new(1);

    public void Dispose() => _group.Dispose();

    [Theory]
    [InlineData("a", 9_000, 9_000, LockClaimStatus.Holding)]
    [InlineData("a", 9_000, 10_001, LockClaimStatus.None)]
    [InlineData("a", 10_001, 0, LockClaimStatus.None)]
    [InlineData("b", 9_000, 9_000, LockClaimStatus.None)]
    public void A_node_keeps_only_the_named_claim_while_it_lives_and_for_its_own_time(string owner, int before, int after, LockClaimStatus status)
    {
        _group.Apply(into => Engine.State.Commands.Control.SetFeatureLevelCommand.Encode(into, KeepClaimsCommand.Level));
        Acquire("a");
        _group.Time += before;
        _group.Apply(into => KeepClaimsCommand.Encode(into, [new([.. "lock"u8], Encoding.UTF8.GetBytes(owner), 0, 100 * TimeToLive)]));
        _group.Time += after;
        Assert.Equal((status, LockClaimStatus.None), (Renew("a"), Renew("b")));
    }

    [Theory]
    [InlineData("a", "gone")]
    [InlineData("gone", "a")]
    public void A_node_keeps_a_claim_beside_a_missing_claim_of_the_same_lock(string first, string second)
    {
        _group.Apply(static into => SetFeatureLevelCommand.Encode(into, KeepClaimsCommand.Level));
        Acquire("a");
        _group.Time += 9_000;
        _group.Apply(into => KeepClaimsCommand.Encode(into, [ClaimOf(first), ClaimOf(second)]));
        _group.Time += 9_000;
        Assert.Equal(LockClaimStatus.Holding, Renew("a"));

        static KeptClaim ClaimOf(string owner) => new([.. "lock"u8], Encoding.UTF8.GetBytes(owner), 0, TimeToLive);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public void A_late_withdrawal_leaves_the_next_call_of_the_owner_one_acquisition(bool hasEnded, bool isGranted)
    {
        var revision = QueueBehindHolder();
        if (hasEnded)
            Release("b");
        Acquire("b", wait: true);
        if (isGranted)
            Release("a");
        var result = new CommandResult(_group.Apply(into => WithdrawClaimCommand.Encode(into, "lock"u8, "b"u8, revision)));
        Assert.Equal((hasEnded ? ResultStatus.NotFound : ResultStatus.Ok, 1), (result.Status, LockClaimResult.Read(result).Depth));
        Assert.Equal(isGranted ? LockClaimStatus.Holding : LockClaimStatus.Waiting, Standing("b"));
    }

    [Fact]
    public void A_late_withdrawal_does_not_end_a_later_grant_without_a_wait()
    {
        var revision = QueueBehindHolder();
        _group.Time += TimeToLive + 1;
        Acquire("b");
        Assert.Equal(LockClaimStatus.Holding, Read(_group.Apply(into => WithdrawClaimCommand.Encode(into, "lock"u8, "b"u8, revision))));
    }

    [Fact]
    public void A_list_of_locks_has_the_form_that_older_clients_read()
    {
        QueueBehindHolder();
        var page = new CommandResult(_group.Query(static into => ScanCommand.Encode(into, [], [], false, [], 1, 1_000, locks: true))).Scan;
        Assert.True(page.MoveNext());
        Assert.Equal(0UL, Assert.Single(LockValue.Read(page.Value).Waiters).QueuedRevision);
    }

    [Fact]
    public void A_lock_is_granted_in_the_order_of_requests()
    {
        Assert.Equal(LockClaimStatus.Holding, Acquire("a", wait: true));
        Assert.Equal(LockClaimStatus.Waiting, Acquire("b", wait: true));
        Assert.Equal(LockClaimStatus.Waiting, Acquire("c", wait: true, permits: 1));
        Assert.Equal(LockClaimStatus.None, Acquire("d", permits: 1));
        Assert.Equal(ResultStatus.NotYet, StatusOf("b"));
        Release("a");
        Assert.Equal(ResultStatus.Ok, StatusOf("b"));
        Assert.Equal(ResultStatus.NotYet, StatusOf("c"));
        Release("b");
        Assert.Equal(LockClaimStatus.Holding, Standing("c"));
        // Readers share the lock, and no later reader overtakes a waiting writer.
        Assert.Equal(LockClaimStatus.Holding, Acquire("d", permits: 1));
        Assert.Equal(LockClaimStatus.Waiting, Acquire("writer", wait: true));
        Assert.Equal(LockClaimStatus.None, Acquire("e", permits: 1));
        Assert.Equal(LockClaimStatus.Holding, Acquire("d", permits: 1));
        Release("c");
        Release("d");
        Assert.Equal(ResultStatus.NotYet, StatusOf("writer"));
        Release("d");
        Assert.Equal(LockClaimStatus.Holding, Standing("writer"));
        Release("writer");
        Assert.Equal(0, new CommandResult(_group.Query(CountCommand.Encode)).Number);
    }

    /// <summary>
    /// The in-memory state copies the value. Decoding all claims again would allocate twice as much in addition.
    /// </summary>
    [Fact]
    public void An_entry_on_a_lock_with_many_claims_does_not_decode_it_again()
    {
        for (var i = 0; i < 900; i++)
            Acquire($"owner {i}", wait: true);
        var before = GC.GetAllocatedBytesForCurrentThread();
        for (var i = 0; i < 100; i++)
            Renew($"owner {i}");
        var allocated = (GC.GetAllocatedBytesForCurrentThread() - before) / 100;
        Assert.InRange(allocated, 0, 2 * _group.State.GetValueLength(Keyspace.User, "lock"u8));

        // A cached lock is not used after another entry has changed it.
        _group.Apply(into => DeleteCommand.Encode(into, "lock"u8));
        Assert.Equal(LockClaimStatus.Holding, Acquire("another"));
    }

    /// <summary>The record's expiry time makes the leader propose an entry, which grants the lock to the next owner.</summary>
    [Fact]
    public void An_expired_lock_is_granted_to_the_next_waiting_owner()
    {
        Acquire("a", wait: true);
        Acquire("b", wait: true);
        _group.Time += 9_000;
        Renew("b");
        _group.Time += 1_000;
        Expire();
        Assert.Equal(LockClaimStatus.Holding, Standing("a"));
        _group.Time += 1;
        Expire();
        Assert.Equal(LockClaimStatus.None, Standing("a"));
        Assert.Equal(LockClaimStatus.Holding, Standing("b"));
        Assert.Equal(LockClaimStatus.None, Renew("a"));
        _group.Time += TimeToLive + 1;
        Assert.Equal(LockClaimStatus.Holding, Acquire("c"));
    }

    /// <summary>A waiting client renews its claim only every 200 ms. Replicas of earlier programs drop the claim.</summary>
    [Theory]
    [InlineData(2, LockClaimStatus.None)]
    [InlineData(3, LockClaimStatus.Holding)]
    public void A_waiting_owner_with_a_short_time_to_live_keeps_its_place_for_a_second(int level, LockClaimStatus status)
    {
        _group.Apply(into => SetFeatureLevelCommand.Encode(into, level));
        Acquire("a");
        _group.Apply(into => AcquireLockCommand.Encode(into, "lock"u8, "b"u8, 100, wait: true, LockValue.SharedPermits, LockValue.SharedPermits));
        Acquire("c", wait: true);
        _group.Time += 1_000;
        _group.Apply(into => RenewLockCommand.Encode(into, "lock"u8, "b"u8, 100));
        _group.Time += 1_000;
        Release("a");
        Assert.Equal(status, Standing("b"));

        // The lock itself lives no longer.
        _group.Time += 101;
        Expire();
        Assert.Equal(LockClaimStatus.Holding, Standing("c"));
    }

    [Fact]
    public void A_move_leaves_a_waiting_owner_a_second_for_its_renewal()
    {
        var value = new LockValue();
        value.Holders.Add(new LockClaim([1]) { TimeToLive = 100 });
        value.Waiters.Add(new LockClaim([2]) { TimeToLive = 100 });
        using PooledBuffer stored = new(), moved = new();
        value.Write(stored);
        LockValue.Shift(stored.Span, by: 0, moved, renewedAt: 5_000);
        value = LockValue.Read(moved.Span);
        Assert.Equal((5_100, 6_000), (value.Holders[0].Deadline, value.Waiters[0].Deadline));
    }

    /// <summary>An owner may acquire a lock for a long time and renew it for a short one. The later end counts.</summary>
    [Fact]
    public void A_shorter_renewal_never_ends_a_lock_earlier()
    {
        Acquire("a");
        var token = LockClaimResult.Read(new CommandResult(_group.Apply(into => RenewLockCommand.Encode(into, "lock"u8, "a"u8, 1)))).Token;
        _group.Apply(into => RenewLockCommand.Encode(into, "lock"u8, token, 1));
        _group.Apply(into => AcquireLockCommand.Encode(into, "lock"u8, "a"u8, 1, wait: false, LockValue.SharedPermits, LockValue.SharedPermits));
        _group.Apply(into =>
        {
            RenewLocksCommand.EncodeEmpty(into);
            RenewLocksCommand.Add(into, 0, "lock"u8, "a"u8, token, 1);
        });
        _group.Time += TimeToLive;
        Expire();
        Assert.Equal(LockClaimStatus.Holding, Standing("a"));
        _group.Time++;
        Expire();
        Assert.Equal(LockClaimStatus.None, Standing("a"));
    }

    /// <summary>A lock with ten seconds left still has them after an hour without a leader.</summary>
    [Fact]
    public void A_lock_does_not_expire_while_the_group_has_no_leader()
    {
        Acquire("a", wait: true);
        _group.Time += 3_600_000;
        _group.Term++;
        _group.Apply(into => NoteOutageCommand.Encode(into, 3_600_000));
        // A repeated command has no effect: a term can report its outage once.
        _group.Apply(into => NoteOutageCommand.Encode(into, 3_600_000));
        Expire();
        Assert.Equal(LockClaimStatus.Holding, Standing("a"));
        _group.Time += TimeToLive;
        Expire();
        Assert.Equal(LockClaimStatus.Holding, Standing("a"));
        _group.Time++;
        Expire();
        Assert.Equal(LockClaimStatus.None, Standing("a"));
    }

    /// <summary>
    /// A paused leader reports the pause in its own term. A false report extends a lock at most by the time without applied
    /// entries.
    /// </summary>
    [Fact]
    public void A_lock_does_not_expire_while_the_leader_is_paused()
    {
        Acquire("a", wait: true);
        _group.Time += 3_600_000;
        _group.Apply(into => NoteOutageCommand.Encode(into, 3_600_000));
        _group.Apply(into => NoteOutageCommand.Encode(into, 3_600_000));
        Expire();
        Assert.Equal(LockClaimStatus.Holding, Standing("a"));
        _group.Time += TimeToLive + 1;
        Expire();
        Assert.Equal(LockClaimStatus.None, Standing("a"));
    }

    /// <summary>Ten holders within a millisecond.</summary>
    [Fact]
    public void Each_holder_has_a_greater_token()
    {
        var last = 0UL;
        Acquire("0", wait: true);
        for (var i = 0; i < 10; i++)
        {
            Acquire($"{i + 1}", wait: true);
            var token = LockClaimResult.Read(new CommandResult(_group.Query(into =>
                AwaitLockCommand.Encode(into, "lock"u8, Encoding.UTF8.GetBytes($"{i}"))))).Token;
            Assert.True(token > last, $"{token} comes after {last}");
            last = token;
            Release($"{i}");
        }
    }

    /// <summary>Otherwise an owner with a shared claim would learn that its lock is exclusive.</summary>
    [Fact]
    public void An_owner_has_one_waiting_claim_and_an_attempt_without_waiting_adds_none()
    {
        Acquire("b");
        Assert.Equal(LockClaimStatus.Waiting, Acquire("a", wait: true, permits: 1));
        Assert.Equal(ResultStatus.ConditionFailed,
            new CommandResult(_group.Apply(into => AcquireLockCommand.Encode(into, "lock"u8, "a"u8, TimeToLive, wait: true, LockValue.SharedPermits,
            LockValue.SharedPermits))).Status);
        Assert.Equal(LockClaimStatus.None, Acquire("a", permits: 1));
        Release("b");
        Assert.Equal(LockClaimStatus.Holding, Standing("a"));
        Release("a");
        Assert.Equal(LockClaimStatus.None, Standing("a"));
    }

    [Fact]
    public void An_owner_can_reacquire_a_lock_that_has_the_maximum_number_of_claims()
    {
        for (var i = 0; i < LockValue.MaxClaims; i++)
            Acquire($"{i}", permits: 1);
        Assert.Equal(ResultStatus.ConditionFailed,
            new CommandResult(_group.Apply(into => AcquireLockCommand.Encode(into, "lock"u8, "another"u8, TimeToLive, wait: false, 1,
            LockValue.SharedPermits))).Status);
        Assert.Equal(LockClaimStatus.Holding, Acquire("7", permits: 1));
    }

    /// <summary>A thousand waiting owners query and renew their claims several times a second.</summary>
    [Fact]
    public void Queries_and_changes_of_a_lock_stay_cheap_with_many_waiting_owners()
    {
        const int BytesPerClaim = 150;
        for (var i = 0; i < LockValue.MaxClaims; i++)
            Acquire($"{i}", wait: true);
        Assert.Equal(ResultStatus.NotYet, StatusOf("999"));
        Assert.InRange(Allocations.Of(() => StatusOf("999")), 0, 2_000);
        Assert.InRange(Allocations.Of(() => Standing("")), 0, 2_000);
        Renew("999");
        Assert.InRange(Allocations.Of(() => Renew("999")), 0, BytesPerClaim * LockValue.MaxClaims);
    }

    [Fact]
    public void Clearing_a_partition_ends_a_lock_and_a_snapshot_keeps_it()
    {
        Acquire("a", wait: true);
        Acquire("b", wait: true);
        _group.MoveBySnapshot();
        Assert.Equal(LockClaimStatus.Holding, Standing("a"));
        Release("a");
        Assert.Equal(LockClaimStatus.Holding, Standing("b"));
        _group.Apply(ClearCommand.Encode);
        Assert.Equal(LockClaimStatus.None, Standing("b"));
    }

    [Theory]
    [InlineData(0u, 1, 1)]
    [InlineData(100u, 0, 1)]
    [InlineData(100u, 2, 1)]
    [InlineData(86_400_001u, 1, 1)]
    public void Lock_commands_with_invalid_values_are_malformed(uint timeToLive, int permits, int of) =>
        Assert.Equal(ResultStatus.Malformed, new CommandResult(_group.Apply(into =>
            AcquireLockCommand.Encode(into, "lock"u8, "a"u8, timeToLive, wait: false, permits, of))).Status);

    private LockClaimStatus Acquire(string owner, bool wait = false, int permits = LockValue.SharedPermits) =>
        Read(_group.Apply(into => AcquireLockCommand.Encode(into, "lock"u8, Encoding.UTF8.GetBytes(owner), TimeToLive, wait, permits,
            LockValue.SharedPermits)));

    /// <summary>Lets owner b wait for owner a, and returns the revision of that request.</summary>
    private ulong QueueBehindHolder()
    {
        _group.Apply(static into => SetFeatureLevelCommand.Encode(into, WithdrawClaimCommand.Level));
        Acquire("a");
        return new CommandResult(_group.Apply(static into =>
            AcquireLockCommand.Encode(into, "lock"u8, "b"u8, TimeToLive, wait: true, LockValue.SharedPermits, LockValue.SharedPermits))).Revision;
    }

    private LockClaimStatus Renew(string owner) =>
        Read(_group.Apply(into => RenewLockCommand.Encode(into, "lock"u8, Encoding.UTF8.GetBytes(owner), TimeToLive)));

    /// <summary>A transaction holds a lock by its name.</summary>
    [Fact]
    public void Every_command_names_its_lock()
    {
        Assert.Equal("lock", NameIn(CommandKind.AcquireLock, into => AcquireLockCommand.Encode(into, "lock"u8, "x"u8, 1, wait: false)));
        Assert.Equal("lock", NameIn(CommandKind.RenewLock, into => RenewLockCommand.Encode(into, "lock"u8, "x"u8, 1)));
        Assert.Equal("lock", NameIn(CommandKind.RenewLock, into => RenewLockCommand.Encode(into, "lock"u8, 7, 1)));
        Assert.Equal("lock", NameIn(CommandKind.ReleaseLock, into => ReleaseLockCommand.Encode(into, "lock"u8, "x"u8, completely: true)));
        Assert.Equal("lock", NameIn(CommandKind.ReleaseLock, into => ReleaseLockCommand.Encode(into, "lock"u8, "x"u8, 7)));
        Assert.Equal("lock", NameIn(CommandKind.ReleaseLock, into => ReleaseLockCommand.Encode(into, "lock"u8, 7)));
    }

    private static string NameIn(CommandKind kind, Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        var names = new List<string>();
        foreach (var name in CommandTable.ReadKeys(kind, command.Span[CommandEnvelope.Size..]))
            names.Add(Encoding.UTF8.GetString(name));
        return Assert.Single(names);
    }

    private void Release(string owner) => Assert.Equal(ResultStatus.Ok,
        new CommandResult(_group.Apply(into => ReleaseLockCommand.Encode(into, "lock"u8, Encoding.UTF8.GetBytes(owner)))).Status);

    private LockClaimStatus Standing(string owner) =>
        Read(_group.Query(into => AwaitLockCommand.Encode(into, "lock"u8, Encoding.UTF8.GetBytes(owner))));

    private ResultStatus StatusOf(string owner) =>
        new CommandResult(_group.Query(into => AwaitLockCommand.Encode(into, "lock"u8, Encoding.UTF8.GetBytes(owner)))).Status;

    private void Expire() => _group.Apply(into => ExpireDueCommand.Encode(into, 100));

    private static LockClaimStatus Read(byte[] result) => LockClaimResult.Read(new CommandResult(result)).Status;
}
