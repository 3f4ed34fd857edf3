namespace RaftKv.Hosting;

/// <summary>The node could not start. The message is one sentence for its operator.</summary>
public sealed class RaftKvStartException(string message, Exception? inner = null) : Exception(message, inner);
