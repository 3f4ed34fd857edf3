using RaftKv.Engine;

namespace RaftKv.Hosting.Collections;

/// <summary>Options of a queue's message. The default delivers it at once.</summary>
public readonly record struct EnqueueOptions
{
    /// <summary>Time before the first attempt; not negative.</summary>
    public TimeSpan Delay { get; init => field = Allowed.AtLeast(value, TimeSpan.Zero); }

    /// <summary>
    /// Date of the first attempt, instead of a <see cref="Delay"/>. A restore keeps it. A past date makes the message due at once.
    /// Needs feature level 5.
    /// </summary>
    public DateTimeOffset? DueAt { get; init; }

    /// <summary>
    /// Id of the caller's choice, 1 to 1,024 bytes. While a message with this id waits for its first attempt, no other is added.
    /// </summary>
    public string? Id { get; init; }
}
