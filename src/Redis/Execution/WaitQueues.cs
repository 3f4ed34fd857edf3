using System.Text;

namespace RaftKv.Redis.Execution;

/// <summary>
/// The clients of this node that wait for keys, in the order of their arrival. Each queue has a <see cref="KeyWatch"/>. After a change its first
/// client gets the turn to attempt, and when that client has left, the next one, until an attempt finds nothing. Thread-safe.
/// </summary>
/// <remarks>
/// A counter, <see cref="Now"/>, orders the reports of changes and the beginnings of attempts.
/// Invariant: no change is missed. A client rests only while an attempt that began after the latest report has found nothing (<c>BlockingTests</c>).
/// Invariant: a queue counts against its tenant's limit until its watch has ended, because a read cannot be cancelled (<c>BlockingTests</c>).
/// </remarks>
internal sealed class WaitQueues
{
    /// <summary>Memory of a queue and its watch, beside the copies of its key.</summary>
    private const int QueueBytes = 1024;

    private readonly Lock _gate = new();
    private readonly Dictionary<QueueName, WaitQueue> _queues = [];
    private readonly Dictionary<string, long> _bytesOfTenants = [];
    private long _now;

    /// <summary>The value to note before an attempt is submitted.</summary>
    public long Now => Volatile.Read(ref _now);

    /// <summary>Adds a client whose first attempt has found nothing. Returns null if its tenant has no room for the keys.</summary>
    /// <param name="attemptedAt"><see cref="Now"/> before that attempt.</param>
    /// <param name="revision">A revision that is not later than the attempt; 0 if none is known.</param>
    public Waiter? TryJoin(RespSession session, byte[][] keys, WaitRule rule, long attemptedAt, ulong revision)
    {
        var (waiter, scope, created) = (new Waiter(session.Wake), session.ChannelScope, new List<WaitQueue>());
        var names = Array.ConvertAll(keys, key => new QueueName(scope, session.Database, Encoding.Latin1.GetString(key), rule));
        List<Waiter>? woken = null;
        lock (_gate)
        {
            var bytes = _bytesOfTenants.GetValueOrDefault(scope) + names.Distinct().Where(name => !_queues.ContainsKey(name)).Sum(BytesOf);
            if (bytes > session.Server.Limits.MaxAwaitedBytes)
                return null;
            _bytesOfTenants[scope] = bytes;
            for (var i = 0; i < keys.Length; i++)
            {
                if (!_queues.TryGetValue(names[i], out var queue))
                {
                    _queues.Add(names[i], queue = new WaitQueue(this, session, names[i], keys[i]));
                    created.Add(queue);
                }

                if (queue.Places.Last?.Value.Waiter == waiter)
                    continue;
                var place = new Place(waiter, queue, i);
                waiter.Places.Add(queue.Places.AddLast(place));
                place.NoteEmpty(attemptedAt);
            }

            GiveTurns(waiter, ref woken);
        }

        // A client that attempts for itself may have an earlier revision than the one that creates the queue.
        created.ForEach(queue => queue.Watch.Start(rule.Rivals is null ? 0 : revision));
        Wake(woken);
        return waiter;
    }

    /// <summary>Ends the turn of a client whose attempt has found nothing, or has not reached the group.</summary>
    public void EndTurn(Waiter waiter, Place turn, long attemptedAt, bool wasAnswered) => Update(waiter, () =>
    {
        if (!wasAnswered)
            turn.Queue.Watch.ReportWhenAvailable();
        turn.NoteEmpty(attemptedAt);
        waiter.Turn = null;
        // The other keys go first. This one may change during each attempt, such as a stream whose entries are acknowledged.
        var index = waiter.Places.FindIndex(node => node.Value == turn);
        waiter.Places.Add(waiter.Places[index]);
        waiter.Places.RemoveAt(index);
    });

    /// <summary>Lets later clients pass a client that cannot attempt for now, or ends that.</summary>
    public void SetAway(Waiter waiter, bool isAway)
    {
        if (waiter.IsAway != isAway)
            Update(waiter, () => (waiter.IsAway, waiter.Turn) = (isAway, null));
    }

    public void Leave(Waiter waiter) => Update(waiter, () =>
    {
        waiter.IsAway = true;
        waiter.Places.ForEach(place => place.List!.Remove(place));
    });

