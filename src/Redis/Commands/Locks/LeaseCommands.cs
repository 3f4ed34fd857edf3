using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// LEASE.GRANT, LEASE.KEEPALIVE, LEASE.REVOKE, LEASE.SET and LEASE.LIST. A lease is a lock that only its fencing token
/// identifies.
/// </summary>
internal static class LeaseCommands
{
    private const string WrongToken = "ERR the token must be a number above 0 that LEASE.GRANT returned";
    private const uint PageCount = 1_000, PageBytes = 1 << 20;

    private static readonly ReplyFormat OneIfHeld = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (!Replies.TryWriteError(s, result))
            s.Writer.Integer(LockClaimResult.Read(result).Status == LockClaimStatus.Holding ? 1 : 0);
        return true;
    };

    /// <summary>LEASE.GRANT name ttl: returns the token; null if a lease or lock with this name exists.</summary>
    public static ReplyPlan Grant(RespSession session, RespArguments a, CommandSink sink)
    {
        if (a[1].IsEmpty)
            return ReplyPlan.Fail(LockCommands.NoName);
        if (!LockCommands.TryReadTime(a[2], out var timeToLive))
            return ReplyPlan.Fail(LockCommands.WrongTime);
        AcquireLockCommand.Encode(sink.BeginCommand(), a[1], Encoding.ASCII.GetBytes($"lease-{Guid.NewGuid():N}"), timeToLive, wait: false,
            LockValue.SharedPermits, LockValue.SharedPermits);
        return ReplyPlan.Of(LockCommands.TokenOrNull);
    }

    /// <summary>LEASE.KEEPALIVE name token ttl: returns 1, or 0 if the lease has ended.</summary>
    public static ReplyPlan KeepAlive(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!LockCommands.TryReadToken(a[2], out var token))
            return ReplyPlan.Fail(WrongToken);
        if (!LockCommands.TryReadTime(a[3], out var timeToLive))
            return ReplyPlan.Fail(LockCommands.WrongTime);
        RenewLockCommand.Encode(sink.BeginCommand(), a[1], token, timeToLive);
        return ReplyPlan.Of(OneIfHeld);
    }

    /// <summary>LEASE.REVOKE name token: returns 1, or 0 if the lease had ended.</summary>
    public static ReplyPlan Revoke(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!LockCommands.TryReadToken(a[2], out var token))
            return ReplyPlan.Fail(WrongToken);
        ReleaseLockCommand.Encode(sink.BeginCommand(), a[1], token);
        return ReplyPlan.Of(Replies.OneIfExisted);
    }

    /// <summary>
    /// LEASE.SET name token key value: writes a key that ends with the lease; STALETOKEN if the lease has ended.
    /// </summary>
    public static ReplyPlan Set(RespSession session, RespArguments a, CommandSink sink)
    {
        if (!LockCommands.TryReadToken(a[2], out var token))
            return ReplyPlan.Fail(WrongToken);
        PutCommand.Encode(sink.BeginCommand(), a[3], a[4], expiry: Expiry.WithLease(LeaseMark.Of(a[1], token)));
        sink.AddCondition(a[1], token | BatchCommand.LockFlag);
        return ReplyPlan.Of(Replies.Ok);
    }

    /// <summary>LEASE.LIST: name, token and time to live of each lease and of each lock with a single holder.</summary>
    public static ReplyPlan List(RespSession session, RespArguments a, CommandSink sink) => new LeaseList(new()).Begin(session.Keys, sink);

    /// <param name="found">Receives the leases, encoded as RESP.</param>
    private sealed class LeaseList(PooledBuffer found) : WalkingCommand
    {
        private int _count;

        public override long Bytes => found.Capacity;

        protected override bool IsExclusive => false;

        protected override void EncodeVisit(PooledBuffer into, byte[]? after) =>
            ScanCommand.Encode(into, [], after, after is not null, [], PageCount, PageBytes, locks: true);

        protected override bool OnVisited(RespSession session, RespOperation operation, CommandResult result)
        {
            var collector = new RespWriter(found);
            for (var page = result.Scan; page.MoveNext();)
            {
                var value = LockValue.Read(page.Value);
                if (value.Holders is not [var claim] || claim.Permits != value.Permits)
                    continue;
                collector.Array(3);
                collector.Bulk(page.Key);
                collector.Integer((long)claim.Token);
                collector.Integer(claim.TimeToLive);
                _count++;
            }

            if (found.Length > CommandLimits.ResultCeiling)
                return OnFailed(session, operation, $"ERR the list of leases exceeds the limit of {CommandLimits.ResultCeiling} bytes");

            if (TryReadNextPage(operation, result))
                return false;
            session.Writer.Array(_count);
            session.Writer.Raw(found.Span);
            found.Dispose();
            return true;
        }

        protected override bool OnFailed(RespSession session, RespOperation operation, string error)
        {
            found.Dispose();
            return base.OnFailed(session, operation, error);
        }
    }
}
