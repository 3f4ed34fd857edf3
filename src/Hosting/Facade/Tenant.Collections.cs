using System.Text.Json.Serialization.Metadata;
using System.Threading.RateLimiting;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.RateLimits;

namespace RaftKv.Hosting;

/// <content>Collections, work queues and rate limiters.</content>
public sealed partial class Tenant
{
    /// <summary>Returns a hash: fields with texts as values. Sends no request.</summary>
    /// <exception cref="ArgumentException">The key is too long, or no valid UTF-16.</exception>
    public TenantHash<string> Hash(string key) => Hash(key, TextValueSerializer.Instance);

    /// <summary>Returns a hash with values that are stored as JSON. Sends no request.</summary>
    /// <param name="key">Key of the hash.</param>
    /// <param name="type">Type of the values, from a <c>JsonSerializerContext</c>.</param>
    public TenantHash<T> Hash<T>(string key, JsonTypeInfo<T> type) => Hash(key, Client.Context.SerializerOf(type));

    /// <summary>Returns a hash with values that a serializer of the application stores. Sends no request.</summary>
    /// <param name="key">Key of the hash.</param>
    /// <param name="serializer">Serializer of the values.</param>
    public TenantHash<T> Hash<T>(string key, IValueSerializer<T> serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        return new TenantHash<T>(Client, key, serializer, new StoredHash(Client, Client.EncodeCollectionKey(key), ValueKind.Hash));
    }

    /// <summary>Returns a list of texts. Sends no request.</summary>
    /// <exception cref="ArgumentException">The key is too long, or no valid UTF-16.</exception>
    public TenantList<string> List(string key) => List(key, TextValueSerializer.Instance);

    /// <summary>Returns a list of elements that are stored as JSON. Sends no request.</summary>
    /// <param name="key">Key of the list.</param>
    /// <param name="type">Type of the values, from a <c>JsonSerializerContext</c>.</param>
    public TenantList<T> List<T>(string key, JsonTypeInfo<T> type) => List(key, Client.Context.SerializerOf(type));

    /// <summary>Returns a list of elements that a serializer of the application stores. Sends no request.</summary>
    /// <param name="key">Key of the list.</param>
    /// <param name="serializer">Serializer of the values.</param>
    public TenantList<T> List<T>(string key, IValueSerializer<T> serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        return new TenantList<T>(Client, key, serializer, new StoredCollection(Client, Client.EncodeCollectionKey(key), ValueKind.List));
    }

    /// <summary>Returns a set of different texts. Sends no request.</summary>
    /// <exception cref="ArgumentException">The key is too long, or no valid UTF-16.</exception>
    public TenantSet Set(string key) => new(Client, key, new StoredHash(Client, Client.EncodeCollectionKey(key), ValueKind.Set));

    /// <summary>Returns a set whose members are ordered by a score. Sends no request.</summary>
    /// <param name="key">Key of the set.</param>
    /// <param name="descending">True if the highest score comes first. The order belongs to the handle, and is not stored.</param>
    /// <exception cref="ArgumentException">The key is too long, or no valid UTF-16.</exception>
    public TenantSortedSet SortedSet(string key, bool descending = false) =>
        new(Client, key, descending, new StoredCollection(Client, Client.EncodeCollectionKey(key), ValueKind.SortedSet));

    /// <summary>Returns a stream of texts: a log that many readers follow. Sends no request.</summary>
    /// <exception cref="ArgumentException">The key is too long, or no valid UTF-16.</exception>
    public TenantStream<string> Stream(string key) => Stream(key, TextValueSerializer.Instance);

    /// <summary>Returns a stream of entries that are stored as JSON. Sends no request.</summary>
    /// <param name="key">Key of the stream.</param>
    /// <param name="type">Type of the values, from a <c>JsonSerializerContext</c>.</param>
    public TenantStream<T> Stream<T>(string key, JsonTypeInfo<T> type) => Stream(key, Client.Context.SerializerOf(type));

