using System.Collections.Concurrent;
using System.Diagnostics;
using Microsoft.Win32.SafeHandles;
using RaftKv.Engine.Kernel;

namespace RaftKv.Engine.Sockets;

/// <summary>Receives the events of one descriptor.</summary>
internal interface IReactorEvents
{
    /// <summary>True if its events are handled before all others. Peers and the log do not wait for clients.</summary>
    bool IsUrgent { get; }

    /// <summary>Events that wait for their turn, if the target is not urgent; otherwise 0. Set by the reactor only.</summary>
    uint PendingEvents { get; set; }

    /// <summary>Called before <see cref="OnEvents"/>. The target can add a receive to the batch.</summary>
    void Prepare(uint events, SocketBatch receives);

    void OnEvents(uint events);
}

/// <summary>
/// Lets one thread wait for its sockets, for work posted by other threads, and for a timeout (Schmidt, "Reactor: an object
/// behavioral pattern for demultiplexing and dispatching handles for synchronous events", 1995). The owning thread calls
/// <see cref="Wait"/>, <see cref="Dispatch"/> and <see cref="RunPosted"/> in a loop; the other members are thread-safe.
/// A request is received, served and answered on one thread, without waking another. Linux uses epoll, and with io_uring one
/// system call serves many sockets (<see cref="SocketBatch"/>). On other systems the reactor only handles posted work, and
/// sockets use the runtime's event loop (<see cref="HasSockets"/>).
/// </summary>
/// <remarks>
/// Invariant: data written before a call of <see cref="Wake"/> is seen by the owner, because the owner announces its sleep before
/// its last check (<c>ReactorTests</c>).
/// Invariant: one call of <see cref="Dispatch"/> takes at most <see cref="MaxDispatchTime"/> and four events. With hundreds of
/// busy clients the owner does its other work in between (<c>ReactorTests</c>).
/// A late event of a closed descriptor can reach a new socket with the same number. It only causes an attempt that finds no data.
/// </remarks>
public sealed class Reactor : IDisposable
{
    private const int MaxEvents = 256;

    // Limits of one system call, for receiving and for sending.
    private const int MaxReceivesPerCall = 16, MaxSendsPerCall = 256, MaxBytesPerCall = 256 << 10, MaxBatchedSend = 16 << 10;

    private static readonly TimeSpan MaxDispatchTime = TimeSpan.FromMilliseconds(2);

    private readonly ConcurrentQueue<IThreadPoolWorkItem> _posted = new();
    private readonly Lock _gate = new();
    private readonly SafeFileHandle? _epoll;
    private readonly SafeFileHandle? _signal;
    private readonly AutoResetEvent? _event;
    private readonly byte[] _events = GC.AllocateArray<byte>(MaxEvents * Epoll.EventSize, pinned: true);

    // Targets by descriptor. Written under the lock and read without it; replaced when it grows.
    private volatile IReactorEvents?[] _watched = new IReactorEvents?[256];
    private readonly List<(IReactorEvents Target, uint What)> _urgent = [];
    private readonly Queue<IReactorEvents> _pending = new();

    // The next targets, after the batch has received data for them.
    private readonly Queue<(IReactorEvents Target, uint What)> _next = new();

    // Sockets whose batched send has completed and whose writer must be notified.
    private readonly Queue<ReactorSocket> _senders = new();
    private readonly SocketBatch? _receives;
    private readonly SocketBatch? _sends;

    // Id of the thread whose sends are currently batched.
    private int _batchingThread;
    private int _eventCount;
    private int _asleep;

    /// <summary>Creates a reactor for one thread.</summary>
    /// <exception cref="System.ComponentModel.Win32Exception">The process has no free descriptors.</exception>
    public Reactor()
        : this(mayBatch: true)
    {
    }

    /// <summary>Creates a reactor, optionally without <see cref="SocketBatch"/>, as on systems without io_uring.</summary>
    internal Reactor(bool mayBatch)
    {
        if (!HasSockets)
        {
            _event = new AutoResetEvent(false);
            return;
        }

        _epoll = Epoll.Create();
        _signal = Epoll.CreateSignal();
        // With edge triggering each signal is a new event, so the descriptor is never read.
        Epoll.Watch(_epoll, (int)_signal.DangerousGetHandle(), Epoll.Readable | Epoll.EdgeTriggered);
        if (!mayBatch)
            return;
        _receives = SocketBatch.TryCreateReceiver(MaxReceivesPerCall, MaxBytesPerCall);
        _sends = SocketBatch.TryCreateSender(MaxSendsPerCall, MaxBytesPerCall);
    }

