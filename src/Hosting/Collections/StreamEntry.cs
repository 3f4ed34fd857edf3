namespace RaftKv.Hosting.Collections;

/// <summary>An entry of a stream.</summary>
/// <typeparam name="T">Type of the value.</typeparam>
public sealed class StreamEntry<T>
{
    /// <summary>Id of the entry, such as <c>1735689600000-0</c>: a time in milliseconds, and a number. A reader continues after it.</summary>
    public required string Id { get; init; }

    /// <summary>Time at which it was appended, by the wall clocks of a majority of the nodes. Within a stream it never goes back.</summary>
    public DateTimeOffset Time { get; init; }

    /// <summary>The value.</summary>
    public required T Value { get; init; }
}
