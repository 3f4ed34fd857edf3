using System.IO.Hashing;

namespace RaftKv.Engine.Store;

/// <summary>
/// Number and digest of keys that belong into a backup, with their expiry times and the lengths of their values. An index of keys has all of
/// this in memory, so the digest needs no records. It does not depend on the order of the keys. Finds faults, not forgeries.
/// </summary>
/// <remarks>A digest of values would make each backup read all of them, or each write read the value that it replaces.</remarks>
/// <param name="Keys">Number of keys.</param>
/// <param name="Sum">Sum of one hash for each key.</param>
public readonly record struct KeysDigest(long Keys, ulong Sum)
{
    /// <summary>Number of elements of large collections. They are part of <see cref="Sum"/>, and not of <see cref="Keys"/>.</summary>
    public long Elements { get; init; }

    public static KeysDigest operator +(KeysDigest left, KeysDigest right) =>
        new(left.Keys + right.Keys, unchecked(left.Sum + right.Sum)) { Elements = left.Elements + right.Elements };

    public static KeysDigest operator -(KeysDigest left, KeysDigest right) =>
        new(left.Keys - right.Keys, unchecked(left.Sum - right.Sum)) { Elements = left.Elements - right.Elements };

    /// <summary>Returns the digest of one key. It is empty if a backup at a log time does not contain the record.</summary>
    public static KeysDigest Of(ReadOnlySpan<byte> key, in RecordHeader header, int valueLength, long time, bool isElement = false) =>
        isElement ? Of(key, 0, valueLength).AsElements() : header.IsBackedUp(time) ? Of(key, header.ExpireAt, valueLength) : default;

    /// <summary>Converts the digest of a space of <see cref="Keyspace.Elements"/>, which counts its records as keys.</summary>
    internal KeysDigest AsElements() => new(0, Sum) { Elements = Keys };

    internal static KeysDigest Of(ReadOnlySpan<byte> key, long expireAt, int valueLength) =>
        new(1, XxHash3.HashToUInt64(key, unchecked((expireAt * (long)0x9E37_79B9_7F4A_7C15) + valueLength)));
}