    /// <summary>The reactor whose posted work this thread runs after each turn; null on other threads.</summary>
    [field: ThreadStatic]
    public static Reactor? Current { get; set; }

    /// <summary>True if the system supports sockets on a reactor.</summary>
    public static bool HasSockets => Epoll.IsSupported;

    /// <summary>True on the owner's thread while it handles events or posted work.</summary>
    internal bool IsActive => _batchingThread == Environment.CurrentManagedThreadId;

    private bool HasPending => _next.Count > 0 || _pending.Count > 0 || _senders.Count > 0;

    /// <summary>Queues work for the owner's thread. Thread-safe.</summary>
    public void Post(IThreadPoolWorkItem work)
    {
        _posted.Enqueue(work);
        Wake();
    }

    /// <summary>Wakes the owner's thread if it sleeps or is about to sleep. Thread-safe.</summary>
    public void Wake()
    {
        Interlocked.MemoryBarrier();
        if (Volatile.Read(ref _asleep) == 0 || Interlocked.Exchange(ref _asleep, 0) == 0)
            return;
        try
        {
            if (_signal is not null)
                Epoll.Signal(_signal);
            else
                _event!.Set();
        }
        catch (ObjectDisposedException)
        {
            // The owner's thread has ended.
        }
    }

    /// <summary>
    /// Waits until a socket has events, <see cref="Wake"/> is called, a signal arrives or the time has passed.
    /// <see cref="Dispatch"/> handles the events. Returns false if there are none. For the owner's thread.
    /// </summary>
    /// <param name="nanoseconds">Maximum time to wait; 0 to only poll.</param>
    /// <param name="mayWait">Last check before the thread sleeps: returns false if other threads have written something that
    /// needs attention.</param>
    public unsafe bool Wait(long nanoseconds, Func<bool> mayWait)
    {
        ArgumentNullException.ThrowIfNull(mayWait);
        ArgumentOutOfRangeException.ThrowIfNegative(nanoseconds);
        if (nanoseconds > 0)
        {
            Interlocked.Exchange(ref _asleep, 1);
            if (!_posted.IsEmpty || HasPending || !mayWait())
                nanoseconds = 0;
        }

        bool any;
        if (_epoll is null)
        {
            any = nanoseconds > 0 && _event!.WaitOne((int)Math.Min((nanoseconds + 999_999) / 1_000_000, int.MaxValue));
        }
        else
        {
            fixed (byte* events = _events)
                _eventCount = Epoll.Wait(_epoll, events, MaxEvents, nanoseconds);
            any = _eventCount > 0 || HasPending;
        }

        Volatile.Write(ref _asleep, 0);
        return any;
    }

    /// <summary>
    /// Handles the events that <see cref="Wait"/> has found. If there are many, some wait for the next call. For the owner's thread.
    /// </summary>
    public void Dispatch()
    {
        var watched = _watched;
        for (var i = 0; i < _eventCount; i++)
        {
            var (descriptor, events) = Epoll.Read(_events.AsSpan(i * Epoll.EventSize));
            if (descriptor >= watched.Length || Volatile.Read(ref watched[descriptor]) is not { } target)
                continue;
            if (target.IsUrgent)
            {
                _urgent.Add((target, events));
                continue;
            }

            Enqueue(target, events);
        }

        _eventCount = 0;
        if (_urgent.Count > 0)
            DispatchUrgent();
        var began = Stopwatch.GetTimestamp();
        NotifySenders(began);
        while (HasPending && Stopwatch.GetElapsedTime(began) < MaxDispatchTime)
            DispatchSome(began);
    }

    /// <summary>Runs the work that was posted so far. For the owner's thread.</summary>
    public void RunPosted()
    {
        BeginBatch();
        for (var count = _posted.Count; count > 0 && _posted.TryDequeue(out var work); count--)
            work.Execute();
        EndBatch();
    }

    /// <summary>
    /// Closes the descriptors. Call it on the owner's thread or after the thread has ended. Remaining sockets receive no more events.
    /// </summary>
    public void Dispose()
    {
        _epoll?.Dispose();
        _signal?.Dispose();
        _event?.Dispose();
        _receives?.Dispose();
        _sends?.Dispose();
    }

    /// <summary>Calls <paramref name="onSignal"/> on the owner's thread whenever the descriptor is signalled, until it is closed.</summary>
    internal void Watch(SafeFileHandle signal, Action onSignal) => Add((int)signal.DangerousGetHandle(), new SignalEvents(onSignal), Epoll.Readable);

    internal void Add(ReactorSocket socket) => Add(socket.Descriptor, socket, Epoll.Readable | Epoll.Writable | Epoll.PeerEnded);

