using RaftKv.Engine.Buffers;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Channels;

/// <summary>Subscriptions to one tenant's channels on this node. Guarded by the lock of <see cref="ChannelHub"/>.</summary>
/// <param name="getsEvents">See <see cref="ChannelHub.GetsEvents"/>.</param>
/// <param name="isSharded">True for the tenant's sharded channels, which have no patterns and no keyspace notifications.</param>
internal sealed class TenantChannels(Func<ReadOnlySpan<byte>, bool, bool> getsEvents, bool isSharded)
{
    private const long FewWords = 100_000;

    /// <summary>Fixed cost of a comparison with a pattern, in bytes of a channel name.</summary>
    private const int WordsForEach = 8;

    private static readonly Comparer<byte[]> ByteOrder = Comparer<byte[]>.Create(static (a, b) => a.AsSpan().SequenceCompareTo(b));

    private readonly Dictionary<byte[], HashSet<Subscriber>> _channels = new(BytesComparer.Instance);
    private readonly Dictionary<byte[], PatternSubscribers> _patterns = new(BytesComparer.Instance);
    private PatternSubscribers[]? _patternList;

    // The keys of both dictionaries in order, so that they can be listed in pages.
    private readonly SortedSet<byte[]> _channelNames = new(ByteOrder), _patternNames = new(ByteOrder);

    // Upper bound of the cost of comparing a channel with all patterns, for each byte of its name.
    private long _patternWords;
    private int _keyEventSubscriptions;

    /// <summary>Running keyspace notifications by database; empty without subscribers.</summary>
    public Dictionary<int, KeyEvents> Feeds { get; private set; } = [];

    public bool HasKeyEventSubscribers => _keyEventSubscriptions > 0;

    public bool IsEmpty => _channels.Count == 0 && _patterns.Count == 0;

    public int ChannelCount => _channels.Count;

    public int PatternCount => _patterns.Count;

    /// <summary>Patterns with subscribers. The array never changes, so it can be read without the lock.</summary>
    public PatternSubscribers[] Patterns => _patternList ??= [.. _patterns.Values];

    /// <summary>Messages of other nodes that wait for a background thread; null if there are none.</summary>
    public ChannelMessageQueue? Queued { get; set; }

    /// <summary>
    /// True if comparing a channel with all patterns may take longer than about 0.1 ms, which is too long for a shard's
    /// thread.
    /// </summary>
    public bool IsSlow(int length) => _patternWords * (length + WordsForEach) > FewWords;

    public int Count(ReadOnlySpan<byte> channel) =>
        _channels.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(channel, out var subscribers) ? subscribers.Count : 0;

    /// <summary>Also counts the subscribers of matching patterns, unless that <see cref="IsSlow"/>.</summary>
    public int CountReceivers(ReadOnlySpan<byte> channel)
    {
        var count = Count(channel);
        foreach (var pattern in IsSlow(channel.Length) ? [] : Patterns)
            count += pattern.Pattern.Matches(channel) ? pattern.Subscribers.Count : 0;
        return count;
    }

    /// <summary>Returns the channels or the patterns with subscribers, in byte order from a name on.</summary>
    public IEnumerable<byte[]> ListFrom(byte[] first, bool isPattern)
    {
        var names = isPattern ? _patternNames : _channelNames;
        return names.Max is { } last && ByteOrder.Compare(first, last) <= 0 ? names.GetViewBetween(first, last) : [];
    }

    public void Add(Subscriber subscriber, byte[] name, bool isPattern)
    {
        HashSet<Subscriber>? subscribers;
        if (!isPattern)
        {
            if (!_channels.TryGetValue(name, out subscribers))
                _channels.Add(name, subscribers = []);
        }
        else if (_patterns.TryGetValue(name, out var pattern))
        {
            subscribers = pattern.Subscribers;
        }
        else
        {
            pattern = new PatternSubscribers(name, new GlobPattern(name), subscribers = []);
            _patterns.Add(name, pattern);
            _patternList = null;
            _patternWords += pattern.Pattern.Words;
        }

        if (subscribers.Count == 0)
            (isPattern ? _patternNames : _channelNames).Add(name);
        if (subscribers.Add(subscriber) && !isSharded && getsEvents(name, isPattern))
            _keyEventSubscriptions++;
    }

    /// <summary>Removes a subscription. Returns the keyspace notifications that no subscription needs any more.</summary>
    public IReadOnlyCollection<KeyEvents> Remove(Subscriber subscriber, byte[] name, bool isPattern)
    {
        var subscribers = isPattern ? _patterns.GetValueOrDefault(name)?.Subscribers : _channels.GetValueOrDefault(name);
        if (subscribers is null || !subscribers.Remove(subscriber))
            return [];
        if (subscribers.Count == 0 && isPattern && _patterns.Remove(name, out var pattern))
        {
            _patternList = null;
            _patternWords -= pattern.Pattern.Words;
            _patternNames.Remove(name);
        }
        else if (subscribers.Count == 0)
        {
            _channels.Remove(name);
            _channelNames.Remove(name);
        }

        if (isSharded || !getsEvents(name, isPattern) || --_keyEventSubscriptions > 0)
            return [];
        var unneeded = Feeds;
        Feeds = [];
        return unneeded.Values;
    }

    /// <summary>Delivers a message to the subscribers of the channel and of matching patterns.</summary>
    /// <param name="kept">The message in memory that may be kept; empty if it has to be copied.</param>
    public int Deliver(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> payload, ReadOnlyMemory<byte> kept, List<PatternSubscribers>? matching)
    {
        var delivered = 0;
        ChannelMessage? message = null;
        if (_channels.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(channel, out var subscribers))
        {
            message = new ChannelMessage(null, channel.ToArray(), kept.IsEmpty ? Copy(payload) : kept) { IsSharded = isSharded };
            foreach (var subscriber in subscribers)
                subscriber.Enqueue(message);
            delivered += subscribers.Count;
        }

        // A client that unsubscribed after the comparison is no longer in the set.
        foreach (var pattern in matching ?? [])
        {
            message ??= new ChannelMessage(null, channel.ToArray(), kept.IsEmpty ? Copy(payload) : kept);
            var matched = message with { Pattern = pattern.Name };
            foreach (var subscriber in pattern.Subscribers)
                subscriber.Enqueue(matched);
            delivered += pattern.Subscribers.Count;
        }

        return delivered;

        static byte[] Copy(ReadOnlySpan<byte> payload)
        {
            var copy = PooledArrays.Allocate(payload.Length);
            payload.CopyTo(copy);
            return copy;
        }
    }
}

/// <summary>
/// Subscribers of a pattern. The lock of <see cref="ChannelHub"/> guards the set; the other members never change.
/// </summary>
internal sealed record PatternSubscribers(byte[] Name, GlobPattern Pattern, HashSet<Subscriber> Subscribers);
