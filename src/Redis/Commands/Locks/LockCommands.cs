using RaftKv.Consensus.Placement;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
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
        var state = new LockWait(a[1].ToArray(), a[2].ToArray(), timeToLive, TimeSpan.FromMilliseconds(wait), session.Server.Clock)
        {
            Permits = permits,
            TotalPermits = (int)of,
        };
        return state.PlanStep();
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
        if (WalkingCommand.IsNeeded(session, sink))
            return new GuardRemoval(a[1].ToArray()).Begin(session.Keys, sink);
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

    /// <summary>A split leaves a guard in both halves. In the half without its keys it would still prevent FLUSHDB.</summary>
    private sealed class GuardRemoval(byte[] prefix) : WalkingCommand
    {
        private bool _hasExisted;

        protected override void EncodeVisit(PooledBuffer into, byte[]? after) => SetGuardCommand.Encode(into, prefix, [], isGuarded: false);

        protected override bool OnVisited(RespSession session, RespOperation operation, CommandResult result)
        {
            _hasExisted |= result.Status == ResultStatus.Ok;
            if (_hasExisted)
                operation.Plan = Plan with { PossibleEffect = "the guard may be removed in some partitions of the tenant only; repeat the command" };
            if (TryVisitNext(operation))
                return false;
            session.Writer.Integer(_hasExisted ? 1 : 0);
            return true;
        }
    }
}
