using RaftKv.Consensus.Groups;

namespace RaftKv.Hosting;

/// <summary>Base class of RaftKv's errors. A condition that fails is a result, not an exception.</summary>
public class RaftKvException : Exception
{
    /// <summary>Creates an exception with a message.</summary>
    public RaftKvException(string message)
        : base(message)
    {
    }

    private protected RaftKvException(string message, Exception cause)
        : base(message, cause)
    {
    }
}

/// <summary>
/// The request had no effect and never will have: it can be repeated safely. <see cref="Cause"/> tells why the cluster has not
/// served it.
/// </summary>
/// <remarks>If the request was for a lock or lease, the cluster can still grant it. The node then releases it in the background.</remarks>
public class UnavailableException(string message) : RaftKvException(message)
{
    internal UnavailableException(UnavailableCause cause, string message)
        : this(message) => Cause = cause;

    /// <summary>Why the request was not served. Decide by this, because the message can change in any version.</summary>
    public UnavailableCause Cause { get; init; }

    /// <summary>True if the claim for a lock may exist until its release in the background, or until its time to live has passed.</summary>
    internal bool MayLeaveClaim { get; set; }
}

/// <summary>
/// The deadline passed after a leader may have received the write, so the write may have taken effect, or can still do
/// so. <see cref="Tenant.GetOutcomeAsync"/> returns the final outcome.
/// </summary>
public sealed class OutcomeUnknownException(string message, RequestId request) : RaftKvException(message)
{
    /// <summary>Id of the write, for <see cref="Tenant.GetOutcomeAsync"/> on any node.</summary>
    public RequestId Request { get; } = request;

    /// <summary>Meaning of the write for the request that sent it.</summary>
    internal WriteRole Role { get; set; }
}

/// <summary>
/// The operation does not fit the value of the key, such as an increment of text, or its result would be out of range.
/// Or it would bypass a guarded record set. Nothing was changed.
/// </summary>
public sealed class WrongValueException(string message) : RaftKvException(message)
{
    /// <summary>Key of the value. Empty if it is not known, as for a custom command with several keys.</summary>
    public ReadOnlyMemory<byte> Key { get; init; }

    /// <summary>Prefix of the guarded record set that the write has bypassed; null for other causes.</summary>
    internal string? GuardedSet { get; init; }

    /// <summary>True if the key keeps a record set from getting its guard. The message does not name the key.</summary>
    internal bool PreventsGuard { get; init; }
}

/// <summary>
/// The tenant would exceed its quota of keys or bytes, or exceeds its quota of operations per second on this node. The
/// message names the quota. Nothing was changed.
/// </summary>
/// <remarks>Operations that make the tenant smaller are always accepted, within its quota of operations.</remarks>
public sealed class QuotaExceededException(string message) : RaftKvException(message)
{
    /// <summary>The quota that has refused the request.</summary>
    public TenantQuota Quota { get; init; }

    /// <summary>Maximum number of keys or bytes: the partition's share, or the length of one value. 0 for the quota of operations.</summary>
    public long Limit { get; init; }
}

/// <summary>
/// The request is too long, or would read, write or return too much. The message names the limit. Nothing was changed.
/// Split the request.
/// </summary>
public sealed class LimitExceededException(string message) : RaftKvException(message);

/// <summary>
/// The code of a custom command in a batch has refused the call. The message is the reason that the code gave. Nothing was changed.
/// </summary>
/// <remarks>A command alone ends with a <see cref="Commands.CommandOutcome"/> instead.</remarks>
public sealed class CommandRefusedException : RaftKvException
{
    internal CommandRefusedException(string reason)
        : base(reason)
    {
    }
}

/// <summary>
/// A transaction was to complete a queue's message that another worker has got, or that was completed or returned before. Nothing was changed.
/// </summary>
public sealed class MessageLostException : RaftKvException
{
    internal MessageLostException()
        : base("Another worker has got the message, it was completed or returned before, or a restore has replaced it. Nothing was changed.")
    {
    }
}

/// <summary>The code of a custom command has thrown an exception. Nothing was changed.</summary>
/// <remarks>Each node logs the exception with its stack, at level Debug.</remarks>
public sealed class CommandFailedException : RaftKvException
{
    internal CommandFailedException(string type)
        : base($"The code of the command has thrown {type}. Nothing was changed.") => ExceptionType = type;

    /// <summary>Name of the exception's type, without its namespace.</summary>
    public string ExceptionType { get; }
}

/// <summary>
/// A key or a value is longer than <see cref="RaftKvOptions.MaxKeyBytes"/> or <see cref="RaftKvOptions.MaxValueBytes"/>. The message
/// names the limit. Nothing was sent.
/// </summary>
public sealed class TooLongException : ArgumentException
{
    internal TooLongException(string message)
        : base(message)
    {
    }
}