    internal void Remove(ReactorSocket socket)
    {
        lock (_gate)
        {
            if (_watched[socket.Descriptor] == socket)
                _watched[socket.Descriptor] = null;
        }
    }

    /// <summary>Removes a socket that continues on another reactor. Returns false if it has events that are not handled yet.</summary>
    internal bool TryRelease(ReactorSocket socket)
    {
        if (((IReactorEvents)socket).PendingEvents != 0 || _next.Any(next => next.Target == socket))
            return false;
        Remove(socket);
        Epoll.Unwatch(_epoll!, socket.Descriptor);
        return true;
    }

    /// <summary>Adds a send to the current batch of the owner's thread. Returns false if the caller must send by itself.</summary>
    internal bool TryBatchSend(ReactorSocket socket, ReadOnlySpan<byte> bytes)
    {
        if (!IsActive || bytes.Length is 0 or > MaxBatchedSend
            || _sends?.TryAdd(socket, bytes.Length, out var room) != true)
            return false;
        bytes.CopyTo(room);
        return true;
    }

    /// <summary>Sends the current batch, if this is the thread whose sends are batched.</summary>
    internal void FlushSends()
    {
        if (IsActive)
            _sends?.Run();
    }

    /// <summary>Queues events of a target that is not urgent. For the owner's thread.</summary>
    internal void Enqueue(IReactorEvents target, uint events)
    {
        if (target.PendingEvents == 0)
            _pending.Enqueue(target);
        target.PendingEvents |= events;
    }

    /// <summary>Queues the notification that a batched send has completed.</summary>
    internal void EnqueueSender(ReactorSocket socket) => _senders.Enqueue(socket);

    private void DispatchUrgent()
    {
        if (_urgent.Count > 1 && _receives is not null)
        {
            foreach (var (target, events) in _urgent)
                target.Prepare(events, _receives);
            _receives.Run();
        }

        BeginBatch();
        foreach (var (target, events) in _urgent)
            target.OnEvents(events);
        _urgent.Clear();
        EndBatch();
    }

    /// <summary>Handles some of the waiting events, until the time limit is reached.</summary>
    private void DispatchSome(long began)
    {
        if (_next.Count == 0)
            ReceiveForSome();
        BeginBatch();
        for (var handled = 1; _next.TryDequeue(out var next); handled++)
        {
            next.Target.OnEvents(next.What);
            if ((handled & 3) == 0 && Stopwatch.GetElapsedTime(began) > MaxDispatchTime)
                break;
        }

        EndBatch();
    }

    private void ReceiveForSome()
    {
        var isAlone = _pending.Count == 1;
        while (_next.Count < MaxReceivesPerCall && _pending.TryDequeue(out var target))
        {
            var events = target.PendingEvents;
            target.PendingEvents = 0;
            _next.Enqueue((target, events));
            if (!isAlone && _receives is not null)
                target.Prepare(events, _receives);
        }

        _receives?.Run();
    }

    /// <summary>Starts to batch the sends of this thread.</summary>
    private void BeginBatch() => _batchingThread = Environment.CurrentManagedThreadId;

    /// <summary>Sends the batch. Callbacks of its writers may send more, which leaves without a batch.</summary>
    private void EndBatch()
    {
        FlushSends();
        _batchingThread = 0;
        if (_senders.Count > 0)
            NotifySenders(Stopwatch.GetTimestamp());
    }

    private void NotifySenders(long began)
    {
        for (var handled = 1; _senders.TryDequeue(out var sender); handled++)
        {
            sender.NotifyWriter();
            if ((handled & 3) == 0 && Stopwatch.GetElapsedTime(began) > MaxDispatchTime)
                return;
        }
    }

    private void Add(int descriptor, IReactorEvents target, uint events)
    {
        lock (_gate)
        {
            var watched = _watched;
            if (descriptor >= watched.Length)
            {
                Array.Resize(ref watched, (int)System.Numerics.BitOperations.RoundUpToPowerOf2((uint)descriptor + 1));
                _watched = watched;
            }

            Volatile.Write(ref watched[descriptor], target);
        }

        try
        {
            Epoll.Watch(_epoll!, descriptor, events | Epoll.EdgeTriggered);
        }
        catch
        {
            Volatile.Write(ref _watched[descriptor], null);
            throw;
        }
    }

    private sealed class SignalEvents(Action onSignal) : IReactorEvents
    {
        public bool IsUrgent => true;

        public uint PendingEvents { get; set; }

        public void Prepare(uint events, SocketBatch receives)
        {
            // A signal has no data to receive.
        }

        public void OnEvents(uint events) => onSignal();
    }
}
