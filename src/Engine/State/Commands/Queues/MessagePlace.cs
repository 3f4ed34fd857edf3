namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>The place of a new message in its queue.</summary>
/// <param name="Sequence">Its sequence number.</param>
/// <param name="AddedAt">Time of the addition, in the scale of <see cref="QueueClock"/>.</param>
/// <param name="Delay">Milliseconds, or the score of a date (<see cref="DatedMessages"/>); 0 for a message of the log.</param>
/// <param name="Origin">See <see cref="MessageState.Origin"/>.</param>
internal readonly record struct MessagePlace(ulong Sequence, long AddedAt, long Delay, long Origin);
