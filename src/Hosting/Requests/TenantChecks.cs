using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Partitions;
using DeadlockException = RaftKv.Hosting.Locks.DeadlockException;
using LockToken = RaftKv.Hosting.Locks.LockToken;
using StaleFencingTokenException = RaftKv.Hosting.Locks.StaleFencingTokenException;

namespace RaftKv.Hosting.Requests;

/// <summary>Checks arguments before a request, and converts refusals of the cluster to exceptions.</summary>
/// <remarks>
/// Invariant: arguments are checked and copied on the caller's thread, so none of them can throw on a shard's thread:
/// <c>TenantMisuseTests</c>, <c>EmbeddedFuzzTests</c>.
/// </remarks>
internal static class TenantChecks
{
    public static void Key(CommandLimits limits, int length)
    {
        if (limits.CheckKey(length) is { } sentence)
            throw new TooLongException(sentence);
    }

    /// <summary>A bound is not stored, and can be longer than a key. So only the ceiling applies.</summary>
    public static void Bounds(KeyRange range) => Key(CommandLimits.Default, Math.Max(range.From.Length, range.End.Length));

    public static void Value(CommandLimits limits, int length)
    {
        if (limits.CheckValue(length) is { } sentence)
            throw new TooLongException(sentence);
    }

    /// <summary>Checks the length of an encoded command.</summary>
    public static void Command(int length)
    {
        if (length > CommandLimits.CommandCeiling)
            throw new LimitExceededException(CommandLimits.Describe(CeilingKind.Command));
    }

    public static PutCondition Condition(in WriteOptions options) => options.Condition switch
    {
        WriteCondition.IfAbsent => PutCondition.IfAbsent,
        WriteCondition.IfPresent => PutCondition.IfPresent,
        _ => PutCondition.None,
    };

    public static Expiry Expiry(in WriteOptions options)
    {
        if (options.Lease != default)
        {
            return options.ExpiresAfter is null && !options.KeepExpiry
                ? Engine.State.Encoding.Expiry.WithLease(
                    LeaseMark.Of(StrictText.Encode(options.Lease.Lock, nameof(options)), options.Lease.FencingToken))
                : throw new ArgumentException("Lease excludes ExpiresAfter and KeepExpiry.", nameof(options));
        }

        if (options.ExpiresAfter is not { } after)
            return options.KeepExpiry ? Engine.State.Encoding.Expiry.Keep : Engine.State.Encoding.Expiry.None;
        if (options.KeepExpiry)
            throw new ArgumentException("ExpiresAfter and KeepExpiry exclude each other.", nameof(options));
        return Engine.State.Encoding.Expiry.After((long)after.TotalMilliseconds);
    }

    /// <summary>Returns the expiry of an increment, which keeps that of the key by default.</summary>
    public static Expiry ExpiryOrKeep(in WriteOptions options) =>
        options.ExpiresAfter is null && options.Lease == default ? Engine.State.Encoding.Expiry.Keep : Expiry(options);

    /// <summary>Refuses a condition, for operations that do not support it.</summary>
    public static void NoCondition(in WriteOptions options)
    {
        if (options.Condition != WriteCondition.None)
            throw new ArgumentException($"Condition is {options.Condition}, but only puts support conditions.", nameof(options));
    }

    /// <summary>Refuses options that a part of a batch does not support.</summary>
    public static void PartOfBatch(in WriteOptions options)
    {
        if (options.Lock != default)
            throw new ArgumentException(
                "Lock is set on an operation of a batch: call RequireLock on the batch instead.", nameof(options));
        if (options.Timeout is not null)
            throw new ArgumentException("Timeout is set on an operation of a batch: set it in the options of BatchAsync instead.", nameof(options));
    }

    /// <summary>Refuses a lock, for operations that do not support it.</summary>
    public static void NoLock(in RequestOptions options)
    {
        if (options.Lock != default)
            throw new ArgumentException("Lock is set, but this operation does not support it. For a batch, call RequireLock.", nameof(options));
    }

    public static OperationKind Kind(ReadConsistency consistency) =>
        consistency == ReadConsistency.Stale ? OperationKind.StaleRead : OperationKind.Read;

    public static long Nanoseconds(TimeSpan? timeout, TimeSpan otherwise)
    {
        var time = timeout ?? otherwise;
        return time.Ticks > long.MaxValue / 400 ? long.MaxValue / 4 : time.Ticks * TimeSpan.NanosecondsPerTick;
    }

