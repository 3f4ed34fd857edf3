using Microsoft.Extensions.Logging;

namespace RaftKv.Hosting.Collections;

/// <summary>Log messages of work queues. They have no value of a message, and no stored error, which can quote the value.</summary>
internal static partial class QueueLog
{
    public static void HandlerFailed(QueueDelivery delivery, Exception exception) =>
        HandlerFailed(delivery.Queue.Node.Logger, exception, delivery.Queue.Prefix, delivery.Queue.Client.Name, delivery.Id, delivery.State.Attempts);

    public static void DeadLetter(QueueDelivery delivery) =>
        DeadLetters(delivery.Queue.Node.Logger, delivery.Queue.Prefix, delivery.Queue.Client.Name, $"message {delivery.Id}");

    /// <summary>Logs the messages that a take has moved, if there are any.</summary>
    public static void DeadLetters(StoredQueue queue, int count)
    {
        if (count > 0)
            DeadLetters(queue.Node.Logger, queue.Prefix, queue.Client.Name, $"{count} of its messages without attempts left");
    }

    public static void NotRenewed(StoredQueue queue, int count, string reason) =>
        NotRenewed(queue.Node.Logger, queue.Prefix, queue.Client.Name, count, reason);

    public static void NotSettled(QueueDelivery delivery, string reason) =>
        NotSettled(delivery.Queue.Node.Logger, delivery.Queue.Prefix, delivery.Queue.Client.Name, delivery.Id, reason);

    public static void CannotTake(StoredQueue queue, string reason)
    {
        if (queue.Client.ReportProblem($"queue {queue.Prefix}", reason, QueueBackoff.Pause))
            CannotTake(queue.Node.Logger, queue.Prefix, queue.Client.Name, reason);
    }

    /// <summary>Reports all tenants as one service, because an outage concerns thousands of them.</summary>
    public static void PoolCannotTake(StoredQueue queue, string reason, TimeSpan pause)
    {
        if (queue.Client.Context.Problems.Report($"queue {queue.Prefix} of all tenants", reason, pause + queue.Client.Timeout))
            PoolCannotTake(queue.Node.Logger, queue.Prefix, reason);
    }

    public static void HandlerRefused(QueueDelivery delivery, string reason, TimeSpan delay)
    {
        if (delivery.Queue.Client.ReportProblem($"handlers of queue {delivery.Queue.Prefix}", reason, delay))
            HandlerRefused(delivery.Queue.Node.Logger, delivery.Queue.Prefix, delivery.Queue.Client.Name, delivery.Id, reason);
    }

    [LoggerMessage(40, LogLevel.Warning, "queue {queue} of tenant {tenant}: the handler of message {id} has thrown in attempt {attempt}")]
    private static partial void HandlerFailed(ILogger logger, Exception exception, string queue, string? tenant, string id, uint attempt);

    [LoggerMessage(41, LogLevel.Warning, "queue {queue} of tenant {tenant} has moved {messages} to the dead letters; peek there for the errors")]
    private static partial void DeadLetters(ILogger logger, string queue, string? tenant, string messages);

    [LoggerMessage(42, LogLevel.Warning, "queue {queue} of tenant {tenant} could not renew {count} of its messages: {reason}")]
    private static partial void NotRenewed(ILogger logger, string queue, string? tenant, int count, string reason);

    [LoggerMessage(43, LogLevel.Warning, "queue {queue} of tenant {tenant} may not have stored the result of message {id}: {reason}")]
    private static partial void NotSettled(ILogger logger, string queue, string? tenant, string id, string reason);

    [LoggerMessage(44, LogLevel.Warning, "queue {queue} of tenant {tenant} cannot take messages, and keeps trying: {reason}")]
    private static partial void CannotTake(ILogger logger, string queue, string? tenant, string reason);

    [LoggerMessage(300, LogLevel.Warning,
        "queue {queue} of tenant {tenant} slows down, because the store has refused the handler of message {id}, which keeps its attempts: {reason}")]
    private static partial void HandlerRefused(ILogger logger, string queue, string? tenant, string id, string reason);

    [LoggerMessage(565, LogLevel.Warning, "the workers of queue {queue} cannot take the messages of some tenants, and keep trying: {reason}")]
    private static partial void PoolCannotTake(ILogger logger, string queue, string reason);
}
