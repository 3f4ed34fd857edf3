namespace RaftKv.Engine.State.Streams;

/// <summary>Selects up to <paramref name="MaxCount"/> ids between two, both included.</summary>
public readonly record struct StreamRange(StreamId From, StreamId To, long MaxCount = long.MaxValue)
{
    public static StreamRange All => new(default, StreamId.Max);

    /// <summary>Selects nothing.</summary>
    public static StreamRange None => default;

    public static StreamRange After(StreamId id, long maxCount = long.MaxValue) => id == StreamId.Max ? None : new(id.Next, StreamId.Max, maxCount);
}
