using System.Collections.Concurrent;
using RaftKv.Engine.Buffers;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Channels;

/// <summary>
/// Subscriptions of one connection, and the messages that wait for it. The connection changes the subscriptions;
/// messages come from any thread.
/// </summary>
/// <remarks>
/// Invariant: at most <paramref name="mostBytes"/> of messages wait. A slower client is disconnected, so other clients
/// do not wait and no message is skipped (RespPubSubTests).
/// </remarks>
/// <param name="mostBytes">The limit, bytes.</param>
internal sealed class Subscriber(long mostBytes)
{
    /// <summary>Bytes of a subscription beside its name. A compiled pattern takes PatternCost for each byte.</summary>
    private const int SubscriptionCost = 128, PatternCost = 32;

    private readonly ConcurrentQueue<ChannelMessage> _messages = new();
    private long _waitingBytes;

    public static ReadOnlySpan<SubscriptionKind> Kinds => [SubscriptionKind.Channel, SubscriptionKind.Pattern, SubscriptionKind.Sharded];

    public HashSet<byte[]> Channels { get; } = new(BytesComparer.Instance);

    public HashSet<byte[]> Patterns { get; } = new(BytesComparer.Instance);

    public HashSet<byte[]> ShardedChannels { get; } = new(BytesComparer.Instance);

    public int Count => Channels.Count + Patterns.Count + ShardedChannels.Count;

    public long SubscribedBytes { get; private set; }

    public int WaitingCount => _messages.Count;

    public long WaitingBytes => Interlocked.Read(ref _waitingBytes);

    /// <summary>Bytes of subscriptions and messages.</summary>
    public long HeldBytes => SubscribedBytes + WaitingBytes;

    /// <summary>True if the client's token can only read. It gets no notifications of secret keys.</summary>
    public bool IsReader { get; set; }

    public Action? OnMessage { get; set; }

    /// <summary>Called with the number of waiting bytes when a message does not fit.</summary>
    public Action<long>? OnFull { get; set; }

    public static int CostOf(int length, bool isPattern) => SubscriptionCost + (isPattern ? (PatternCost * length) + 2048 : length);

    public HashSet<byte[]> NamesOf(SubscriptionKind kind) =>
        kind switch { SubscriptionKind.Pattern => Patterns, SubscriptionKind.Sharded => ShardedChannels, _ => Channels };

    public bool TryAdd(byte[] name, SubscriptionKind kind)
    {
        if (!NamesOf(kind).Add(name))
            return false;
        SubscribedBytes += CostOf(name.Length, kind == SubscriptionKind.Pattern);
        return true;
    }

    public bool TryRemove(byte[] name, SubscriptionKind kind)
    {
        if (!NamesOf(kind).Remove(name))
            return false;
        SubscribedBytes -= CostOf(name.Length, kind == SubscriptionKind.Pattern);
        return true;
    }

    /// <summary>
    /// Writes the reply to SUBSCRIBE and similar commands: the command, the channel or pattern, and the number of
    /// subscriptions. Sharded channels are counted apart from the others.
    /// </summary>
    public void WriteSubscription(RespWriter writer, SubscriptionKind kind, byte[]? name, bool hasEnded)
    {
        writer.Push(3);
        writer.Bulk(kind switch
        {
            SubscriptionKind.Pattern => hasEnded ? "punsubscribe"u8 : "psubscribe"u8,
            SubscriptionKind.Sharded => hasEnded ? "sunsubscribe"u8 : "ssubscribe"u8,
            _ => hasEnded ? "unsubscribe"u8 : "subscribe"u8,
        });
        if (name is null)
            writer.Null();
        else
            writer.Bulk(name);
        writer.Integer(kind == SubscriptionKind.Sharded ? ShardedChannels.Count : Channels.Count + Patterns.Count);
    }

    /// <summary>Appends a message. Does not block.</summary>
    public void Enqueue(ChannelMessage message)
    {
        if (IsReader && KeyEvents.IsOfSecretKey(message.Channel, message.Payload.Span))
            return;
        var waiting = Interlocked.Add(ref _waitingBytes, message.Cost);
        // A message above the limit is accepted if no other message waits.
        if (waiting > mostBytes && waiting > message.Cost)
        {
            Interlocked.Add(ref _waitingBytes, -message.Cost);
            OnFull?.Invoke(waiting);
            return;
        }

        _messages.Enqueue(message);
        OnMessage?.Invoke();
    }

    public void Clear()
    {
        Channels.Clear();
        Patterns.Clear();
        ShardedChannels.Clear();
        SubscribedBytes = 0;
        while (_messages.TryDequeue(out var message))
            Interlocked.Add(ref _waitingBytes, -message.Cost);
    }

    public bool TryWrite(RespWriter writer)
    {
        if (!_messages.TryDequeue(out var message))
            return false;
        Interlocked.Add(ref _waitingBytes, -message.Cost);
        message.Write(writer);
        return true;
    }
}
