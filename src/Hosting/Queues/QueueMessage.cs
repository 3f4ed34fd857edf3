using System.Diagnostics;
using System.Text;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// A message that this process handles. The node renews it until it is completed, retried or disposed. Thread-safe.
/// </summary>
/// <typeparam name="T">Type of the value.</typeparam>
public sealed class QueueMessage<T> : IAsyncDisposable
{
    private readonly T _value;

    internal QueueMessage(QueueDelivery delivery, IValueSerializer<T> serializer)
    {
        var state = delivery.State;
        Delivery = delivery;
        EnqueueId = TraceInId.OwnIdOf(state.Id.Span) is { IsEmpty: false } id ? Encoding.UTF8.GetString(id) : null;
        Error = state.Error.IsEmpty ? null : Encoding.UTF8.GetString(state.Error.Span);
        EnqueuedAt = delivery.Queue.Client.ToDate(delivery.Queue.DueKey, state.AddedAt);
        try
        {
            _value = serializer.Read(delivery.Value);
        }
#pragma warning disable CA1031 // a serializer of the application can throw anything
        catch (Exception e)
#pragma warning restore CA1031
        {
            (_value, ReadError) = (default!, $"The value of message {Id} cannot be read. {Describe(e)}");
        }
    }

    /// <summary>
    /// Id by which other systems can detect a repeat: 36 characters, the same at each attempt and in the dead letters. No other message of
    /// any queue or tenant has it.
    /// </summary>
    public string Id => Delivery.Id;

    /// <summary>The <see cref="EnqueueOptions.Id"/> of the message; null if it had none. A later message can have the same.</summary>
    public string? EnqueueId { get; }

    /// <summary>The value.</summary>
    /// <exception cref="WrongValueException">The message is a dead letter whose value the serializer cannot read.</exception>
    public T Value => ReadError is null ? _value : throw new WrongValueException(ReadError);

    /// <summary>Number of this attempt, from 1. It begins again when the message moves to or from the dead letters.</summary>
    public int Attempt => (int)Delivery.State.Attempts;

    /// <summary>Time at which the message was added, by the clock of its group.</summary>
    public DateTimeOffset EnqueuedAt { get; }

    /// <summary>Last reason that was given for a failed attempt, cut to 682 characters; null if there is none.</summary>
    public string? Error { get; }

    /// <summary>Fires when another worker may get the message, because this node could not renew it. Exceptions of callbacks are logged.</summary>
    public CancellationToken Lost => Delivery.Lost;

    /// <summary>Context of the span that has added the message, as the parent of your own span. The default if the message has none.</summary>
    /// <remarks>
    /// A message has a context if it was added without an <see cref="EnqueueId"/>, in a sampled span of the activity source <c>RaftKv.Queues</c>.
    /// </remarks>
    public ActivityContext TraceContext => TraceInId.ContextOf(Delivery.State.Id.Span);

    internal QueueDelivery Delivery { get; }

    /// <summary>Null if the serializer has read the value.</summary>
    internal string? ReadError { get; }

    /// <summary>Removes the message. Returns false if another worker has got it, or it was returned to the queue.</summary>
    /// <remarks>After an <see cref="OutcomeUnknownException"/>, false can also mean that the earlier call has removed it.</remarks>
    public ValueTask<bool> CompleteAsync(CancellationToken cancellationToken = default) =>
        Delivery.SettleAsync(Settlement.Complete, TimeSpan.Zero, null, mayShare: false, cancellationToken);

    /// <summary>
    /// Removes the message together with the writes of a transaction. The transaction ends with a <see cref="MessageLostException"/> if another
    /// worker has got the message, or it was completed before. Other messages and renewals do not affect the transaction.
    /// </summary>
    /// <exception cref="ArgumentException">The transaction belongs to another tenant.</exception>
    public void Complete(TenantTransaction transaction) => Delivery.Complete(Delivery.Queue.Check(transaction));

    /// <summary>
    /// Returns the message to the queue for a later attempt. After its last attempt it becomes a dead letter. Does nothing if the message was
    /// completed or returned, or another worker has got it.
    /// </summary>
    /// <param name="after">Time before the next attempt; not negative.</param>
    /// <param name="error">The <see cref="Error"/> of the next attempt; null keeps the present one.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public ValueTask RetryAsync(TimeSpan after, string? error = null, CancellationToken cancellationToken = default)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(after, TimeSpan.Zero);
        return new(Delivery.SettleAsync(Delivery.AfterFailure, after, error, mayShare: false, cancellationToken).AsTask());
    }

    /// <summary>
    /// Like <see cref="RetryAsync"/> without a delay, so the attempt counts. It does not throw: if the cluster does not answer, the message comes
    /// back after its lease time.
    /// </summary>
    public ValueTask DisposeAsync() => new(Delivery.EndAsync(Delivery.AfterFailure));

    internal static string Describe(Exception e) => $"{e.GetType().Name}: {e.Message}";
}
