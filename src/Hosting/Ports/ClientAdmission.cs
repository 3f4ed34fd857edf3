using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;

namespace RaftKv.Hosting.Ports;

/// <summary>
/// Shares a port's limit of connections among their owners: the tenants, and the administrators. A new connection is a stranger until it
/// enters for an owner. One owner can have all places. When none is free, a client takes a place from the owner that has the most. Thread-safe.
/// </summary>
/// <remarks>
/// Invariant: a new connection is accepted after at most <see cref="MaxGrace"/>, because the oldest stranger gives way at that age, and
/// owners cannot fill the spare connections.
/// Invariant: a client is refused only if no owner has two places more than its own. The administrators' reserve does not count.
/// Invariant: an owner loses a place only while none is free, and only to an owner with fewer or to the administrators' reserve.
/// <c>ClientAdmissionTests</c> checks all three.
/// </remarks>
/// <param name="kind">Name of the port in the log.</param>
/// <param name="limit">Number of places for owners.</param>
/// <param name="spare">Connections beyond the limit. A quarter of them is the administrators' reserve, and strangers have the rest.</param>
/// <param name="logger">Gets a warning each minute while the limit is reached.</param>
/// <param name="clock">Times these warnings, and the age of strangers.</param>
internal sealed partial class ClientAdmission(string kind, int limit, int spare, ILogger logger, TimeProvider clock)
{
    /// <summary>The owner of all administrators' connections. No tenant can have this name.</summary>
    public const string Administrators = "(administrators)";

    public const int DefaultSpare = 128;

    /// <summary>Time for a TLS handshake, and for a client to show a valid token where one is required.</summary>
    public static readonly TimeSpan LoginTime = TimeSpan.FromSeconds(30);

    /// <summary>The owner of the tokens that have no tenant and are no administrator's.</summary>
    private const string Monitors = "(metrics)";

    /// <summary>Number of an owner's newest connections among which an idle one is searched.</summary>
    private const int IdleSearch = 64;

    private static readonly TimeSpan LogInterval = TimeSpan.FromMinutes(1);

    /// <summary>Range of the age below which a stranger does not give way.</summary>
    private static readonly TimeSpan MaxGrace = TimeSpan.FromMilliseconds(250), MinGrace = TimeSpan.FromMilliseconds(10);

    /// <summary>Strangers that have to give way below this age, and at shorter intervals, are a flood.</summary>
    private static readonly TimeSpan FloodTime = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();

    // Each list begins with its oldest connection. A connection that was told to close is in none.
    private readonly LinkedList<Place> _strangers = new();
    private readonly Dictionary<string, LinkedList<Place>> _owned = new(StringComparer.Ordinal);

    // Places that may be in the list of an earlier owner.
    private readonly HashSet<Place> _passedOn = [];
    private int _open, _entered;
    private long _refused, _displaced;
    private DateTimeOffset _nextReport;
    private TimeSpan _grace = MaxGrace;
    private long _floodedAt;

    // Completes when a place leaves its list; null while no new connection waits.
    private TaskCompletionSource? _changed;

    public int Limit => limit;

    /// <summary>Number of open connections, with strangers and with those that are closing.</summary>
    public int Open => Volatile.Read(ref _open);

    /// <summary>Number of connections that have an owner.</summary>
    public int Entered => Volatile.Read(ref _entered);

    public long Refused => Interlocked.Read(ref _refused);

    private int Reserve => spare / 4;

    private bool IsFull => (long)_entered + _strangers.Count >= (long)limit + spare;

    /// <summary>Returns the owner for which a client with a valid token counts.</summary>
    public static string OwnerOf(TokenGrant grant) => grant.IsAdministrator ? Administrators : grant.Tenant ?? Monitors;

    /// <summary>Counts a new connection as a stranger, until the returned place is disposed. At a full port, any stranger gives way.</summary>
    /// <param name="close">Ends the connection. Any thread can call it, also after the end.</param>
    public Place Accept(Action close)
    {
        var place = new Place(this, close);
        Place? oldest;
        lock (_gate)
            oldest = AddStranger(place, IsFull);
        oldest?.Close();
        return place;
    }

