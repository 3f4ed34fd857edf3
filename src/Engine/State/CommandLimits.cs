namespace RaftKv.Engine.State;

/// <summary>
/// Limits for the length of keys and values, and for the data that one entry or query reads, writes and returns. Ceilings are
/// constants of the format: every replica and every version checks the same values when it applies a command. The lower,
/// configurable limits are checked before a command is proposed, so different settings cannot make replicas differ. Immutable,
/// thread-safe.
/// </summary>
public sealed class CommandLimits
{
    /// <summary>Maximum length of a key, in bytes.</summary>
    public const int KeyCeiling = 64 * 1024;

    /// <summary>
    /// Maximum length of a value, in bytes. A value and its key must fit into a page of the store, and one entry must not delay
    /// its group for long.
    /// </summary>
    public const int ValueCeiling = 16 * 1024 * 1024;

    /// <summary>Maximum length of an encoded command, in bytes, including all commands of a batch.</summary>
    public const int CommandCeiling = 32 * 1024 * 1024;

    /// <summary>
    /// Maximum length of the encoded result of an entry or query, in bytes. A peer receives a result in one frame and buffers it
    /// whole.
    /// </summary>
    public const int ResultCeiling = 32 * 1024 * 1024;

    /// <summary>Maximum bytes of keys and values that one entry writes, however short the command is.</summary>
    public const int WriteCeiling = 32 * 1024 * 1024;

    /// <summary>
    /// Maximum bytes of keys and values that one entry or query reads. Limits the time for which it delays its group.
    /// </summary>
    public const int ReadCeiling = 64 * 1024 * 1024;

    /// <summary>
    /// Maximum number of times that one entry or query looks up, writes or removes a record. Each condition and command of a
    /// batch also counts once.
    /// </summary>
    public const int AccessCeiling = 262_144;

    /// <summary>Maximum length of the name of a collection's element, in bytes. The key of its record is longer.</summary>
    public const int NameCeiling = KeyCeiling - 32;

    /// <summary>Maximum number of elements in a collection that is copied, or renamed into another partition. One entry writes them all.</summary>
    public const int CopiedElementsCeiling = 65_536;

    private readonly int _maxKeyBytes = KeyCeiling;
    private readonly int _maxValueBytes = ValueCeiling;

    public static CommandLimits Default { get; } = new();

    /// <summary>Maximum length of a key from callers, in bytes: 1 to <see cref="KeyCeiling"/>. Defaults to the ceiling.</summary>
    public int MaxKeyBytes
    {
        get => _maxKeyBytes;
        init => _maxKeyBytes = Within(value, KeyCeiling, nameof(MaxKeyBytes));
    }

    /// <summary>
    /// Maximum length of a value from callers, in bytes: 1 to <see cref="ValueCeiling"/>. Defaults to the ceiling.
    /// </summary>
    public int MaxValueBytes
    {
        get => _maxValueBytes;
        init => _maxValueBytes = Within(value, ValueCeiling, nameof(MaxValueBytes));
    }

    /// <summary>Returns null if a key is short enough, or a sentence that names the limit.</summary>
    public string? CheckKey(int length) =>
        length <= _maxKeyBytes ? null : $"The key is {length} bytes long; the limit is {_maxKeyBytes} bytes.";

    /// <summary>Returns null if the name of an element, such as a field, is short enough, or a sentence that names the limit.</summary>
    public string? CheckName(int length, string what = "field", int ceiling = NameCeiling) =>
        Math.Min(_maxKeyBytes, ceiling) is var limit && length <= limit ? null : $"The {what} is {length} bytes long; the limit is {limit} bytes.";

    /// <summary>Returns null if a value is short enough, or a sentence that names the limit.</summary>
    public string? CheckValue(long length) =>
        length <= _maxValueBytes ? null : $"The value is {length} bytes long; the limit is {_maxValueBytes} bytes.";

    /// <summary>Returns a sentence for a command that exceeds a ceiling.</summary>
    public static string Describe(CeilingKind ceiling) => ceiling switch
    {
        CeilingKind.Command => $"The command, including all commands of its batch, is longer than the limit of {CommandCeiling} bytes.",
        CeilingKind.Result => $"The result would be longer than the limit of {ResultCeiling} bytes.",
        CeilingKind.Writes => $"The command would write more than the limit of {WriteCeiling} bytes.",
        CeilingKind.Reads => $"The command would read more than the limit of {ReadCeiling} bytes.",
        CeilingKind.TrimmedEntries =>
            "The command would trim too many entries at once. Trim the stream in steps: repeat XTRIM with ~ and LIMIT 10000 until it returns 0.",
        CeilingKind.PendingEntries =>
            "The command would remove too many pending entries or consumers at once. Remove them in pieces first, with XACK and XGROUP DELCONSUMER.",
        CeilingKind.CombinedMembers => Describe(CeilingKind.Accesses)
            + " Each member counts when it is read or looked up, and again when it is stored, twice in a sorted set."
            + " Build the result in parts: read with SSCAN or ZSCAN, add to a new key, and RENAME that key.",
        CeilingKind.Memory =>
            "The nodes do not have enough memory to work on so much data in one command. Send it in parts, or give their processes more memory.",
        CeilingKind.LockNames => $"The names of the transaction's locks are longer than the limit of {ValueCeiling} bytes.",
        CeilingKind.CopiedElements =>
            $"The collection has more than {CopiedElementsCeiling} elements, the limit for a copy or a move to another partition or database. "
            + "A member of a sorted set counts as two. A stream counts itself, its entries, groups and consumers, and each pending entry twice.",
        _ => $"The command would access more than the limit of {AccessCeiling} records.",
    };

    private static int Within(int value, int ceiling, string name) =>
        value >= 1 && value <= ceiling ? value : throw new ArgumentOutOfRangeException(name, value, $"{name} must be between 1 and {ceiling} bytes.");
}