    /// <summary>Throws unless the operation was completed.</summary>
    public static void ThrowUnlessCompleted(Operation operation)
    {
        if (operation.Status == OperationStatus.Completed)
            return;
        var reason = operation.Refusal ?? new(RefusalKind.Overloaded, "no reason was given");
        // A split has separated the keys of a custom command. Another attempt would not help.
        if (operation is { IsPartitionDivided: true, PartitionIndex: null })
            throw KeysApart();
        // A read of several groups can have this status too, and never has an effect.
        throw operation is { Status: OperationStatus.OutcomeUnknown, Kind: OperationKind.Write }
            ? new OutcomeUnknownException($"The outcome of write {operation.Request} is not known: {reason}.", operation.Request)
            : reason.ToException(
                $"{(operation.Route == PartitionRoute.Unknown ? "The groups of its keys" : $"Group {operation.Group}")} could not serve the request, "
                + $"which had no effect: {reason}.");
    }

    /// <summary>Stands for the id of a write that a failed node has not answered. Its real id may still change.</summary>
    public static RequestId LostWrite => new(uint.MaxValue, 0, 0);

    /// <summary>Returns the exception for a call that a failed node has not answered. A question about a write keeps that write's id.</summary>
    public static Exception NoAnswer(Refusal reason, bool isWrite, RequestId about = default) => isWrite
        ? new OutcomeUnknownException($"The outcome of the write is not known: {reason}.", about == default ? LostWrite : about)
        : NotServed(reason);

    /// <summary>Returns the exception for a call that has had no effect.</summary>
    public static Exception NotServed(Refusal reason) => reason.ToException($"The request had no effect: {reason}.");

    /// <summary>Returns the exception for a batch that failed because of one of its commands.</summary>
    public static Exception ErrorOfBatch(CommandResult result, RequestId request) => ErrorOf(
        result.Status is ResultStatus.QuotaExceeded or ResultStatus.Refused or ResultStatus.CodeFailed ? result.FailedResult : result, request);

    /// <summary>Returns the exception with the key of the operation's failed command, if that is known.</summary>
    public static WrongValueException WithKey(WrongValueException error, Operation operation) =>
        FindFailedKey(operation) is { } key ? WithKey(error, key) : error;

    /// <summary>Returns the exception that a group's refusal would cause, for a transaction that finds the wrong value itself.</summary>
    public static WrongValueException WrongValue(ResultStatus status, byte[] key)
    {
        var result = new byte[CommandResult.HeadSize];
        result[0] = (byte)status;
        return WithKey(ErrorOf(new CommandResult(result), default), key.ToArray());
    }

    /// <summary>Returns an exception that names a key.</summary>
    public static WrongValueException WrongValue(string sentence, byte[] key, string? guardedSet = null) =>
        new($"{sentence} Key: '{Engine.PrintableText.OfKey(key)}'.") { Key = key, GuardedSet = guardedSet };

    /// <summary>Returns the exception for a call of a disposed node.</summary>
    public static ObjectDisposedException NodeDisposed() => new("RaftKvNode", "The node is disposed. The request had no effect.");

    /// <summary>Returns the exception for a call of a disposed client without data.</summary>
    public static ObjectDisposedException ClientDisposed() => new("RaftKvClient", "The client is disposed. The request had no effect.");

    private static string DescribeDeadlock(CommandResult result, GroupTime time) =>
        LockCycle.Describe(LockCycle.Read(result), since => $"{DateTimeOffset.FromUnixTimeMilliseconds(time.ToWall(since)):O}");

