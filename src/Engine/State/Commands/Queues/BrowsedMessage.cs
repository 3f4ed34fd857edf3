namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>A message in the result of a <see cref="QueueBrowseCommand"/>.</summary>
/// <param name="DueAt">Log time from which a worker can take it.</param>
/// <param name="Length">Length of the whole value, in bytes.</param>
/// <param name="Value">The requested beginning of the value.</param>
public readonly record struct BrowsedMessage(byte[] Number, MessageState State, long DueAt, int Length, byte[] Value);
