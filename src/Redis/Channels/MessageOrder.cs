namespace RaftKv.Redis.Channels;

/// <summary>
/// Holds a commit's message until those of the earlier commits are delivered, which other nodes may have published. The later messages of its
/// connection wait behind it. A missing message is given up after half a second, because its node may have died. Thread-safe.
/// </summary>
/// <remarks>Invariant: every message is delivered once, and those of a sender in their order (MessageOrderTests).</remarks>
/// <param name="deliver">Delivers a message, and returns the number of its subscribers. It must not throw.</param>
internal sealed class MessageOrder(Func<ReadOnlySpan<byte>, int> deliver, TimeProvider clock)
{
    /// <summary>Ticks are counted in place of time, so that a pause of this node gives up no message that waits in a socket.</summary>
    private const int PatienceTicks = 10;

    /// <summary>Beyond these, the oldest message waits no longer, and the numbers of idle sources are forgotten.</summary>
    private const int MaxHeldBytes = 32 << 20, MaxSources = 100_000;

    private const int HeldOverhead = 256;

    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(50);

    private readonly Lock _gate = new();
    private readonly Dictionary<ulong, Source> _sources = [];
    private readonly Dictionary<ulong, Queue<Held>> _senders = [];
    private readonly Queue<Held> _oldestFirst = new();
    private ITimer? _timer;
    private long _ticks, _bytes;

    /// <summary>Returns the number of the subscribers if the message is delivered at once; otherwise null.</summary>
    public int? Add(MessagePlace place, ReadOnlySpan<byte> message)
    {
        lock (_gate)
        {
            var source = place.Number == 0 ? null : GetOrAdd(place.Source);
            if (!_senders.TryGetValue(place.Sender, out var queue) && (source is null || place.Number <= source.Last + 1))
            {
                var count = deliver(message);
                source?.Pass(place.Number);
                DeliverDue(source?.Lowest);
                return count;
            }

            var held = new Held(place, source, _ticks) { Message = message.ToArray() };
            (queue ?? (_senders[place.Sender] = new())).Enqueue(held);
            source?.Waiting.Enqueue(held, place.Number);
            _oldestFirst.Enqueue(held);
            _bytes += HeldOverhead + message.Length;
            _timer ??= clock.CreateTimer(_ => OnTick(), null, Tick, Timeout.InfiniteTimeSpan);
            EndLongWaits();
            return null;
        }
    }

    private Source GetOrAdd(ulong id)
    {
        if (_sources.TryGetValue(id, out var source))
            return source;
        if (_sources.Count >= MaxSources && _senders.Count == 0)
            _sources.Clear();
        return _sources[id] = new Source();
    }

    private void OnTick()
    {
        lock (_gate)
        {
            _ticks++;
            EndLongWaits();
            _timer!.Dispose();
            _timer = _oldestFirst.Count == 0 ? null : clock.CreateTimer(_ => OnTick(), null, Tick, Timeout.InfiniteTimeSpan);
        }
    }

    private void EndLongWaits()
    {
        while (_oldestFirst.TryPeek(out var oldest) && (oldest.Message is null || _ticks - oldest.Since >= PatienceTicks || _bytes > MaxHeldBytes))
        {
            if (oldest.Message is null)
                _oldestFirst.Dequeue();
            else
                DeliverDue(_senders[(oldest.Source?.Lowest ?? oldest).Place.Sender].Peek(), skipsGap: true);
        }
    }

    /// <summary>Delivers a message if nothing precedes it, and then all that have waited for it.</summary>
    private void DeliverDue(Held? first, bool skipsGap = false)
    {
        if (first is null)
            return;
        for (var candidates = new Stack<Held?>([first]); candidates.TryPop(out var held); skipsGap = false)
        {
            if (held?.Message is not { } message || _senders[held.Place.Sender] is var queue && queue.Peek() != held
                || (held.Place.Number > held.Source?.Last + 1 && !skipsGap))
                continue;
            queue.Dequeue();
            (held.Message, _bytes) = (null, _bytes - HeldOverhead - message.Length);
            deliver(message);
            held.Source?.Pass(held.Place.Number);
            candidates.Push(held.Source?.Lowest);
            if (queue.TryPeek(out var next))
                candidates.Push(next);
            else
                _senders.Remove(held.Place.Sender);
        }
    }

    private sealed class Held(MessagePlace place, Source? source, long since)
    {
        public MessagePlace Place => place;

        public Source? Source => source;

        public long Since => since;

        /// <summary>Null once it is delivered.</summary>
        public byte[]? Message { get; set; }
    }

    private sealed class Source
    {
        /// <summary>The highest number that is delivered.</summary>
        public long Last { get; private set; }

        public PriorityQueue<Held, long> Waiting { get; } = new();

        public Held? Lowest
        {
            get
            {
                while (Waiting.TryPeek(out var held, out _) && held.Message is null)
                    Waiting.Dequeue();
                return Waiting.Count > 0 ? Waiting.Peek() : null;
            }
        }

        public void Pass(long number) => Last = Math.Max(Last, number);
    }
}
