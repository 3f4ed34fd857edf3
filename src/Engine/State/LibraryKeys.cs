namespace RaftKv.Engine.State;

/// <summary>Says what happens to a key outside ordinary reads and writes.</summary>
/// <param name="IsExported">True if an export has a line with the key.</param>
/// <param name="IsRestored">True if a restore loads the key into the default tenant, which keeps its id and its revisions.</param>
/// <param name="IsData">True if a tenant with the key is not empty.</param>
public readonly record struct KeyRule(bool IsExported, bool IsRestored, bool IsData);

/// <summary>The keys that the library stores among those of an application. See docs/inside/state.md.</summary>
/// <remarks>
/// Invariant: a key under one of these prefixes is the application's unless it has the library's form (<c>LibraryKeysTests</c>).
/// The state machine reads <see cref="KeyRule.IsData"/>, so a change of that column or of a form needs a new feature level.
/// The same holds for the ranges of secret keys.
/// </remarks>
public static class LibraryKeys
{
    /// <summary>Feature level from which the state machine uses the table.</summary>
    public const int Level = 7;

    public const string IndexDefinitions = "~indexes/", IndexEntries = "~index/", Pauses = "~paused/", ImportMarks = "~import/";

    public const string KeyRing = "data-protection:";

    /// <summary>The prefix of the records of Identity's users.</summary>
    public const string Users = "identity/user/";

    /// <summary>The lock that exists while a flush empties several partitions.</summary>
    public const string FlushLock = "~flush";

    private const int HashDigits = 16;

    private static readonly KeyRule OfApplication = new(IsExported: true, IsRestored: true, IsData: true);

    private static readonly Row[] Rows =
    [
        // An export has other lines for the definitions, and an import builds the entries.
        new(IndexDefinitions, IsDefinition, new(IsExported: false, IsRestored: true, IsData: false)),
        // The loss of its anchor makes a subscription send the present state.
        new(IndexEntries, IsAnchor, new(IsExported: false, IsRestored: false, IsData: false)),
        new(IndexEntries, static (rest, _) => rest.Contains((byte)0), new(IsExported: false, IsRestored: true, IsData: false)),
        // An operator has asked for a pause, and no service stores it again.
        new(Pauses, static (_, _) => true, new(IsExported: true, IsRestored: true, IsData: true)),
        new(ImportMarks, IsImportMark, new(IsExported: false, IsRestored: true, IsData: false)),
        // These keys can forge logins. The catalogue has the ring too.
        new(KeyRing, IsKeyOrRevocation, new(IsExported: false, IsRestored: true, IsData: false)),
    ];

    private static readonly byte[] UsersBytes = Utf8(Users), KeyRingBytes = Utf8(KeyRing);

    /// <summary>
    /// The first and the last key of each range that a read-only token must not read. Names decide, because a request is refused before a value
    /// is known. The library continues these prefixes with text or a zero, never with the byte 0xFF.
    /// </summary>
    private static readonly (byte[] First, byte[] Last)[] Secrets =
    [
        // Version 0.3 has given this name to the first key of a ring.
        (Utf8(KeyRing + "first"), Utf8(KeyRing + "first")),
        RangeOf(KeyRing + "key-"),
        RangeOf(Users),
        // The names of entries contain the indexed values. The states of subscriptions contain whole records.
        RangeOf(IndexEntries + Users),
    ];

    private delegate bool HasForm(ReadOnlySpan<byte> restOfKey, ReadOnlySpan<byte> value);

    /// <summary>Returns the rule for a key with a plain value. The table has no collections.</summary>
    public static KeyRule RuleOf(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        foreach (var row in Rows)
        {
            if (key.StartsWith(row.Bytes) && row.HasForm(key[row.Bytes.Length..], value))
                return row.Rule;
        }

        return OfApplication;
    }

    /// <summary>True for a key of the key ring, a user's record, or an index entry of such a record.</summary>
    public static bool IsSecret(ReadOnlySpan<byte> key) => FindSecrets(key) >= 0;

    /// <summary>True if the bound of a range can have secret keys with one prefix on both sides.</summary>
    public static bool IsBetweenSecrets(ReadOnlySpan<byte> bound) =>
        FindSecrets(bound) is >= 0 and var i && !bound.SequenceEqual(Secrets[i].First) && !bound.SequenceEqual(Secrets[i].Last);

    /// <summary>Returns the exclusive bound at which a walk continues behind the secret keys around a key. Other keys stay as they are.</summary>
    public static ReadOnlySpan<byte> SkipSecrets(ReadOnlySpan<byte> key, bool isReverse = false) =>
        FindSecrets(key) is >= 0 and var i ? isReverse ? Secrets[i].First : Secrets[i].Last : key;

    /// <summary>False if some bytes certainly do not contain the name of a secret key.</summary>
    public static bool MayContainSecretName(ReadOnlySpan<byte> bytes) => bytes.IndexOf(UsersBytes) >= 0 || bytes.IndexOf(KeyRingBytes) >= 0;

    private static int FindSecrets(ReadOnlySpan<byte> key)
    {
        for (var i = 0; i < Secrets.Length; i++)
        {
            if (key.SequenceCompareTo(Secrets[i].First) >= 0 && key.SequenceCompareTo(Secrets[i].Last) <= 0)
                return i;
        }

        return -1;
    }

    private static (byte[], byte[]) RangeOf(string prefix) => (Utf8(prefix), [.. Utf8(prefix), byte.MaxValue]);

    private static byte[] Utf8(string text) => System.Text.Encoding.UTF8.GetBytes(text);

    private static bool IsDefinition(ReadOnlySpan<byte> rest, ReadOnlySpan<byte> value) =>
        value.StartsWith("{\"version\":"u8) && value.IndexOf(",\"nextId\":"u8) > 0;

    private static bool IsAnchor(ReadOnlySpan<byte> rest, ReadOnlySpan<byte> value) =>
        rest.IndexOf((byte)0) is >= 0 and var end && rest[end..] is [0, 0, 0, 0, 0, 0xFF, .. var name, 0, (byte)'a'] && !name.Contains((byte)0);

    private static bool IsImportMark(ReadOnlySpan<byte> rest, ReadOnlySpan<byte> value) =>
        value.IndexOf((byte)' ') is > 0 and var space && value.Length == space + 1 + HashDigits;

    private static bool IsKeyOrRevocation(ReadOnlySpan<byte> rest, ReadOnlySpan<byte> value) =>
        value.IndexOfAny(" />"u8) is > 0 and var end && (value[..end].SequenceEqual("<key"u8) || value[..end].SequenceEqual("<revocation"u8));

    private sealed record Row(string Prefix, HasForm HasForm, KeyRule Rule)
    {
        public byte[] Bytes { get; } = Utf8(Prefix);
    }
}
