using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.State.Encoding;

/// <summary>
/// Body of a result that is <see cref="ResultStatus.StaleToken"/>. It begins like the result of a batch with a failed condition:
/// 1 (1 byte), the condition's number (4), the token with which the lock is held (8, 0 if it is free). Then follow the given
/// token (8, 0 for none), and the lock's name (the rest). The guard of a record set gives <see cref="OfRecordSet"/> as the holder's token, and
/// the set's prefix as the name.
/// </summary>
public readonly ref struct TokenRefusal
{
    internal const ulong OfRecordSet = ulong.MaxValue;

    /// <summary>True if the write has bypassed a guarded record set, and no lock is concerned.</summary>
    public bool IsOfRecordSet => Current == OfRecordSet;

    public ReadOnlySpan<byte> Lock { get; private init; }

    /// <summary>The given token; 0 for none.</summary>
    public ulong Shown { get; private init; }

    /// <summary>Token of the oldest holder; 0 if the lock is free.</summary>
    public ulong Current { get; private init; }

    /// <summary>Reads the body of a result, or of a batch in which a command has such a result.</summary>
    /// <exception cref="InvalidDataException">The bytes are not such a result.</exception>
    public static TokenRefusal Read(CommandResult result)
    {
        while (!result.FailedOnCondition)
            result = result.FailedResult;
        var reader = new ByteReader(result.Body);
        if (!reader.TryReadByte(out _) || !reader.TryReadUInt32(out _) || !reader.TryReadUInt64(out var current)
            || !reader.TryReadUInt64(out var shown))
            throw CommandResult.InvalidResult();
        return new TokenRefusal { Lock = reader.Rest, Shown = shown, Current = current };
    }

    public string Describe()
    {
        if (IsOfRecordSet)
            return $"The key belongs to the guarded record set '{PrintableText.OfKey(Lock)}'. Change it through that set, or with an import.";
        var name = System.Text.Encoding.UTF8.GetString(Lock);
        var holder = Current == 0 ? "the lock is free" : $"it is held with token {Current}";
        return Shown == 0 ? $"The key is guarded by lock {name} and can be changed only with the fencing token of its exclusive holder: {holder}."
            : $"Lock {name} is not held with fencing token {Shown}: {holder}.";
    }

    internal static void Write(PooledBuffer into, uint condition, ReadOnlySpan<byte> name, ulong shown, ulong current)
    {
        into.WriteByte(1);
        into.WriteUInt32(condition);
        into.WriteUInt64(current);
        into.WriteUInt64(shown);
        into.Write(name);
    }
}
