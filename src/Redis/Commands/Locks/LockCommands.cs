using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Locks;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>LOCK.ACQUIRE, LOCK.RENEW, LOCK.RELEASE, LOCK.INFO, LOCK.GUARD and LOCK.UNGUARD.</summary>
internal static class LockCommands
{
    public const string WrongTime = "ERR the time to live must be 100 to 86400000 milliseconds";
    public const string NoName = "ERR the name of the lock is empty; it must have 1 byte or more";
    private const string WrongOwner = "ERR the owner must have 1 to 256 bytes";
    private const uint MinTimeToLive = 100;
    private const int MaxPermits = 1_000_000;
    private const double MaxExtraTimeout = 60e9;

    /// <summary>The fencing token, or null if the owner does not hold the lock.</summary>
    public static readonly ReplyFormat TokenOrNull = static (RespSession s, RespOperation operation, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.ConditionFailed)
            s.Writer.Error("ERR " + LockRefusal.Read(result).Describe("the lock"));
        else if (result.Status == ResultStatus.Deadlock)
            s.Writer.Error(Replies.DescribeDeadlock(result, s.Server.Executor.TimeOf(operation.Group)));
        else if (result.Status == ResultStatus.NotFound)
            s.Writer.Null();
        else if (result.Status == ResultStatus.NotYet || !Replies.TryWriteError(s, result))
            WriteToken(s, LockClaimResult.Read(result));
        return true;
    };

    /// <summary>
    /// Runs step by step until the lock is granted or the time is over: it waits for the claim, renews it, and finally
    /// releases it.
    /// </summary>
    private static readonly ReplyFormat TokenAfterWait =
        static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var wait = (LockWait)plan.State!;
        var result = results.Overall;
        if (wait.IsReleasing && s.IsServerStopping && s.Server.Clock.GetElapsedTime(wait.StartedAt) < wait.MaxWait
            && result.Status is (ResultStatus.Ok or ResultStatus.NotFound or ResultStatus.NotYet))
        {
            // Null would mean that the lock was not free during the whole time.
            results.Next();
            s.Writer.Error("CLUSTERDOWN the wait for the lock ended because this node is stopping; the claim was released; retry at another node");
            return true;
        }

        if (wait.IsReleasing || result.Status is not (ResultStatus.Ok or ResultStatus.NotYet))
            return TokenOrNull(s, operation, plan, ref results);
        var standing = LockClaimResult.Read(result).Status;
        // A client that is disconnecting does not wait.
        var isOver = s.IsDisconnecting || s.Server.Clock.GetElapsedTime(wait.StartedAt) >= wait.MaxWait;
        // A lock that was granted during the wait has to be renewed first, because its time to live has been running.
        if ((standing == LockClaimStatus.Holding && operation.Kind == OperationKind.Write) || (standing == LockClaimStatus.None && isOver))
            return TokenOrNull(s, operation, plan, ref results);
        var renews = standing == LockClaimStatus.Holding
            || s.Server.Clock.GetElapsedTime(wait.RenewedAt).TotalMilliseconds >= Math.Min(wait.TimeToLive, LockValue.WaitingTimeToLive) / 3.0;
        operation.Command.Clear();
        operation.Kind = OperationKind.Write;
        operation.Plan = new ReplyPlan
        {
            Write = TokenAfterWait,
            ResultCount = 1,
            IsExclusive = true,
            State = wait,
            ExtraTimeout = wait.ExtraTimeoutAt(s.Server.Clock),
            PossibleEffect = "the owner may still be granted the lock; release it",
        };
        if (isOver && (standing == LockClaimStatus.Waiting || s.IsDisconnecting))
        {
            wait.IsReleasing = true;
            ReleaseLockCommand.Encode(operation.Command, wait.Name, wait.Owner);
        }
        else if (standing == LockClaimStatus.None)
        {
            // The lock was deleted together with all claims.
            AcquireLockCommand.Encode(operation.Command, wait.Name, wait.Owner, wait.TimeToLive, wait: true, wait.Permits, wait.TotalPermits);
        }
        else if (renews)
        {
            RenewLockCommand.Encode(operation.Command, wait.Name, wait.Owner, wait.TimeToLive);
        }
        else
        {
            operation.Kind = OperationKind.Read;
            AwaitLockCommand.Encode(operation.Command, wait.Name, wait.Owner);
            return false;
        }

        wait.RenewedAt = s.Server.Clock.GetTimestamp();
        return false;
    };

    /// <summary>LOCK.ACQUIRE name owner ttl [WAIT ms] [SHARED | PERMITS n]</summary>
    public static ReplyPlan Acquire(RespSession session, RespArguments a, CommandSink sink)
    {
        if (ReadClaim(a, out var timeToLive) is { } error)
            return ReplyPlan.Fail(error);
        var (wait, permits, of) = (0L, LockValue.SharedPermits, (long)LockValue.SharedPermits);
        for (var i = 4; i < a.Count; i++)
        {
            if (a.Is(i, "SHARED"u8) && of == LockValue.SharedPermits)
                permits = 1;
            else if (i + 1 < a.Count && a.Is(i, "WAIT"u8))
            {
                if (!RespNumbers.TryParse(a[++i], out wait) || wait is < 0 or > AcquireLockCommand.MaxTimeToLive)
                    return ReplyPlan.Fail($"ERR WAIT must be 0 to {AcquireLockCommand.MaxTimeToLive} milliseconds");
            }
            else if (i + 1 < a.Count && a.Is(i, "PERMITS"u8) && permits > 1)
            {
                if (!RespNumbers.TryParse(a[++i], out of) || of is < 1 or > MaxPermits)
                    return ReplyPlan.Fail($"ERR PERMITS must be 1 to {MaxPermits}");
                permits = 1;
            }
            else
            {
                return ReplyPlan.Fail(Replies.Syntax);
            }
        }

        AcquireLockCommand.Encode(sink.BeginCommand(), a[1], a[2], timeToLive, wait > 0, permits, (int)of);
        if (wait == 0)
            return ReplyPlan.Of(TokenOrNull);
        var state = new LockWait(a[1].ToArray(), a[2].ToArray(), timeToLive, TimeSpan.FromMilliseconds(wait), session.Server.Clock.GetTimestamp())
        {
            Permits = permits,
            TotalPermits = (int)of,
        };
        return new ReplyPlan
        {
            Write = TokenAfterWait,
            ResultCount = 1,
            IsExclusive = true,
            State = state,
            ExtraTimeout = state.ExtraTimeoutAt(session.Server.Clock),
        };
    }

    /// <summary>LOCK.RENEW name owner ttl</summary>
    public static ReplyPlan Renew(RespSession session, RespArguments a, CommandSink sink)
    {
        if (ReadClaim(a, out var timeToLive) is { } error)
            return ReplyPlan.Fail(error);
        RenewLockCommand.Encode(sink.BeginCommand(), a[1], a[2], timeToLive);
        return ReplyPlan.Of(TokenOrNull);
    }

    /// <summary>LOCK.RELEASE name owner</summary>
    public static ReplyPlan Release(RespSession session, RespArguments a, CommandSink sink)
    {
        if (a[2].Length is 0 or > AcquireLockCommand.MaxOwnerBytes)
            return ReplyPlan.Fail(WrongOwner);
        ReleaseLockCommand.Encode(sink.BeginCommand(), a[1], a[2]);
        return ReplyPlan.Of(Replies.OneIfExisted);
    }

    /// <summary>LOCK.INFO name: owner, start in Unix milliseconds, remaining milliseconds; null if the lock is free.</summary>
    public static ReplyPlan Info(RespSession session, RespArguments a, CommandSink sink)
    {
        // An owner is never empty, so this reads the lock without a claim.
        AwaitLockCommand.Encode(sink.BeginCommand(), a[1], []);
        return ReplyPlan.Of(static (RespSession s, RespOperation operation, in ReplyPlan _, ref ResultCursor results) =>
        {
            var result = results.Next();
            if (Replies.TryWriteError(s, result))
                return true;
            var answer = LockClaimResult.Read(result);
            if (answer.Holder.IsEmpty)
            {
                s.Writer.Null();
                return true;
            }

            var time = s.Server.Executor.TimeOf(operation.Group);
            s.Writer.Array(3);
            s.Writer.Bulk(answer.Holder);
            s.Writer.Integer(time.ToWall(answer.HeldSince));
            s.Writer.Integer(Math.Max(0, answer.HeldUntil - time.Now));
            return true;
        });
    }

    /// <summary>
    /// LOCK.GUARD prefix name: only writes with the lock's fencing token (<see cref="FencedWrite"/>) may change keys with the
    /// prefix.
    /// </summary>
    public static ReplyPlan Guard(RespSession session, RespArguments a, CommandSink sink)
    {
        if (a[2].IsEmpty)
            return ReplyPlan.Fail(NoName);
        var isTagged = KeyPartitioner.AreColocated(a[1], a[2]);
        if (session.Keys.Partitions > 1 && !isTagged)
            return ReplyPlan.Fail(Replies.ApartFromLock);
        SetGuardCommand.Encode(sink.BeginCommand(), a[1], a[2], isTagged: isTagged);
        return ReplyPlan.Of(Replies.Ok);
    }

    /// <summary>LOCK.UNGUARD prefix: returns 1, or 0 if there was no such guard.</summary>
    public static ReplyPlan Unguard(RespSession session, RespArguments a, CommandSink sink)
    {
        SetGuardCommand.Encode(sink.BeginCommand(), a[1], [], isGuarded: false);
        return ReplyPlan.Of(Replies.OneIfExisted);
    }

    private static void WriteToken(RespSession session, in LockClaimResult answer)
    {
        if (answer.Status == LockClaimStatus.Holding)
            session.Writer.Integer((long)answer.Token);
        else
            session.Writer.Null();
    }

    private static string? ReadClaim(RespArguments a, out uint timeToLive)
    {
        timeToLive = 0;
        if (a[1].IsEmpty)
            return NoName;
        if (a[2].Length is 0 or > AcquireLockCommand.MaxOwnerBytes)
            return WrongOwner;
        return TryReadTime(a[3], out timeToLive) ? null : WrongTime;
    }

    /// <summary>Reads a time to live in milliseconds.</summary>
    public static bool TryReadTime(ReadOnlySpan<byte> text, out uint timeToLive)
    {
        var isTime = RespNumbers.TryParse(text, out var milliseconds)
            && milliseconds is >= MinTimeToLive and <= AcquireLockCommand.MaxTimeToLive;
        timeToLive = isTime ? (uint)milliseconds : 0;
        return isTime;
    }

    public static bool TryReadToken(ReadOnlySpan<byte> text, out ulong token)
    {
        var isToken = RespNumbers.TryParse(text, out var number) && number > 0;
        token = isToken ? (ulong)number : 0;
        return isToken;
    }

    /// <summary>State of a client that waits for a lock.</summary>
    private sealed class LockWait(byte[] name, byte[] owner, uint timeToLive, TimeSpan time, long began)
    {
        public byte[] Name => name;

        public byte[] Owner => owner;

        public uint TimeToLive => timeToLive;

        /// <summary>Number of requested permits.</summary>
        public required int Permits { get; init; }

        public required int TotalPermits { get; init; }

        public TimeSpan MaxWait => time;

        public long StartedAt { get; } = began;

        /// <summary>
        /// Nanoseconds that are added to the request timeout: the rest of the client's time, because a timeout would
        /// end the wait. At most a minute, because the client may be gone.
        /// </summary>
        public long ExtraTimeoutAt(TimeProvider clock) =>
            (long)Math.Clamp((time - clock.GetElapsedTime(StartedAt)).TotalNanoseconds, 0, MaxExtraTimeout);

        public long RenewedAt { get; set; } = began;

        /// <summary>True when the time is over and the claim is being released.</summary>
        public bool IsReleasing { get; set; }
    }
}
