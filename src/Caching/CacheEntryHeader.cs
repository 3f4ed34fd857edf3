using System.Buffers.Binary;
using Microsoft.Extensions.Caching.Distributed;

namespace RaftKv.Caching;

/// <summary>
/// Expirations of a cache entry, which precede its value in the record: format (1 byte), sliding window in milliseconds (8),
/// absolute expiration in milliseconds since the Unix epoch by the cluster's clock (8). 0 stands for none.
/// </summary>
internal readonly record struct CacheEntryHeader(TimeSpan? Window, DateTimeOffset? End)
{
    public const int Size = 1 + (2 * sizeof(long));
    private const byte Format = 1;
    private static readonly TimeSpan Shortest = TimeSpan.FromMilliseconds(1);

    /// <summary>Returns the header of a new entry.</summary>
    /// <exception cref="ArgumentOutOfRangeException">The absolute expiration has passed.</exception>
    public static CacheEntryHeader Of(DistributedCacheEntryOptions options, DateTimeOffset now)
    {
        ArgumentNullException.ThrowIfNull(options);
        if (options.AbsoluteExpirationRelativeToNow is { } time)
            return new(options.SlidingExpiration, time < DateTimeOffset.MaxValue - now ? now + time : null);
        if (options.AbsoluteExpiration is { } end && end <= now)
            throw new ArgumentOutOfRangeException(
                nameof(options), end, $"{nameof(options.AbsoluteExpiration)} has passed; allowed: a time in the future.");
        return new(options.SlidingExpiration, options.AbsoluteExpiration);
    }

    /// <summary>Reads a header. Returns false if the bytes are none: the record is no cache entry.</summary>
    public static bool TryRead(ReadOnlySpan<byte> bytes, out CacheEntryHeader header)
    {
        header = default;
        if (bytes.Length < Size || bytes[0] != Format)
            return false;
        var window = BinaryPrimitives.ReadInt64LittleEndian(bytes[1..]);
        var end = BinaryPrimitives.ReadInt64LittleEndian(bytes[(1 + sizeof(long))..]);
        if (window < 0 || window > TimeSpan.MaxValue.TotalMilliseconds || end < 0 || end > DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())
            return false;
        header = new(
            window == 0 ? null : TimeSpan.FromMilliseconds(window), end == 0 ? null : DateTimeOffset.FromUnixTimeMilliseconds(end));
        return true;
    }

    public void Write(Span<byte> bytes)
    {
        bytes[0] = Format;
        BinaryPrimitives.WriteInt64LittleEndian(bytes[1..], Window is { } window ? (long)Math.Max(window.TotalMilliseconds, 1) : 0);
        BinaryPrimitives.WriteInt64LittleEndian(bytes[(1 + sizeof(long))..], End?.ToUnixTimeMilliseconds() ?? 0);
    }

    /// <summary>Returns the header for a clock that is ahead by some milliseconds.</summary>
    public CacheEntryHeader Shift(long lead) => End is not { } end ? this : this with
    {
        End = DateTimeOffset.FromUnixTimeMilliseconds(
            Math.Clamp(end.ToUnixTimeMilliseconds() + lead, 1, DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())),
    };

    /// <summary>True if the absolute expiration has passed at a date in milliseconds since the Unix epoch.</summary>
    public bool HasEnded(long now) => End?.ToUnixTimeMilliseconds() <= now;

    /// <summary>Returns the time for which the entry stays if it is written or read now; null for ever.</summary>
    public TimeSpan? TimeToLive(DateTimeOffset now)
    {
        var left = End - now;
        var time = Window is { } window && !(left < window) ? window : left;
        return time < Shortest ? Shortest : time;
    }
}
