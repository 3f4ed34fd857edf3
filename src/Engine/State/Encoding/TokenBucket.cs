using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// The permits that are missing in a bucket at one moment, and the rate at which they return. The size of the bucket is an argument, so
/// callers with different limits can share one.
/// Stored as: the letters TKBT, permits per period (4), ticks of the period (8), missing parts (16).
/// </summary>
/// <remarks>
/// A permit has one part for each tick of the period, so each tick returns a whole number of parts.
/// Invariant: nothing is rounded while the period stays the same. Another period rounds up by less than a part (<c>TakePermitsCommandTests</c>).
/// </remarks>
public readonly struct TokenBucket
{
    /// <summary>Longest time that a bucket returns, in milliseconds: about 4,400 years. It fits a <see cref="TimeSpan"/>.</summary>
    public const long MaxTime = 1L << 47;

    private readonly RefillRate _rate;
    private readonly Int128 _missing;

    /// <summary>Creates a full bucket.</summary>
    public TokenBucket(RefillRate rate) => _rate = rate;

    private TokenBucket(RefillRate rate, Int128 missing) => (_rate, _missing) = (rate, missing);

    /// <summary>Milliseconds until the bucket is full.</summary>
    public long TimeToFill => TimeToReturn(_missing);

    private static ReadOnlySpan<byte> Tag => "TKBT"u8;

    private long PartsPerMillisecond => _rate.Permits * TimeSpan.TicksPerMillisecond;

    /// <summary>Returns the bucket some milliseconds later. A negative time counts as 0.</summary>
    public TokenBucket After(long milliseconds) => new(_rate, Int128.Max(0, _missing - ((Int128)Math.Max(0, milliseconds) * PartsPerMillisecond)));

    /// <summary>Returns the number of whole permits in a bucket of size <paramref name="limit"/>.</summary>
    public int CountAvailable(int limit) => (int)Int128.Max(0, limit - DivideUp(_missing, _rate.Ticks));

    /// <summary>Returns the milliseconds until a bucket of size <paramref name="limit"/> has the permits; 0 if it has them now.</summary>
    public long TimeUntil(long permits, int limit) => TimeToReturn(_missing + ((Int128)(permits - limit) * _rate.Ticks));

    /// <summary>Returns the bucket without some available permits. All missing permits then return at <paramref name="rate"/>.</summary>
    public TokenBucket Take(int permits, RefillRate rate)
    {
        // Whole permits are converted separately: the product of all parts and a period can exceed 128 bits.
        var (whole, parts) = Int128.DivRem(_missing, _rate.Ticks);
        return new(rate, ((whole + permits) * rate.Ticks) + DivideUp(parts * rate.Ticks, _rate.Ticks));
    }

    internal static bool TryRead(ReadOnlySpan<byte> value, out TokenBucket bucket)
    {
        bucket = default;
        var reader = new ByteReader(value);
        if (!reader.TryReadExactly(Tag.Length, out var tag) || !tag.SequenceEqual(Tag) || !RefillRate.TryRead(ref reader, out var rate)
            || !reader.TryReadUInt64(out var lower) || !reader.TryReadUInt64(out var upper) || !reader.AtEnd)
            return false;
        bucket = new(rate, new Int128(upper, lower));
        return bucket._missing >= 0 && bucket._missing <= (Int128)int.MaxValue * rate.Ticks;
    }

    internal void Write(PooledBuffer into)
    {
        into.Write(Tag);
        _rate.Write(into);
        into.WriteUInt64((ulong)_missing);
        into.WriteUInt64((ulong)(_missing >> 64));
    }

    private static Int128 DivideUp(Int128 number, long divisor) => (number + divisor - 1) / divisor;

    private long TimeToReturn(Int128 parts) => parts <= 0 ? 0 : (long)Int128.Min(DivideUp(parts, PartsPerMillisecond), MaxTime);
}
