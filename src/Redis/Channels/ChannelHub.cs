using System.Buffers.Binary;
using System.Text;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;

namespace RaftKv.Redis.Channels;

/// <summary>
/// Pub/sub channels of all tenants: the subscribers on this node, and the broadcast to other nodes. As in Redis, a
/// message reaches only clients that are connected and subscribed; it is neither stored nor repeated. Thread-safe.
/// </summary>
/// <remarks>
/// A message goes to all nodes, and each answers with its number of subscribers. Copies of all subscriptions would save this round trip, but
/// need memory, a wait in SUBSCRIBE and a repair after each lost connection. Nodes below feature level 3 get a broadcast, and do not answer.
/// Invariant: channels are compared with patterns outside the lock, because a tenant may have thousands of long
/// patterns. Slow comparisons run on the thread pool (RespPubSubTests).
/// Invariant: messages of one node for a tenant's channels are delivered in their order (RespPubSubTests).
/// </remarks>
/// <param name="broadcast">Sends a message to the nodes that <see cref="Nodes"/> does not reach: those of earlier versions.</param>
/// <param name="isBehind">True while large messages to other nodes are still queued. Defaults to never.</param>
internal sealed partial class ChannelHub(
    Action<ReadOnlyMemory<byte>> broadcast, Action<IThreadPoolWorkItem>? schedule = null, Func<bool>? isBehind = null, ILogger? logger = null)
{
    /// <summary>
    /// Bytes of messages from other nodes that may wait here, for all tenants together. Further messages are dropped.
    /// </summary>
    private const long MaxQueuedBytes = 32 << 20;

    /// <summary>After a longer message the publisher waits until it is sent.</summary>
    private const int LongMessage = 64 << 10;

    /// <summary>
    /// Bytes per second. Limits the wait after a message, because a node on a slow link can be behind for minutes.
    /// </summary>
    private const double MinRate = 10 << 20;

    /// <summary>Ends the scope of sharded channels. A tenant's own scope ends with its id.</summary>
    private const string ShardedSuffix = ":s";

    private readonly Action<IThreadPoolWorkItem> _schedule = schedule
        ?? (static item => ThreadPool.UnsafeQueueUserWorkItem(item, preferLocal: false));
    private readonly Lock _gate = new();
    private readonly Dictionary<string, TenantChannels> _tenants = [];
    private readonly Dictionary<string, KeyEventSetting> _settings = [];
    private MessageOrder? _order;
    private long _waitingBytes;

    /// <summary>Bytes of the messages that wait for their delivery to subscribers.</summary>
    public long WaitingBytes => Interlocked.Read(ref _waitingBytes);

    /// <summary>The other nodes that answer a message with the number of their subscribers.</summary>
    public NodeQuestions Nodes { get; init; } = NodeQuestions.None;

    public TimeProvider Clock { get; init; } = GuardedTime.Instance;

    /// <summary>Each tenant's first value of <c>notify-keyspace-events</c>; null if the node was started without one.</summary>
    public KeyEventSetting? InitialSetting { get; init; }

    /// <summary>
    /// Returns the scope in which a tenant has subscriptions of a kind. Sharded channels are the ordinary channels of another scope, so a node of an
    /// earlier version reads their messages correctly, and has no subscribers for them.
    /// </summary>
    public static string ScopeOf(string tenant, SubscriptionKind kind) => kind == SubscriptionKind.Sharded ? tenant + ShardedSuffix : tenant;

    public void Subscribe(string tenant, Subscriber subscriber, byte[] name, bool isPattern)
    {
        lock (_gate)
        {
            if (!_tenants.TryGetValue(tenant, out var channels))
                _tenants.Add(tenant, channels = new TenantChannels(GetsEvents, tenant.EndsWith(ShardedSuffix, StringComparison.Ordinal)));
            channels.Add(subscriber, name, isPattern);
        }
    }

    /// <summary>Ends a subscription. No message is delivered to it after the return.</summary>
    public void Unsubscribe(string tenant, Subscriber subscriber, byte[] name, bool isPattern)
    {
        IReadOnlyCollection<KeyEvents> unneeded;
        lock (_gate)
        {
            if (!_tenants.TryGetValue(tenant, out var channels))
                return;
            unneeded = channels.Remove(subscriber, name, isPattern);
            if (channels.IsEmpty)
                _tenants.Remove(tenant);
        }

        foreach (var events in unneeded)
            events.Dispose();
    }

    /// <summary>True if a subscription may get keyspace notifications. It then needs the change feeds, whatever flags the tenant has set.</summary>
    public bool GetsEvents(ReadOnlySpan<byte> name, bool isPattern) =>
        KeyEvents.IsKeyEventChannel(name) || (isPattern && InitialSetting is not null && KeyEvents.IsWidePattern(name));

    /// <summary>Returns the tenant's <c>notify-keyspace-events</c> on this node; null without <see cref="InitialSetting"/>.</summary>
    public KeyEventSetting? FindSetting(string tenant)
    {
        if (InitialSetting is null)
            return null;
        lock (_gate)
            return _settings.GetValueOrDefault(tenant, InitialSetting);
    }

    public void ChangeSetting(string tenant, KeyEventSetting setting)
    {
        lock (_gate)
            _settings[tenant] = setting;
    }

    /// <summary>
    /// Begins the keyspace notifications of a database if the tenant has subscribers for them and they do not run yet.
    /// Call it after the subscription.
    /// </summary>
    public void StartKeyEvents(string tenant, int database, Func<KeyEvents> begin)
    {
        KeyEvents begun;
        lock (_gate)
        {
            if (!_tenants.TryGetValue(tenant, out var channels) || !channels.HasKeyEventSubscribers || channels.Feeds.ContainsKey(database))
                return;
            channels.Feeds.Add(database, begun = begin());
        }

        _schedule(begun);
    }

    /// <summary>Sends a message to all subscribers of a tenant's channel, on all nodes.</summary>
    /// <param name="place">Null if no message of the connection has had a number. Only nodes of feature level 6 can read a place.</param>
    public Publication Publish(string tenant, ReadOnlySpan<byte> channel, ReadOnlySpan<byte> payload, MessagePlace? place = null)
    {
        var (name, start) = (Encoding.ASCII.GetBytes(tenant), place is null ? 0 : MessagePlace.Size);
        var message = PooledArrays.Allocate(start + 5 + name.Length + channel.Length + payload.Length);
        place?.Write(message);
        message[start] = (byte)name.Length;
        name.CopyTo(message, start + 1);
        BinaryPrimitives.WriteInt32LittleEndian(message.AsSpan(start + 1 + name.Length), channel.Length);
        channel.CopyTo(message.AsSpan(start + 5 + name.Length));
        // The subscribers of this node and the broadcast share one copy. A message may have megabytes.
        var kept = message.AsMemory(start + 5 + name.Length + channel.Length);
        payload.CopyTo(kept.Span);
        broadcast(message);
        var question = Nodes.AskAll(message, TimeSpan.FromSeconds(message.Length / MinRate));
        if (place is not null && !IsSlow(tenant, channel.Length))
            return new Publication(Receive(message), question);
        // A slow comparison must delay its publisher, so only the number takes its place in the order.
        if (place is not null)
            Receive(message.AsSpan(..start));
        return new Publication(Deliver(null, tenant, channel, payload, kept, skipsWidePatterns: false), question);
    }

    /// <summary>
    /// Returns a task that ends when a published message of this length has left for the other nodes, or null if there
    /// is no need to wait. Without the wait, a client could publish long messages faster than other nodes receive them,
    /// and the queue would starve Raft.
    /// </summary>
    public Task? WaitUntilSent(int length, TimeProvider clock) =>
        length > LongMessage && isBehind?.Invoke() is true ? WaitUntilSentAsync(length, isBehind, clock) : null;

    private static async Task WaitUntilSentAsync(int length, Func<bool> isBehind, TimeProvider clock)
    {
        var longest = TimeSpan.FromSeconds(length / MinRate);
        var began = clock.GetTimestamp();
        do
            await Task.Delay(TimeSpan.FromMilliseconds(1), clock).ConfigureAwait(false);
        while (isBehind() && clock.GetElapsedTime(began) < longest);
    }

    /// <summary>
    /// Delivers a message of another node. Format: perhaps a <see cref="MessagePlace"/>, length of the tenant (1), tenant, length of the channel (4),
    /// channel, payload. Malformed messages are ignored, and an exception costs only the message: this is the thread of a shard.
    /// </summary>
    /// <returns>The number of subscribers. Those of patterns are missing if the comparison is left to the thread pool.</returns>
    public int Receive(ReadOnlySpan<byte> message)
    {
        try
        {
            if (MessagePlace.Read(message) is not { } place)
                return DeliverReceived(message, isHeld: false);
            var order = LazyInitializer.EnsureInitialized(ref _order, () => new MessageOrder(Receive, Clock));
            return order.Add(place, message[MessagePlace.Size..]) ?? DeliverReceived(message[MessagePlace.Size..], isHeld: true);
        }
#pragma warning disable CA1031 // see the summary
        catch (Exception e)
#pragma warning restore CA1031
        {
            LogDefect(e);
            return 0;
        }
    }

    /// <param name="isHeld">True to count the subscribers only.</param>
    private int DeliverReceived(ReadOnlySpan<byte> message, bool isHeld)
    {
        if (message.Length < 5 || message.Length < 5 + message[0])
            return 0;
        var tenant = Encoding.ASCII.GetString(message.Slice(1, message[0]));
        var rest = message[(5 + message[0])..];
        var length = BinaryPrimitives.ReadInt32LittleEndian(message[(1 + message[0])..]);
        if (length < 0 || length > rest.Length)
            return 0;
        var channel = rest[..length];
        if (!isHeld && !TryQueue(tenant, channel, rest[length..]))
            return Deliver(tenant, channel, rest[length..]);
        lock (_gate)
            return _tenants.TryGetValue(tenant, out var channels) ? channels.CountReceivers(channel) : 0;
    }

    /// <summary>True if comparing a channel name of this length with all patterns may take long.</summary>
    public bool IsSlow(string tenant, int length)
    {
        lock (_gate)
            return _tenants.TryGetValue(tenant, out var channels) && channels.IsSlow(length);
    }

    /// <summary>Delivers a message to this node's subscribers of a channel. Returns their number.</summary>
    /// <param name="tenant">Scope of the channel, see <see cref="Execution.RespSession.ChannelScope"/>.</param>
    /// <param name="skipsWidePatterns">True to reach only patterns that begin with <c>__key</c>.</param>
    public int Deliver(string tenant, ReadOnlySpan<byte> channel, ReadOnlySpan<byte> payload, bool skipsWidePatterns = false) =>
        Deliver(null, tenant, channel, payload, default, skipsWidePatterns);

    private int Deliver(TenantChannels? channels, string tenant, ReadOnlySpan<byte> channel, ReadOnlySpan<byte> payload, ReadOnlyMemory<byte> kept,
        bool skipsWidePatterns)
    {
        PatternSubscribers[] patterns;
        lock (_gate)
        {
            if (channels is null && !_tenants.TryGetValue(tenant, out channels))
                return 0;
            patterns = channels.Patterns;
            if (patterns.Length == 0)
                return channels.Deliver(channel, payload, kept, null);
        }

        List<PatternSubscribers>? matching = null;
        foreach (var pattern in patterns)
        {
            if ((!skipsWidePatterns || KeyEvents.IsKeyEventChannel(pattern.Name)) && pattern.Pattern.Matches(channel))
                (matching ??= []).Add(pattern);
        }

        lock (_gate)
            return channels.Deliver(channel, payload, kept, matching);
    }

    /// <summary>Returns a page of a tenant's channels or patterns that have subscribers on this node, in byte order from a name on.</summary>
    public byte[][] ListNames(string tenant, bool isPattern, byte[] first, int count)
    {
        lock (_gate)
            return _tenants.TryGetValue(tenant, out var channels) ? [.. channels.ListFrom(first, isPattern).Take(count)] : [];
    }

    public int CountChannels(string tenant)
    {
        lock (_gate)
            return _tenants.TryGetValue(tenant, out var channels) ? channels.ChannelCount : 0;
    }

    public int CountSubscribers(string tenant, ReadOnlySpan<byte> channel)
    {
        lock (_gate)
            return _tenants.TryGetValue(tenant, out var channels) ? channels.Count(channel) : 0;
    }

    public int CountPatterns(string tenant)
    {
        lock (_gate)
            return _tenants.TryGetValue(tenant, out var channels) ? channels.PatternCount : 0;
    }

    /// <summary>
    /// Queues a message for a background thread if its delivery is slow, or if earlier messages of the tenant are
    /// queued there.
    /// </summary>
    private bool TryQueue(string tenant, ReadOnlySpan<byte> channel, ReadOnlySpan<byte> payload)
    {
        ChannelMessageQueue? begun = null;
        lock (_gate)
        {
            if (!_tenants.TryGetValue(tenant, out var channels) || (channels.Queued is null && !channels.IsSlow(channel.Length)))
                return false;
            var message = new ChannelMessage(null, channel.ToArray(), payload.ToArray());
            if (Interlocked.Add(ref _waitingBytes, message.Cost) > MaxQueuedBytes)
            {
                Interlocked.Add(ref _waitingBytes, -message.Cost);
                return true;
            }

            channels.Queued ??= begun = CreateQueue(tenant, channels);
            channels.Queued.Add(message);
        }

        if (begun is not null)
            _schedule(begun);
        return true;
    }

    private ChannelMessageQueue CreateQueue(string tenant, TenantChannels channels)
    {
        return new ChannelMessageQueue(DeliverNext, () => TryEndQueue(channels), _schedule);

        void DeliverNext(ChannelMessage message)
        {
            Interlocked.Add(ref _waitingBytes, -message.Cost);
            try
            {
                Deliver(channels, tenant, message.Channel, message.Payload.Span, message.Payload, skipsWidePatterns: false);
            }
#pragma warning disable CA1031 // on the thread pool it would end the process
            catch (Exception e)
#pragma warning restore CA1031
            {
                LogDefect(e);
            }
        }
    }

    /// <summary>Ends a queue that is empty. Returns false if another message has arrived.</summary>
    private bool TryEndQueue(TenantChannels channels)
    {
        lock (_gate)
        {
            if (!channels.Queued!.IsEmpty)
                return false;
            channels.Queued = null;
            return true;
        }
    }

    private void LogDefect(Exception defect) => LogDefect(logger ?? NullLogger.Instance, defect);

    [LoggerMessage(11, LogLevel.Error, "a published message was dropped after an internal error")]
    private static partial void LogDefect(ILogger logger, Exception defect);
}