    /// <summary>
    /// Like <see cref="Accept"/>, but waits while the stranger that would give way has had no time to sign in. The listener accepts nothing
    /// meanwhile, so that the kernel's backlog holds a burst.
    /// </summary>
    /// <param name="close">Ends the connection.</param>
    /// <param name="lacksDescriptors">True if a stranger must give way also below the limit. Without one, the result is null.</param>
    public async ValueTask<Place?> AcceptAsync(Action close, bool lacksDescriptors = false)
    {
        var place = new Place(this, close);
        Place? oldest;
        while (true)
        {
            Task changed;
            TimeSpan left;
            lock (_gate)
            {
                if (lacksDescriptors && _strangers.Count == 0)
                    return null;
                var needsRoom = lacksDescriptors || IsFull;
                left = needsRoom ? UseGrace() : TimeSpan.Zero;
                if (left <= TimeSpan.Zero)
                {
                    oldest = AddStranger(place, needsRoom);
                    break;
                }

                changed = (_changed ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;
            }

            // Timers count whole milliseconds.
            await changed.WaitAsync(left + TimeSpan.FromMilliseconds(1), clock).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        oldest?.Close();
        return place;
    }

    private static Place ChooseToClose(LinkedList<Place> places)
    {
        var node = places.Last;
        for (var i = 0; i < IdleSearch && node is not null; i++, node = node.Previous)
        {
            if (node.Value.IsIdle?.Invoke() is true)
                return node.Value;
        }

        return places.Last!.Value;
    }

    /// <summary>Returns the stranger that gives way to a new one, if any.</summary>
    private Place? AddStranger(Place place, bool needsRoom)
    {
        var oldest = needsRoom ? _strangers.First?.Value : null;
        if (oldest is not null)
            Unlist(oldest);
        ListAsStranger(place);
        _open++;
        return oldest;
    }

    /// <summary>
    /// Returns the time that the oldest stranger has left. If it has none, it must give way. In a flood, each such stranger shortens the time of
    /// the next ones. Otherwise silent connections would fill the backlog, and all clients would wait behind them. A TLS handshake keeps its full
    /// time, because clients whose handshakes are cut would return, and continue the flood.
    /// </summary>
    private TimeSpan UseGrace()
    {
        if (_strangers.First?.Value is not { } oldest)
            return TimeSpan.Zero;
        var now = clock.GetTimestamp();
        if (clock.GetElapsedTime(_floodedAt, now) >= FloodTime)
            _grace = MaxGrace;
        var age = clock.GetElapsedTime(oldest.StrangerSince, now);
        if (oldest.HasBegunHandshake)
            return MaxGrace - age;
        var left = _grace - age;
        if (left <= TimeSpan.Zero && age < FloodTime)
            (_floodedAt, _grace) = (now, _grace - ((_grace - MinGrace) / 16));
        return left;
    }

    private void ListAsStranger(Place place)
    {
        place.StrangerSince = clock.GetTimestamp();
        _strangers.AddLast(place.Node);
    }

    private bool TryEnter(Place place, string owner)
    {
        Place? displaced;
        string largest;
        bool shouldReport;
        lock (_gate)
        {
            // The connection is closing, or CountPassedOn has just moved it between two owners.
            if (place.Node.List != _strangers)
                return place.HasEntered;
            if (_entered >= limit)
                CountPassedOn();
            // The reserve lies beyond the limit, so the administrators in it take no place from a tenant.
            if (_entered < (long)limit + Reserve + (owner == Administrators ? 0 : Math.Min(ShareOf(Administrators), 0)))
            {
                List(place, owner);
                return true;
            }

            displaced = FindDisplaced(owner, out largest);
            if (displaced is null)
            {
                _refused++;
            }
            else
            {
                _displaced++;
                Unlist(displaced);
                List(place, owner);
            }

            var now = clock.GetUtcNow();
            shouldReport = now >= _nextReport;
            if (shouldReport)
                _nextReport = now + LogInterval;
        }

        // The caller is in the middle of its own connection's work, and may hold its lock.
        if (displaced is not null)
            Ambient.Post(static other => other.Close(), displaced);
        if (shouldReport)
            LogFull(limit, kind, largest, Refused, Interlocked.Read(ref _displaced));
        return displaced is not null;
    }

    /// <summary>Moves each place that was passed on to the owner of its latest request.</summary>
    private void CountPassedOn()
    {
        Place[] passedOn = [.. _passedOn];
        foreach (var place in passedOn)
        {
            Unlist(place);
            List(place, null);
        }
    }

    /// <summary>Returns the place that an owner may take while none is free; null if the owner has its share.</summary>
    private Place? FindDisplaced(string owner, out string largest)
    {
        var own = ShareOf(owner);
        var (other, most) = (owner, 0);
        foreach (var name in _owned.Keys)
        {
            if (name != owner && ShareOf(name) is var share && share > most)
                (other, most) = (name, share);
        }

        largest = most > Math.Max(own, 0) ? other : owner;
        return most > 0 && most > own + 1 ? ChooseToClose(_owned[other]) : null;
    }

    /// <summary>Returns the places that count against an owner; a negative number while the administrators have not filled their reserve.</summary>
    private int ShareOf(string owner) => (_owned.GetValueOrDefault(owner)?.Count ?? 0) - (owner == Administrators ? Reserve : 0);

    /// <summary>Moves a place to the end of an owner's list. Null stands for the owner of its latest request.</summary>
    private void List(Place place, string? owner)
    {
        place.Node.List?.Remove(place.Node);
        owner = place.Owner = owner is null ? place.LatestOwner : place.LatestOwner = owner;
        if (!_owned.TryGetValue(owner, out var places))
            _owned[owner] = places = new();
        places.AddLast(place.Node);
        _entered++;
    }

    private void Unlist(Place place)
    {
        if (place.Node.List is not { } list)
            return;
        list.Remove(place.Node);
        _changed?.SetResult();
        _changed = null;
        if (place.Owner is not { } owner)
            return;
        if (list.Count == 0)
            _owned.Remove(owner);
        _passedOn.Remove(place);
        (place.Owner, place.IsPassedOn) = (null, false);
        _entered--;
    }

    [LoggerMessage(30, LogLevel.Warning,
        "the limit of {limit} {kind} connections is reached, and {owner} has the most; so far {refused} clients were refused, "
        + "and {displaced} connections were closed for other tenants")]
    private partial void LogFull(int limit, string kind, string owner, long refused, long displaced);

    /// <summary>One connection in the admission. Only its connection calls its methods, one at a time.</summary>
    internal sealed class Place : IDisposable
    {
        private readonly ClientAdmission _all;
        private string _latestOwner = "";
        private volatile string? _owner;
        private bool _isPassedOn, _isDisposed;

        public Place(ClientAdmission all, Action close) => (_all, Close, Node) = (all, close, new(this));

        /// <summary>Ends the connection.</summary>
        public Action Close { get; set; }

        /// <summary>Returns whether the connection is between two requests; null if the port does not know. Must not block.</summary>
        public Func<bool>? IsIdle { get; set; }

        /// <summary>True after the first bytes of a TLS handshake.</summary>
        public bool HasBegunHandshake { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

        public bool HasEntered => _owner is not null;

        internal LinkedListNode<Place> Node { get; }

        internal long StrangerSince { get; set; }

        /// <summary>The owner in whose list the place is; null for a stranger, and after the end.</summary>
        internal string? Owner { get => _owner; set => _owner = value; }

        // Both setters are fences. So either the admission reads the new owner, or the connection reads that it must report it again.
        internal string LatestOwner { get => Volatile.Read(ref _latestOwner); set => Interlocked.Exchange(ref _latestOwner, value); }

        internal bool IsPassedOn { get => Volatile.Read(ref _isPassedOn); set => Interlocked.Exchange(ref _isPassedOn, value); }

        /// <summary>
        /// Counts the connection for an owner. False if it gets no place. A connection that has a place passes it on to the new owner, and
        /// takes the lock for that only once: a proxy can change the tenant with each request.
        /// </summary>
        public bool TryEnter(string owner)
        {
            if (!HasEntered)
                return _all.TryEnter(this, owner);
            if (LatestOwner == owner)
                return true;
            LatestOwner = owner;
            if (IsPassedOn)
                return true;
            lock (_all._gate)
                IsPassedOn = HasEntered && _all._passedOn.Add(this);
            return true;
        }

        /// <summary>Makes the connection a stranger again.</summary>
        public void Leave()
        {
            lock (_all._gate)
            {
                if (!HasEntered)
                    return;
                _all.Unlist(this);
                _all.ListAsStranger(this);
            }
        }

        public void Dispose()
        {
            lock (_all._gate)
            {
                _all.Unlist(this);
                _all._open -= _isDisposed ? 0 : 1;
                _isDisposed = true;
            }
        }
    }
}
