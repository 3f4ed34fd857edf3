using System.Buffers.Text;

namespace RaftKv.Bench.Engines.Worker;

/// <summary>Makes and checks the data. A key has 16 bytes. A value has the key's id at both ends, and random bytes between.</summary>
internal static class Records
{
    /// <summary>Distance between the ids of loaded keys. Later inserts get the ids between them.</summary>
    public const long Gap = 10_000;

    private const int KeyBytes = 16;

    /// <summary>Length of each value, at least 16. It is set before the first one is made.</summary>
    public static int ValueBytes { get; set; }

    private static int LastIdAt => ValueBytes - sizeof(long);

    private static ReadOnlySpan<byte> Prefix => "user"u8;

    public static byte[] Key(long id)
    {
        var key = new byte[KeyBytes];
        Prefix.CopyTo(key);
        for (var i = KeyBytes - 1; i >= Prefix.Length; i--, id /= 10)
            key[i] = (byte)('0' + (id % 10));
        return key;
    }

    public static long IdOf(ReadOnlySpan<byte> key) =>
        key.Length == KeyBytes && Utf8Parser.TryParse(key[Prefix.Length..], out long id, out _) ? id : throw new InvalidDataException("unknown key");

    public static byte[] Value(long id)
    {
        var value = new byte[ValueBytes];
        Random.Shared.NextBytes(value);
        BitConverter.TryWriteBytes(value, id);
        BitConverter.TryWriteBytes(value.AsSpan(LastIdAt), id);
        return value;
    }

    /// <summary>Returns another valid value for the same key.</summary>
    public static byte[] Changed(ReadOnlySpan<byte> value)
    {
        var changed = value.ToArray();
        changed[sizeof(long)]++;
        return changed;
    }

    public static void Check(long id, ReadOnlySpan<byte> value)
    {
        if (value.Length != ValueBytes || BitConverter.ToInt64(value) != id || BitConverter.ToInt64(value[LastIdAt..]) != id)
            throw new InvalidDataException($"key {id} has a wrong value, or none");
    }
}
