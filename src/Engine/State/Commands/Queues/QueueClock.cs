using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>
/// The time scale of a queue's elements. It begins as the log time, and runs on without a step when a move or a restore leads into another
/// log time. These shift only the expiries of keys. So the sorted set has a far expiry, whose displacement is the sum of all shifts.
/// </summary>
/// <remarks>
/// Invariant: delays and leases keep their remaining time like a time to live (<c>QueueCommandTests</c>, <c>QueueStorageTests</c>).
/// If a client changes the expiry, the queue goes on in log time.
/// </remarks>
internal static class QueueClock
{
    /// <summary>The range of the expiries that queues have.</summary>
    public const long FirstExpiry = Anchor - MaxShift + 1, LastExpiry = Anchor + MaxShift - 1;

    /// <summary>Expiry of a new sorted set, in the year 8307. A constant of the format.</summary>
    private const long Anchor = 200_000_000_000_000;

    /// <summary>About 300 years. An expiry that is further from the anchor is a client's. A constant of the format, too.</summary>
    private const long MaxShift = 10_000_000_000_000;

    /// <summary>Returns the milliseconds by which log time is ahead of the queue's time, from the header of the sorted set.</summary>
    public static long ShiftOf(in RecordHeader due) => IsSet(due) ? due.ExpireAt - Anchor : 0;

    /// <summary>True if a sorted set has the expiry that a queue gives it.</summary>
    public static bool IsSet(in RecordHeader due) => due.ExpireAt is >= FirstExpiry and <= LastExpiry;

    /// <summary>Returns milliseconds that fit a date and a duration. A client can store any score.</summary>
    public static long Limit(double milliseconds) => (long)Math.Clamp(milliseconds, 0, Anchor);

    /// <summary>Returns the expiry for a write of the sorted set.</summary>
    public static Expiry ExpiryOf(in RecordHeader due) => due.ExpireAt == 0 ? Expiry.At(Anchor) : Expiry.Keep;
}
