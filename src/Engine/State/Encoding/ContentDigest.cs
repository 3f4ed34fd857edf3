using System.IO.Hashing;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// Digest of keys, values, kinds and times to live. It does not depend on the order of the records, their partitions and their revisions,
/// so a restored tenant can be compared with the original. It finds faults, not forgeries.
/// The digest is the sum modulo 2^128 of XXH128(value) for all records, with the seed XXH3(key, seed = life x 16 + kind). A record without
/// expiry has life 0, another one its remaining milliseconds + 1. A removed key counts with XXH128(nothing). An element of a
/// large collection has life 2^63 - 1.
/// </summary>
public struct ContentDigest : IEquatable<ContentDigest>
{
    private const int KindBits = 4;

    private UInt128 _sum;

    /// <summary>Creates a digest from its value.</summary>
    public ContentDigest(UInt128 value) => _sum = value;

    public readonly UInt128 Value => _sum;

    public static bool operator ==(ContentDigest left, ContentDigest right) => left.Equals(right);

    public static bool operator !=(ContentDigest left, ContentDigest right) => !left.Equals(right);

    /// <summary>Adds a record of a partition whose log time is <paramref name="logTime"/>.</summary>
    public void Add(in TransferredRecords record, long logTime) => Add(record.Key, record.Header, record.Value, logTime, record.IsElement);

    /// <inheritdoc cref="Add(in TransferredRecords, long)"/>
    public void Add(ReadOnlySpan<byte> key, in RecordHeader header, ReadOnlySpan<byte> value, long logTime, bool isElement = false)
    {
        var life = isElement ? long.MaxValue : header.ExpireAt is 0 or long.MaxValue ? 0 : header.ExpireAt - logTime + 1;
        var seed = XxHash3.HashToUInt64(key, unchecked((life << KindBits) | (long)header.Kind));
        unchecked
        {
            _sum += XxHash128.HashToUInt128(value, (long)seed);
        }
    }

    /// <summary>Adds the records of another digest.</summary>
    public void Add(ContentDigest other) => _sum = unchecked(_sum + other._sum);

    public readonly bool Equals(ContentDigest other) => _sum == other._sum;

    public override readonly bool Equals(object? obj) => obj is ContentDigest other && Equals(other);

    public override readonly int GetHashCode() => _sum.GetHashCode();

    public override readonly string ToString() => _sum.ToString("x32", null);
}
