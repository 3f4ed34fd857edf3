namespace RaftKv.AspNetCore.Hubs;

/// <summary>The log events of the backplane.</summary>
internal static partial class HubLog
{
    [LoggerMessage(100, LogLevel.Warning, "hub messages for node {node} are dropped, because it has not answered for {seconds} s")]
    public static partial void Unreachable(ILogger logger, string node, int seconds);

    [LoggerMessage(101, LogLevel.Warning, "hub messages for node {node} are dropped, because {bytes} bytes already wait for it")]
    public static partial void QueueFull(ILogger logger, string node, int bytes);

    [LoggerMessage(102, LogLevel.Warning, "hub connection {connection} is closed, because it has not read {bytes} bytes")]
    public static partial void SlowConnection(ILogger logger, string connection, long bytes);

    [LoggerMessage(103, LogLevel.Error, "hub connection {connection} is closed, because a message could not be written to it")]
    public static partial void WriteFailed(ILogger logger, string connection, Exception exception);

    [LoggerMessage(104, LogLevel.Error, "hub messages from or for another node were dropped after an internal error")]
    public static partial void Defect(ILogger logger, Exception exception);
}
