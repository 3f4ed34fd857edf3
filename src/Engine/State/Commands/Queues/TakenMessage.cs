namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>A message in the result of a <see cref="QueueTakeCommand"/>. Its state has the new token, and counts this attempt.</summary>
public readonly record struct TakenMessage(byte[] Number, MessageState State, byte[] Value);
