using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Jobs;

/// <summary>An attempt to run one occurrence of a schedule. Thread-safe.</summary>
public sealed class ScheduledRun
{
    private readonly QueueMessage<string> _message;

    internal ScheduledRun(QueueMessage<string> message, DateTimeOffset plannedAt) => (_message, PlannedAt) = (message, plannedAt);

    /// <summary>Time of the occurrence, with the offset of the schedule's zone. It is the same at each attempt.</summary>
    /// <remarks>
    /// One run stands for all occurrences that were missed. It has the last one if no instance ran, and the first one if it has waited for
    /// another run.
    /// </remarks>
    public DateTimeOffset PlannedAt { get; }

    /// <inheritdoc cref="QueueMessage{T}.Attempt"/>
    public int Attempt => _message.Attempt;

    /// <summary>
    /// Ends the run together with the writes of a transaction, so that they count exactly once. The transaction ends with a
    /// <see cref="MessageLostException"/> if another attempt has begun, or the run was completed before.
    /// </summary>
    /// <exception cref="ArgumentException">The transaction belongs to another tenant than the run.</exception>
    public void Complete(TenantTransaction transaction) => _message.Complete(transaction);
}
