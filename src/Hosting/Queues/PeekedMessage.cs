using System.Text;
using System.Text.Json;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>A copy of a message that stays in its queue. Thread-safe.</summary>
/// <typeparam name="T">Type of the value.</typeparam>
public sealed class PeekedMessage<T>
{
    private readonly IValueSerializer<T> _serializer;

    internal PeekedMessage(StoredQueue queue, BrowsedMessage message, IValueSerializer<T> serializer)
    {
        var (state, client) = (message.State, queue.Client);
        (_serializer, Bytes, Length) = (serializer, message.Value, message.Length);
        Id = queue.IdOf(message.Number, state);
        Attempts = int.CreateSaturating(state.Attempts + (queue.HasDeadLetters ? 0 : state.EarlierAttempts));
        EnqueueId = TraceInId.OwnIdOf(state.Id.Span) is { IsEmpty: false } id ? Encoding.UTF8.GetString(id) : null;
        Error = state.Error.IsEmpty ? null : Encoding.UTF8.GetString(state.Error.Span);
        (EnqueuedAt, DueAt) = (client.ToDate(queue.DueKey, state.AddedAt), client.ToDate(queue.DueKey, message.DueAt));
        State = message.DueAt <= client.LogTimeOf(queue.DueKey) ? QueueMessageState.Ready
            : state.Token == 0 ? QueueMessageState.Delayed : QueueMessageState.InWork;
    }

    /// <summary>The <see cref="QueueMessage{T}.Id"/> that workers see.</summary>
    public string Id { get; }

    /// <summary>The <see cref="EnqueueOptions.Id"/> of the message; null if it had none.</summary>
    public string? EnqueueId { get; }

    /// <summary>The value. The serializer reads it at each call, and can throw: a dead letter may be unreadable.</summary>
    /// <exception cref="JsonException">The value does not fit the JSON type. The exception names the message.</exception>
    public T Value => ReadValue();

    /// <summary>Whether a worker can take the message.</summary>
    public QueueMessageState State { get; }

    /// <summary>Number of attempts that have begun. A dead letter keeps them from feature level 4, until it is retried.</summary>
    public int Attempts { get; }

    /// <summary>Time at which the message was added, by the clock of its group.</summary>
    public DateTimeOffset EnqueuedAt { get; }

    /// <summary>Time from which a worker can take it. For a message in work, the end of its lease; for a dead letter, when it became one.</summary>
    public DateTimeOffset DueAt { get; }

    /// <summary>Last reason that was given for a failed attempt; null if there is none.</summary>
    public string? Error { get; }

    /// <summary>The stored value. For HTTP it can be cut.</summary>
    internal byte[] Bytes { get; }

    /// <summary>Length of the whole stored value, in bytes.</summary>
    internal int Length { get; }

    private T ReadValue()
    {
        try
        {
            return _serializer.Read(Bytes);
        }
        catch (JsonException e)
        {
            throw new JsonException($"The value of message {Id} cannot be read. {e.Message}", e.Path, e.LineNumber, e.BytePositionInLine, e);
        }
    }
}
