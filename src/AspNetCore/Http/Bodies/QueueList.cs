using System.Buffers;
using System.Text.Json.Serialization;
using System.Text.Unicode;
using RaftKv.Hosting.Collections;

namespace RaftKv.AspNetCore.Http;

/// <summary>A page of the queues of a tenant.</summary>
/// <param name="Next">The parameter <c>after</c> for the next page; null if none follows. A page can be empty before the end.</param>
internal sealed record QueueList(
    IReadOnlyList<ListedQueue> Queues, [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Next = null);

/// <summary>A <see cref="QueueDescription"/> in JSON.</summary>
internal sealed record ListedQueue(
    string Name,
    long Ready,
    long NotDue,
    long Dead,
    long OldestWaitMs,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool IsPaused = false)
{
    public static ListedQueue Of(QueueDescription queue) =>
        new(queue.Name, queue.Ready, queue.NotDue, queue.Dead, (long)queue.OldestWait.TotalMilliseconds, queue.IsPaused);
}

/// <summary>A page of the messages of a queue.</summary>
/// <param name="Next">The parameter <c>after</c> for the next page; null if none follows.</param>
internal sealed record MessageList(
    IReadOnlyList<ListedMessage> Messages, [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Next = null);

/// <summary>A <see cref="PeekedMessage{T}"/> in JSON. The beginning of its value is UTF-8 text, or else Base64.</summary>
/// <param name="State"><c>ready</c>, <c>delayed</c> or <c>in-work</c>.</param>
/// <param name="Bytes">Length of the whole value.</param>
/// <param name="IsCut">True if the value is longer than its beginning here.</param>
internal sealed record ListedMessage(
    string Id,
    string State,
    int Attempts,
    DateTimeOffset EnqueuedAt,
    DateTimeOffset DueAt,
    int Bytes,
    bool IsCut,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? EnqueueId = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Error = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Value = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] byte[]? ValueBase64 = null)
{
    public static ListedMessage Of(PeekedMessage<string> message)
    {
        var (isCut, text) = (message.Bytes.Length < message.Length, new char[message.Bytes.Length]);
        // A cut within a character does not make a text binary.
        var isText = Utf8.ToUtf16(message.Bytes, text, out _, out var length, replaceInvalidSequences: false, isFinalBlock: !isCut)
            != OperationStatus.InvalidData;
        var state = message.State switch
        {
            QueueMessageState.Ready => "ready",
            QueueMessageState.Delayed => "delayed",
            _ => "in-work",
        };
        return new ListedMessage(message.Id, state, message.Attempts, message.EnqueuedAt, message.DueAt, message.Length, isCut, message.EnqueueId,
            message.Error, isText ? new string(text, 0, length) : null, isText ? null : message.Bytes);
    }
}

/// <summary>The result of a retry.</summary>
/// <param name="Retried">Number of dead letters that are back in the queue.</param>
internal sealed record RetryResponse(long Retried);

/// <summary>The result of a retry in many tenants.</summary>
/// <param name="Retried">Number of dead letters that are back in their queues.</param>
/// <param name="Failures">The tenants that may still have their dead letters.</param>
/// <param name="Next">The parameter <c>after</c> for the remaining tenants; null if there are none.</param>
internal sealed record TenantsRetryResponse(
    long Retried,
    IReadOnlyList<FailedRetry> Failures,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Next = null);

/// <summary>A tenant in which a retry has failed, with the reason.</summary>
internal sealed record FailedRetry(string Tenant, string Error);
