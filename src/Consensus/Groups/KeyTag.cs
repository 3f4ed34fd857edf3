namespace RaftKv.Consensus.Groups;

/// <summary>The part of a key that decides its partition.</summary>
internal static class KeyTag
{
    /// <summary>Returns the bytes between the first <c>{</c> and the next <c>}</c>; the whole key if there are none.</summary>
    public static ReadOnlySpan<byte> Of(ReadOnlySpan<byte> key)
    {
        var brace = key.IndexOf((byte)'{');
        if (brace < 0)
            return key;
        var rest = key[(brace + 1)..];
        var length = rest.IndexOf((byte)'}');
        return length > 0 ? rest[..length] : key;
    }
}
