using System.Text.Json.Serialization.Metadata;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <content>Handles of collections, and their requests.</content>
public sealed partial class Tenant
{
    private static readonly TimeSpan LevelInterval = TimeSpan.FromMilliseconds(5);

    /// <summary>Feature level of the cluster; null for the node's own use.</summary>
    internal ClusterLevel? Level { get; init; }

    internal CommandLimits Limits => _limits;

    /// <inheritdoc cref="WallTime.Of"/>
    internal long WallNow => WallTime.Of(_executor);

    /// <summary>Returns a hash: fields with texts as values. Sends no request.</summary>
    /// <exception cref="ArgumentException">The key is too long, or no valid UTF-16.</exception>
    public TenantHash<string> Hash(string key) => Hash(key, TextValueSerializer.Instance);

    /// <summary>Returns a hash with values that are stored as JSON. Sends no request.</summary>
    /// <param name="key">Key of the hash.</param>
    /// <param name="type">Type of the values, from a <c>JsonSerializerContext</c>.</param>
    public TenantHash<T> Hash<T>(string key, JsonTypeInfo<T> type) => Hash(key, new JsonValueSerializer<T>(type));

    /// <summary>Returns a hash with values that a serializer of the application stores. Sends no request.</summary>
    /// <param name="key">Key of the hash.</param>
    /// <param name="serializer">Serializer of the values.</param>
    public TenantHash<T> Hash<T>(string key, IValueSerializer<T> serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        return new TenantHash<T>(this, key, serializer, new StoredHash(this, EncodeCollectionKey(key), ValueKind.Hash));
    }

    /// <summary>Returns a list of texts. Sends no request.</summary>
    /// <exception cref="ArgumentException">The key is too long, or no valid UTF-16.</exception>
    public TenantList<string> List(string key) => List(key, TextValueSerializer.Instance);

    /// <summary>Returns a list of elements that are stored as JSON. Sends no request.</summary>
    /// <param name="key">Key of the list.</param>
    /// <param name="type">Type of the values, from a <c>JsonSerializerContext</c>.</param>
    public TenantList<T> List<T>(string key, JsonTypeInfo<T> type) => List(key, new JsonValueSerializer<T>(type));

    /// <summary>Returns a list of elements that a serializer of the application stores. Sends no request.</summary>
    /// <param name="key">Key of the list.</param>
    /// <param name="serializer">Serializer of the values.</param>
    public TenantList<T> List<T>(string key, IValueSerializer<T> serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        return new TenantList<T>(this, key, serializer, new StoredCollection(this, EncodeCollectionKey(key), ValueKind.List));
    }

    /// <summary>Returns a set of different texts. Sends no request.</summary>
    /// <exception cref="ArgumentException">The key is too long, or no valid UTF-16.</exception>
    public TenantSet Set(string key) => new(this, key, new StoredHash(this, EncodeCollectionKey(key), ValueKind.Set));

    /// <summary>Returns a set whose members are ordered by a score. Sends no request.</summary>
    /// <param name="key">Key of the set.</param>
    /// <param name="descending">True if the highest score comes first. The order belongs to the handle, and is not stored.</param>
    /// <exception cref="ArgumentException">The key is too long, or no valid UTF-16.</exception>
    public TenantSortedSet SortedSet(string key, bool descending = false) =>
        new(this, key, descending, new StoredCollection(this, EncodeCollectionKey(key), ValueKind.SortedSet));

    /// <summary>Returns a stream of texts: a log that many readers follow. Sends no request.</summary>
    /// <exception cref="ArgumentException">The key is too long, or no valid UTF-16.</exception>
    public TenantStream<string> Stream(string key) => Stream(key, TextValueSerializer.Instance);

    /// <summary>Returns a stream of entries that are stored as JSON. Sends no request.</summary>
    /// <param name="key">Key of the stream.</param>
    /// <param name="type">Type of the values, from a <c>JsonSerializerContext</c>.</param>
    public TenantStream<T> Stream<T>(string key, JsonTypeInfo<T> type) => Stream(key, new JsonValueSerializer<T>(type));

    /// <summary>Returns a stream of entries that a serializer of the application stores. Sends no request.</summary>
    /// <param name="key">Key of the stream.</param>
    /// <param name="serializer">Serializer of the values.</param>
    public TenantStream<T> Stream<T>(string key, IValueSerializer<T> serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        return new TenantStream<T>(this, key, serializer, new StoredCollection(this, EncodeCollectionKey(key), ValueKind.Stream));
    }

    /// <summary>True if the other object stands for the same tenant.</summary>
    internal bool IsSameTenant(Tenant other) => _keys.IsSameTenant(other._keys);

    /// <summary>Sends an encoded query of a collection.</summary>
    internal ValueTask<CollectionAnswer> QueryAsync(byte[] key, byte[] query, ReadOptions options, CancellationToken cancellationToken)
    {
        var operation = Rent<CollectionAnswer>(key, TenantChecks.Kind(options.Consistency), options.Timeout);
        operation.Command.Write(query);
        return RunAtLevelAsync(operation, o => ToAnswer(o.Group, ReadOk(o)), cancellationToken);
    }

