using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Streams;
using RaftKv.Hosting.Requests;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>Reply formats that several commands share, and error texts.</summary>
internal static class Replies
{
    /// <summary>Code of all errors about a quota of the tenant.</summary>
    public const string QuotaCode = "QUOTA";

    public const string NotAnInteger = "ERR value is not an integer or out of range";
    public const string NotAFloat = "ERR value is not a valid float";
    public const string NotFinite = "ERR increment would produce NaN or Infinity";
    public const string Syntax = "ERR syntax error";
    public const string SameObjects = "ERR source and destination objects are the same";
    public const string NoSuchKey = "ERR no such key";
    public const string WrongType = "WRONGTYPE Operation against a key holding the wrong kind of value";
    public const string NotTogether =
        "CROSSSLOT Inside MULTI a key cannot be renamed or copied to another partition of the tenant; give both keys the same {tag}. "
        + "Nothing was changed";
    public const string KeysApart =
        "CROSSSLOT The keys of this command are in different partitions of the tenant; give them the same {tag}. Nothing was changed";
    public const string ApartFromLease =
        "CROSSSLOT A key that ends with a lease must be in the partition of the lease, and the lease must have a single holder; give both "
        + "the same {tag}. Nothing was changed";
    public const string ApartFromLock =
        "CROSSSLOT The guarded keys and the lock may be in different partitions of the tenant; give both the same {tag}";
    public const string ApartWithLock =
        "CROSSSLOT With LOCK.WITH the lock and both keys must be in one partition of the tenant; give them the same {tag}";
    public const string NotTogetherInExec =
        "CROSSSLOT Commands without keys concern all partitions of the tenant, and cannot be in a transaction; nothing was changed";
    public const string SeveralDatabasesInExec =
        "ERR A transaction over several databases cannot have commands without keys, such as DBSIZE or FLUSHDB; nothing was changed";
    public const string NotAuthenticated = "NOAUTH Authentication required.";
    public const string TooManyLogins =
        "ERR too many wrong passwords came from this address; try again in a second. Clients whose token was used lately are not affected";
    public const string HelloNotAuthenticated =
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be "
        + "used to authenticate the client and select the RESP protocol version at the same time";
    public const string TooLong = "ERR string exceeds maximum allowed size (proto-max-bulk-len)";

    /// <summary>Reads the number of a database. Returns an error text, or null.</summary>
    public static string? ReadDatabase(ReadOnlySpan<byte> argument, out int database)
    {
        database = 0;
        if (!RespNumbers.TryParse(argument, out var number))
            return NotAnInteger;
        if (number is < int.MinValue or > int.MaxValue)
            return "ERR value is out of range, value must between -2147483648 and 2147483647";
        database = (int)number;
        return database is >= 0 and < TenantDatabase.Count ? null : "ERR DB index is out of range";
    }

