using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Streams;

/// <summary>
/// Tells a command the date at which it is applied. Streams store dates, because a move or a restore leads into another log time.
/// The command begins with the Unix epoch as an <see cref="Expiry.At"/>, which the sender's node converts to log time like any date. Without
/// that conversion, the date is the log time.
/// </summary>
/// <param name="Epoch">The Unix epoch in log time.</param>
internal readonly record struct StreamClock(long Epoch)
{
    public static void Write(PooledBuffer into) => Expiry.At(0).Write(into);

    public static bool TryRead(ref ByteReader reader, out StreamClock clock)
    {
        var isRead = Expiry.TryRead(ref reader, out var epoch);
        clock = new(epoch.Time);
        return isRead && epoch.Mode == ExpiryMode.At;
    }

    /// <summary>Returns milliseconds since the Unix epoch; never negative.</summary>
    public long DateAt(long logTime) => Math.Max(logTime - Epoch, 0);
}
