using System.Text;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <content>Handles of work queues, and their requests.</content>
public sealed partial class Tenant
{
    /// <summary>Null for the node's own use.</summary>
    internal NodeQueues? Queues { get; init; }

    /// <summary>Null for the node's own use.</summary>
    internal string? Name => _limiter?.Name;

    /// <summary>Returns a work queue of texts. Each message goes to one worker, and again to another if that one fails. Sends no request.</summary>
    /// <param name="name">Name of the queue. Its keys begin with <c>{name}:</c>, or with <c>name:</c> if the name has a {tag}.</param>
    /// <param name="options">Options of the workers.</param>
    /// <exception cref="ArgumentException">The name is empty, too long or no valid UTF-16, or it begins with a closing brace.</exception>
    public TenantQueue<string> Queue(string name, QueueOptions? options = null) => Queue(name, TextValueSerializer.Instance, options);

    /// <summary>Returns a work queue of messages that are stored as JSON. Sends no request.</summary>
    /// <param name="name">Name of the queue.</param>
    /// <param name="type">Type of the values, from a <c>JsonSerializerContext</c>.</param>
    /// <param name="options">Options of the workers.</param>
    public TenantQueue<T> Queue<T>(string name, JsonTypeInfo<T> type, QueueOptions? options = null) =>
        Queue(name, new JsonValueSerializer<T>(type), options);

    /// <summary>Returns a work queue of messages that a serializer of the application stores. Sends no request.</summary>
    /// <param name="name">Name of the queue.</param>
    /// <param name="serializer">Serializer of the values.</param>
    /// <param name="options">Options of the workers.</param>
    public TenantQueue<T> Queue<T>(string name, IValueSerializer<T> serializer, QueueOptions? options = null)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        var prefix = KeyPartitioner.HasTag(StrictText.Encode(name, nameof(name))) ? name : $"{{{name}}}";
        var stored = new StoredQueue(this, prefix, options ?? new QueueOptions());
        var longestKey = QueueKeys.MessagesOf(Encoding.UTF8.GetBytes(stored.DeadLetters.Prefix));
        CheckKey(longestKey);
        return KeyPartitioner.HasTag(longestKey)
            ? new TenantQueue<T>(name, serializer, stored)
            : throw new ArgumentException("The name of a queue cannot be empty or begin with '}': it is the {tag} of its keys.", nameof(name));
    }

    /// <summary>Sends an encoded command of a queue. Returns its encoded result, which is Ok.</summary>
    internal ValueTask<byte[]> SendForQueueAsync(byte[] key, byte[] command, TimeSpan? timeout, CancellationToken cancellationToken)
    {
        var kind = CommandEnvelope.Kind(command);
        // The quota of operations has admitted the take. A refused renewal or completion would repeat the work.
        var operation = Rent<byte[]>(
            kind is CommandKind.QueuePeek or CommandKind.QueueBrowse ? OperationKind.Read : OperationKind.Write, timeout,
            continues: kind is CommandKind.QueueSettle or CommandKind.QueueDeadLetter);
        operation.Address(_keys, _keys.HashOf(key));
        operation.Command.Write(command);
        return RunAtLevelAsync(operation, CopyResult, cancellationToken);
    }

    /// <summary>Waits until a tenant that was just opened knows its groups, and so their log times.</summary>
    internal async Task AwaitLogTimesAsync(CancellationToken cancellationToken)
    {
        if (await WaitForRoutesAsync(null, cancellationToken).ConfigureAwait(false) is { HasNoTenant: false } failure)
            throw new UnavailableException(failure.Reason);
    }

    /// <summary>Returns the log time of a key's group, as this node knows it.</summary>
    internal long LogTimeOf(byte[] key) => _executor.TimeOf(RouteOf(key).Group).Now;

    /// <summary>Converts a log time of a key's group to a date.</summary>
    internal DateTimeOffset ToDate(byte[] key, long time) => ToTime(RouteOf(key).Group, time) ?? DateTimeOffset.UnixEpoch;
}
