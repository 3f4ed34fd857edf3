namespace RaftKv.Engine.State.Encoding;

/// <summary>Result of an Export: a page of a partition's records on their way to another group.</summary>
public readonly ref struct ExportPage
{
    /// <summary>Applied index of the group at the time of the read.</summary>
    public ulong Index { get; private init; }

    /// <summary>True if more pages follow.</summary>
    public bool HasMore { get; private init; }

    /// <summary>The last key that was read, with or without a record.</summary>
    public RecordName Last { get; private init; }

    public ReadOnlySpan<byte> Records { get; private init; }

    /// <summary>Reads a result that is Ok.</summary>
    /// <exception cref="InvalidDataException">The bytes are not such a result.</exception>
    public static ExportPage Read(in CommandResult result)
    {
        var reader = new ByteReader(result.Body);
        return reader.TryReadUInt64(out var index) && RecordName.TryReadLast(ref reader, out var last, out var more)
            ? new ExportPage { Index = index, HasMore = more, Last = last, Records = reader.Rest }
            : throw CommandResult.InvalidResult();
    }
}