    /// <summary>Returns a stream of entries that a serializer of the application stores. Sends no request.</summary>
    /// <param name="key">Key of the stream.</param>
    /// <param name="serializer">Serializer of the values.</param>
    public TenantStream<T> Stream<T>(string key, IValueSerializer<T> serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        return new TenantStream<T>(Client, key, serializer, new StoredCollection(Client, Client.EncodeCollectionKey(key), ValueKind.Stream));
    }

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
        Queue(name, Client.Context.SerializerOf(type), options);

    /// <summary>Returns a work queue of messages that a serializer of the application stores. Sends no request.</summary>
    /// <param name="name">Name of the queue.</param>
    /// <param name="serializer">Serializer of the values.</param>
    /// <param name="options">Options of the workers.</param>
    public TenantQueue<T> Queue<T>(string name, IValueSerializer<T> serializer, QueueOptions? options = null) =>
        Client.Queue(name, serializer, options);

    /// <summary>Lists the queues that have messages, dead letters or a pause. The numbers of each queue are one consistent read.</summary>
    /// <remarks>
    /// The list looks through the names of all keys, up to 10,000 in a request. Queues whose names have a {tag} after other characters come last.
    /// A queue that gets its first message or loses its last one meanwhile can be missing or repeated.
    /// </remarks>
    /// <exception cref="UnavailableException">The cluster does not answer, or its feature level is below 3.</exception>
    public IAsyncEnumerable<QueueDescription> ListQueuesAsync(CancellationToken cancellationToken = default) =>
        Client.ListQueuesAsync(cancellationToken);

    /// <summary>
    /// Returns a token bucket that all instances share. Sends no request. Use <c>AcquireAsync</c>, which is one write: <c>AttemptAcquire</c>
    /// would have to block, so it never grants permits.
    /// </summary>
    /// <remarks>
    /// <para>
    /// Permits return one by one, by the cluster's clock, which counts milliseconds. The returned object repeats a refusal without a write,
    /// until the permits are due and for at most a second.
    /// </para>
    /// <para>
    /// Give each policy its own keys. Permits return at the rate of the limiter that took the last one, so a generous limiter would refill
    /// the bucket of a strict one.
    /// </para>
    /// <para>
    /// A call waits a second for the cluster, or <see cref="RaftKvOptions.RequestTimeout"/> if that is shorter. After a timeout, the limiters
    /// of this <see cref="Tenant"/> object do not wait for that group until it answers a probe. A call that gets no answer or is cancelled can
    /// still use up its permits. A quota of the tenant refuses the lease. Without an answer and at a quota, the lease has a
    /// <see cref="MetadataName.ReasonPhrase"/>.
    /// </para>
    /// <para>
    /// The queue and the statistics belong to the returned object. They count calls of <c>AcquireAsync</c>, and estimate the available permits
    /// from earlier answers. <c>AttemptAcquire(0)</c> answers by this estimate.
    /// </para>
    /// </remarks>
    /// <param name="key">Key of the bucket. It exists while permits are missing; delete it to fill the bucket.</param>
    /// <param name="options">Size and rate of the bucket, and the permits that can wait in the queue. They are copied.</param>
    /// <param name="allowWhenUnavailable">Decides if the cluster does not answer, is overloaded or is below feature level 3, if the tenant does
    /// not exist, and if the key holds other data. True: the returned object applies the limit by itself, so each instance can grant that much.
    /// False: the lease is refused; in the last two cases the call ends with an <see cref="Tenants.UnknownTenantException"/> or a
    /// <see cref="WrongValueException"/>.</param>
    /// <exception cref="ArgumentException">The key is too long, or an option is out of range. <c>AutoReplenishment = false</c> and
    /// <see cref="QueueProcessingOrder.NewestFirst"/> are not supported.</exception>
    public RateLimiter RateLimiter(string key, TokenBucketRateLimiterOptions options, bool allowWhenUnavailable = true) =>
        new SharedRateLimiter(Client, Client.EncodeCollectionKey(key), options, allowWhenUnavailable);
}