    /// <summary>Returns the exception for a refusal. <paramref name="time"/> converts the log times in the result to dates.</summary>
    public static Exception ErrorOf(CommandResult result, RequestId request, GroupTime time = default) => result.Status switch
    {
        ResultStatus.NotAnInteger => new WrongValueException("The value is not a decimal 64-bit integer."),
        ResultStatus.NotAFloat => new WrongValueException("The value is not a decimal number."),
        ResultStatus.Overflow => new WrongValueException("The result would be out of range."),
        ResultStatus.StreamRefused => new WrongValueException("The stream has used the greatest id that an entry can have."),
        ResultStatus.MessageLost => new MessageLostException(),
        ResultStatus.TooLarge => new WrongValueException("A key or value would be longer than the store's format allows."),
        ResultStatus.Cancelled =>
            new UnavailableException(UnavailableCause.Other, $"Write {request} was cancelled by a request for its outcome, and had no effect."),
        ResultStatus.Forgotten or ResultStatus.UnknownSession =>
            new OutcomeUnknownException($"Write {request} is too old: its group no longer remembers the outcome.", request),
        ResultStatus.LimitExceeded when result.IsMemoryShortage => RefusalTable.NoMemoryInGroup.ToException(),
        ResultStatus.LimitExceeded => new LimitExceededException(CommandLimits.Describe(result.Ceiling) + " Nothing was changed."),
        ResultStatus.WrongKind => new WrongValueException("The key holds another kind of value than the operation works on."),
        ResultStatus.QuotaExceeded => new QuotaExceededException(PartitionQuota.Describe(result.Quota, result.QuotaLimit) + " Nothing was changed.")
        {
            Quota = result.Quota switch
            {
                QuotaKind.Bytes => TenantQuota.Bytes,
                QuotaKind.Keys => TenantQuota.Keys,
                QuotaKind.Elements => TenantQuota.Elements,
                _ => TenantQuota.ValueBytes,
            },
            Limit = result.QuotaLimit,
        },
        ResultStatus.Moved => new UnavailableException(UnavailableCause.Maintenance,
            "The tenant's keys are being moved, or the tenant was dropped; nothing was changed."),
        ResultStatus.DifferentPartitions when result.Body.IsEmpty => KeysApart(),
        ResultStatus.DifferentPartitions =>
            new ArgumentException(
                "The key is in another partition of the tenant than the lease: give both the same {tag}. Nothing was changed."),
        ResultStatus.Deadlock => new DeadlockException(DescribeDeadlock(result, time)),
        ResultStatus.StaleToken when TokenRefusal.Read(result) is { IsOfRecordSet: true } refusal =>
            new WrongValueException($"{refusal.Describe()} Nothing was changed.") { GuardedSet = Encoding.UTF8.GetString(refusal.Lock) },
        ResultStatus.StaleToken => StaleFencingTokenException.Of(TokenRefusal.Read(result)),
        ResultStatus.Conflict => new UnavailableException(UnavailableCause.Overloaded, "The transaction has not ended yet: repeat the call."),
        ResultStatus.Refused => new CommandRefusedException(Encoding.UTF8.GetString(result.Body)),
        ResultStatus.CodeFailed => new CommandFailedException(Encoding.UTF8.GetString(result.Body)),
        ResultStatus.Skipped =>
            new RaftKvException($"Write {request} could not be applied because of a defect and was skipped by an operator; nothing was changed."),
        _ => new RaftKvException($"The group refused the request with status {result.Status}. The nodes may run different versions."),
    };

    /// <summary>Returns the key of the command that has failed, alone or in a batch; null unless that command has exactly one key.</summary>
    public static byte[]? FindFailedKey(Operation operation)
    {
        var kind = CommandEnvelope.Kind(operation.Command.Span);
        var body = operation.Command.Span[CommandEnvelope.Size..];
        if (kind != CommandKind.Batch || !BatchCommand.TryRead(body, out var batch))
            return OnlyKeyOf(kind, body);
        var result = new CommandResult(operation.Result.Span);
        if (result.Status == ResultStatus.Ok || result.Body.IsEmpty || result.FailedOnCondition)
            return null;
        var number = 0u;
        foreach (var (partKind, part) in batch)
        {
            if (number++ == result.FailedNumber)
                return partKind == CommandKind.RangeRequire ? result.FailedResult.Body.ToArray() : OnlyKeyOf(partKind, part);
        }

        return null;
    }

    private static WrongValueException WithKey(Exception error, byte[] key) =>
        WrongValue(error.Message, key, (error as WrongValueException)?.GuardedSet);

    private static byte[]? OnlyKeyOf(CommandKind kind, ReadOnlySpan<byte> body)
    {
        var keys = CommandTable.ReadKeys(kind, body).GetEnumerator();
        var first = keys.MoveNext() ? keys.Current.ToArray() : null;
        // A transaction names the queue whose id has made it repeat.
        return keys.MoveNext() && kind != CommandKind.QueuePost ? null : first;
    }

    private static ArgumentException KeysApart() =>
        new("The keys of the command are in several partitions of the tenant: give them the same {tag}. Nothing was changed.");
}