    /// <summary>Sends a write of a collection whose result is a number. With <paramref name="check"/>, that query must succeed first.</summary>
    /// <returns>The number, or 0 with a check; and the result of the write's condition.</returns>
    internal ValueTask<(long Number, PutResult Result)> ChangeAsync(
        byte[] key, Action<PooledBuffer> encode, RequestOptions options, CancellationToken cancellationToken, byte[]? check = null)
    {
        var operation = Rent<(long, PutResult)>(key, OperationKind.Write, options.Timeout);
        encode(operation.Command);
        Func<PendingOperation<(long, PutResult)>, (long, PutResult)> read = check is null ? ReadChanged : ReadChecked;
        return AddConditions(operation, key, options.Lock, check: check) is { } locksApart
            ? RunAcrossPartitionsAsync(operation, locksApart, read, cancellationToken)
            : RunAtLevelAsync(operation, read, cancellationToken);
    }

    /// <summary>Sends an encoded write of a collection. Returns its encoded result, which is Ok or NotFound.</summary>
    internal ValueTask<byte[]> CallAsync(byte[] key, byte[] command, RequestOptions options, CancellationToken cancellationToken)
    {
        var operation = Rent<byte[]>(key, OperationKind.Write, options.Timeout);
        operation.Command.Write(command);
        operation.HasDates = CommandEnvelope.Kind(command) == CommandKind.StreamAdd;
        return AddConditions(operation, key, options.Lock) is { } locksApart
            ? RunAcrossPartitionsAsync(operation, locksApart, CopyResult, cancellationToken)
            : RunAtLevelAsync(operation, CopyResult, cancellationToken);
    }

    /// <summary>Like <see cref="CallAsync"/>, for an encoded preview.</summary>
    internal ValueTask<byte[]> PreviewAsync(byte[] key, byte[] preview, ReadOptions options, CancellationToken cancellationToken)
    {
        var operation = Rent<byte[]>(key, OperationKind.Read, options.Timeout);
        operation.Command.Write(preview);
        return RunAtLevelAsync(operation, CopyResult, cancellationToken);
    }

    private static byte[] CopyResult(PendingOperation<byte[]> operation) =>
        (ReadResult(operation) is { Status: ResultStatus.NotFound } missing ? missing : ReadOk(operation)).ToArray();

    private static (long, PutResult) ReadChanged(PendingOperation<(long, PutResult)> operation) =>
        ReadResult(operation) is { Status: ResultStatus.ConditionFailed } failed
            ? (0, new PutResult(false, failed.Revision))
            : (ReadOk(operation).Number, new PutResult(true, ReadOk(operation).Revision));

    private static (long, PutResult) ReadChecked(PendingOperation<(long, PutResult)> operation) =>
        ReadResult(operation) is { Status: not ResultStatus.Ok } failed ? throw TenantChecks.ErrorOf(failed, operation.Request) : default;

    private byte[] EncodeCollectionKey(string key)
    {
        var encoded = StrictText.Encode(key, nameof(key));
        CheckKey(encoded);
        return encoded;
    }

    private CollectionAnswer ToAnswer(uint group, CommandResult result)
    {
        var collection = new CollectionResult(result);
        return new(result.Revision, ToTime(group, collection.ExpireAt), collection.Count, collection.HasMore, collection.Items.ToArray());
    }

    /// <summary>Runs an operation on collections if the cluster has the feature level of its command.</summary>
    private ValueTask<T> RunAtLevelAsync<T>(PendingOperation<T> operation, Func<PendingOperation<T>, T> read, CancellationToken cancellationToken)
    {
        var level = CommandEnvelope.Level(operation.Command.Span);
        return _executor.FeatureLevel >= level || cancellationToken.IsCancellationRequested
            ? operation.RunAsync(_executor, read, cancellationToken)
            : RunWhenRaisedAsync(operation, level, read, cancellationToken);
    }

    /// <summary>Waits only if the level can come by itself, because a new cluster begins at the first level.</summary>
    private async ValueTask<T> RunWhenRaisedAsync<T>(
        PendingOperation<T> operation, int level, Func<PendingOperation<T>, T> read, CancellationToken cancellationToken)
    {
        try
        {
            // RunAsync refuses the operation of a disposed node. A write above the level of its group would delay the writes of all tenants.
            while (!_executor.IsDisposed && _executor.FeatureLevel < level
                && (operation.Kind == OperationKind.Write || Level?.IsReached(level) != true))
            {
                if (Level is null || Level.IsBlocked(level) || _executor.Now >= operation.Deadline)
                    throw new UnavailableException(
                        CommandEnvelope.Kind(operation.Command.Span) switch
                        {
                            CommandKind.TakePermits => "Rate limiters",
                            >= CommandKind.QueueAdd and <= CommandKind.QueueClear => "Queues",
                            _ => "Collections",
                        }
                        + $" need feature level {level}, which the cluster does not have: "
                        + $"{Level?.DescribeObstacle(level) ?? "upgrade all nodes"}. Nothing was changed.");
                await Task.Delay(LevelInterval, cancellationToken).ConfigureAwait(false);
            }
        }
        catch
        {
            operation.Return();
            throw;
        }

        return await operation.RunAsync(_executor, read, cancellationToken).ConfigureAwait(false);
    }
}
