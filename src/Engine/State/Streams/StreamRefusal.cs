using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Streams;

/// <summary>Reasons of a <see cref="StreamRefusal"/>. In encoded results: numbers never change.</summary>
public enum StreamProblem : byte
{
    NoStream = 0,
    NoGroup = 1,
    GroupExists = 2,

    /// <summary>The id is before that of the last entry, or equal to it where a new one is needed.</summary>
    IdTooSmall = 3,

    /// <summary>The stream has used the greatest id.</summary>
    IdsExhausted = 4,

    /// <summary>The number of added entries would be less than the length.</summary>
    TooFewAdded = 5,
}

/// <summary>Body of a result with <see cref="ResultStatus.StreamRefused"/>: problem (1), key (length, bytes), group (the rest).</summary>
public readonly ref struct StreamRefusal
{
    /// <exception cref="InvalidDataException">It is no such result.</exception>
    public StreamRefusal(CommandResult result)
    {
        var reader = new ByteReader(result.Body);
        if (!reader.TryReadByte(out var problem) || !reader.TryReadBytes(out var key))
            throw CommandResult.InvalidResult();
        Problem = (StreamProblem)problem;
        Key = key;
        Group = reader.Rest;
    }

    public StreamProblem Problem { get; }

    public ReadOnlySpan<byte> Key { get; }

    public ReadOnlySpan<byte> Group { get; }
}