    public static readonly ReplyFormat Ok = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        // The reply is the first failure, if there is one.
        for (var i = 1; i < plan.ResultCount; i++)
        {
            var next = results.Next();
            if (result.Status == ResultStatus.Ok)
                result = next;
        }
        if (!TryWriteError(s, result))
            s.Writer.Ok();
        return true;
    };

    public static readonly ReplyFormat Number = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (!TryWriteError(s, result))
            s.Writer.Integer(result.Number);
        return true;
    };

    /// <summary>OK, or null if the condition did not hold.</summary>
    public static readonly ReplyFormat OkOrNull = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.ConditionFailed)
            s.Writer.Null();
        else if (!TryWriteError(s, result))
            s.Writer.Ok();
        return true;
    };

    /// <summary>1, or 0 if the condition did not hold.</summary>
    public static readonly ReplyFormat OneOrZero = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.ConditionFailed)
            s.Writer.Integer(0);
        else if (!TryWriteError(s, result))
            s.Writer.Integer(1);
        return true;
    };

    /// <summary>1, or 0 if the lock, lease or guard did not exist.</summary>
    public static readonly ReplyFormat OneIfExisted = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotFound || !TryWriteError(s, result))
            s.Writer.Integer(result.Status == ResultStatus.Ok ? 1 : 0);
        return true;
    };

    /// <summary>The previous value, whether the write took place or not.</summary>
    public static readonly ReplyFormat OldValue = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status is not (ResultStatus.Ok or ResultStatus.ConditionFailed))
            TryWriteError(s, result);
        else if (result.OldExisted)
            s.Writer.Bulk(result.OldValue);
        else
            s.Writer.Null();
        return true;
    };

    /// <summary>The value of a record, or null.</summary>
    public static readonly ReplyFormat Value = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotFound)
            s.Writer.Null();
        else if (!TryWriteError(s, result))
            s.Writer.Bulk(result.Value);
        return true;
    };

    /// <summary>Values of several records. As in Redis, values of other kinds, such as locks, are null.</summary>
    public static readonly ReplyFormat Values = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        s.Writer.Array(plan.ResultCount);
        for (var i = 0; i < plan.ResultCount; i++)
        {
            var result = results.Next();
            if (result.Status is ResultStatus.NotFound or ResultStatus.WrongKind)
                s.Writer.Null();
            else if (!TryWriteError(s, result))
                s.Writer.Bulk(result.Value);
        }

        return true;
    };

    /// <summary>Number of records that exist.</summary>
    public static readonly ReplyFormat CountFound = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var found = 0;
        for (var i = 0; i < plan.ResultCount; i++)
            found += results.Next().Status == ResultStatus.Ok ? 1 : 0;
        s.Writer.Integer(found);
        return true;
    };

    public static readonly ReplyFormat Record = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (result.Status == ResultStatus.NotFound || !TryWriteError(s, result))
            plan.Record!(s, plan, RecordView.Of(results.Group, result));
        return true;
    };

    /// <summary>Like <see cref="Record"/>, for a read of the header. Such a read finds every kind, so locks are refused here.</summary>
    public static readonly ReplyFormat Header = static (RespSession s, RespOperation o, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var ahead = results;
        var result = ahead.Next();
        if (result.Status != ResultStatus.Ok || result.ValueKind.AllowsKeyCommands(FeatureLevel.Current))
            return Record(s, o, plan, ref results);
        results = ahead;
        s.Writer.Error(WrongType);
        return true;
    };

    /// <summary>Creates the format of a command that reads a collection. An absent key is an empty collection.</summary>
    public static ReplyFormat OfCollection(CollectionFormat write) => (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (!TryWriteError(s, result))
            write(s, plan, new CollectionResult(result));
        return true;
    };

    /// <summary>Writes an error and returns true if the command failed.</summary>
    public static bool TryWriteError(RespSession session, CommandResult result)
    {
        if (result.Status == ResultStatus.Ok)
            return false;
        session.Writer.Error(Describe(result));
        return true;
    }

    /// <summary>True for a status that has the same meaning for all commands.</summary>
    public static bool IsRefusal(ResultStatus status) =>
        status is ResultStatus.UnknownSession or ResultStatus.Forgotten or ResultStatus.Cancelled or ResultStatus.Malformed
            or ResultStatus.LimitExceeded or ResultStatus.Skipped or ResultStatus.Moved or ResultStatus.DifferentPartitions
            or ResultStatus.StaleToken;

    /// <summary>Describes a refusal when other parts of the command were executed.</summary>
    public static string PartlyDone(string refusal, string done)
    {
        var reason = refusal.Replace(" Nothing was changed.", "", StringComparison.Ordinal);
        return $"{reason}{(reason.EndsWith('.') ? "" : ".")} {done}: a transaction cannot undo single commands while the cluster is being upgraded.";
    }

    public static string PatternTooLong(int length) => $"ERR the pattern has {length} bytes; the limit is {GlobPattern.MaxBytes} bytes";

    /// <summary>Describes the cycle in a result with <see cref="ResultStatus.Deadlock"/>, with dates of the wall clocks.</summary>
    public static string DescribeDeadlock(CommandResult result, GroupTime time) =>
        "DEADLOCK " + LockCycle.Describe(LockCycle.Read(result), since => $"{DateTimeOffset.FromUnixTimeMilliseconds(time.ToWall(since)):O}");

    public static string Describe(CommandResult result) => result.Status switch
    {
        ResultStatus.NotFound => NoSuchKey,
        ResultStatus.ConditionFailed => "ERR a condition did not hold; nothing was changed",
        ResultStatus.NotAnInteger => NotAnInteger,
        ResultStatus.NotAFloat => NotAFloat,
        ResultStatus.Overflow => "ERR increment or decrement would overflow",
        ResultStatus.TooLarge => TooLong,
        ResultStatus.UnknownSession => "TRYAGAIN the session of the node has expired; the command was not applied",
        ResultStatus.Forgotten => "UNKNOWN the request is too old to know whether it was applied; this attempt was not applied",
        ResultStatus.Cancelled => "ERR the request was cancelled and will never be applied",
        ResultStatus.LimitExceeded when result.IsMemoryShortage => RefusalTable.NoMemoryInGroup.ToRedisError(),
        ResultStatus.LimitExceeded => "ERR " + CommandLimits.Describe(result.Ceiling),
        ResultStatus.WrongKind => WrongType,
        ResultStatus.Moved => "TRYAGAIN the keys are being moved, or their tenant was dropped; nothing was changed",
        ResultStatus.DifferentPartitions => result.Body is [2] ? ApartFromLock : result.Body.IsEmpty ? NotTogether : ApartFromLease,
        ResultStatus.QuotaExceeded => $"{QuotaCode} {PartitionQuota.Describe(result.Quota, result.QuotaLimit)} Nothing was changed.",
        ResultStatus.Deadlock => DescribeDeadlock(result, default),
        ResultStatus.StaleToken when TokenRefusal.Read(result) is { IsOfRecordSet: true } refusal => $"ERR {refusal.Describe()} Nothing was changed.",
        ResultStatus.StaleToken => $"STALETOKEN {TokenRefusal.Read(result).Describe()} Nothing was changed.",
        ResultStatus.StreamRefused => StreamErrors.OfRead(new StreamRefusal(result)),
        ResultStatus.Skipped => "ERR the command could not be applied because of a defect and was skipped by an operator; nothing was changed",
        _ => "ERR the cluster does not support this command; nothing was changed",
    };
}