    private static long BytesOf(QueueName name) => QueueBytes + (4L * name.Key.Length) + (2L * (name.Rule.Rivals?.Length ?? 0));

    /// <summary>Called outside the lock, because a connection may run at once.</summary>
    private static void Wake(List<Waiter>? woken) => woken?.ForEach(static waiter => waiter.Wake());

    private static void GiveTurns(Waiter changed, ref List<Waiter>? woken)
    {
        foreach (var node in changed.Places)
            TryGiveTurn(node.Value.Queue.TakesTurns ? node.Value.Queue.FindFirst() : node.Value, ref woken);
    }

    /// <summary>A client that is busy with another key keeps its place, and the others wait for it.</summary>
    private static void TryGiveTurn(Place? place, ref List<Waiter>? woken)
    {
        if (place is not { IsDue: true, Waiter: { IsAway: false, Turn: null } waiter })
            return;
        waiter.Turn = place;
        (woken ??= []).Add(waiter);
    }

    private void Update(Waiter waiter, Action change)
    {
        List<Waiter>? woken = null;
        lock (_gate)
        {
            change();
            GiveTurns(waiter, ref woken);
        }

        Wake(woken);
    }

    /// <summary>Returns false if the queue has ended.</summary>
    private bool OnReport(WaitQueue queue, bool hasChanged)
    {
        List<Waiter>? woken = null;
        lock (_gate)
        {
            if (queue.Places.Count == 0)
            {
                _queues.Remove(queue.Name);
                if ((_bytesOfTenants[queue.Name.Scope] -= BytesOf(queue.Name)) == 0)
                    _bytesOfTenants.Remove(queue.Name.Scope);
                return false;
            }

            if (!hasChanged)
                return true;
            queue.ChangedAt = Interlocked.Increment(ref _now);
            if (queue.TakesTurns)
                TryGiveTurn(queue.FindFirst(), ref woken);
            for (var node = queue.Places.First; node is not null && !queue.TakesTurns; node = node.Next)
                TryGiveTurn(node.Value, ref woken);
        }

        Wake(woken);
        return true;
    }

    internal readonly record struct QueueName(string Scope, int Database, string Key, WaitRule Rule);

    /// <summary>A client that waits. Its connection reads <see cref="Turn"/> without the lock.</summary>
    internal sealed class Waiter(Action wake)
    {
        private volatile Place? _turn;

        public Action Wake => wake;

        /// <summary>In the order in which the keys get a turn.</summary>
        public List<LinkedListNode<Place>> Places { get; } = [];

        /// <summary>The place of the key that the client should attempt, or is attempting; null while it rests.</summary>
        public Place? Turn { get => _turn; set => _turn = value; }

        public bool IsAway { get; set; }
    }

    /// <summary>A client in the queue of one of its keys.</summary>
    internal sealed class Place(Waiter waiter, WaitQueue queue, int keyIndex)
    {
        private long _emptyAt;

        public Waiter Waiter => waiter;

        public WaitQueue Queue => queue;

        /// <summary>Index of the key among those of the client's command.</summary>
        public int KeyIndex => keyIndex;

        public bool IsDue => queue.ChangedAt > (queue.TakesTurns ? queue.EmptyAt : _emptyAt);

        public void NoteEmpty(long attemptedAt) => (_emptyAt, queue.EmptyAt) = (attemptedAt, Math.Max(queue.EmptyAt, attemptedAt));
    }

    internal sealed class WaitQueue
    {
        public WaitQueue(WaitQueues owner, RespSession session, QueueName name, byte[] key) =>
            (Name, Watch) = (name, new KeyWatch(session.Server, session.Keys, key, name.Rule.Kind, hasChanged => owner.OnReport(this, hasChanged)));

        public QueueName Name { get; }

        public KeyWatch Watch { get; }

        public LinkedList<Place> Places { get; } = [];

        public bool TakesTurns => Name.Rule.Rivals is not null;

        /// <summary><see cref="Now"/> after the latest report of a change.</summary>
        public long ChangedAt { get; set; }

        /// <summary><see cref="Now"/> before the latest attempt that has found nothing.</summary>
        public long EmptyAt { get; set; }

        public Place? FindFirst() => Places.FirstOrDefault(static place => !place.Waiter.IsAway);
    }
}
