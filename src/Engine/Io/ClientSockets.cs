using System.Net.Sockets;
using System.Runtime.CompilerServices;
using RaftKv.Engine.Sockets;

namespace RaftKv.Engine.Io;

/// <summary>
/// The clients' sockets of all ports of a process in a container. The container pays for their buffers, and the garbage collector does not count
/// them. So when the container is nearly full, clients lose their connections before the kernel ends the process. Thread-safe.
/// </summary>
public sealed class ClientSockets(ContainerMemory container, long limit)
{
    /// <summary>Room for the files of the program, the kernel's tables, and the growth between two measurements.</summary>
    public const long ReserveBytes = 24 << 20;

    /// <summary>The sockets can always keep this much, because it is not the cause of a shortage.</summary>
    public const long FewBytes = 6 << 20;

    /// <summary>A port with this many connections is not the cause of a shortage, and never pauses.</summary>
    public const int FewConnections = 32;

    private const int StallMilliseconds = 250;

    private static readonly TimeSpan AcceptPause = TimeSpan.FromMilliseconds(100), SlowTime = TimeSpan.FromSeconds(10);

    private static readonly Lazy<ClientSockets?> Shared = new(
        static () => new ContainerMemory() is { LimitWithSockets: { } bytes } found ? new(found, bytes) : null, LazyThreadSafetyMode.PublicationOnly);

    // A closed socket leaves the table when it is collected.
    private readonly ConditionalWeakTable<Socket, Action> _clients = [];
    private readonly Lock _gate = new();
    private volatile bool _isUsed;
    private bool _hasRehearsed;

    // Timestamp of the latest disconnection; 0 before the first one.
    private long _disconnectedAt;

    /// <summary>Null if the process has no container that counts sockets towards a limit.</summary>
    public static ClientSockets? OfProcess => Shared.Value;

    public long ContainerBytes => limit;

    public Func<Socket, TcpState?> Inspect { get; init; } = TcpState.Of;

    public TimeProvider Clock { get; init; } = Ambient.Time;

    /// <summary>Returns the bytes that are left in the container.</summary>
    public long MeasureRoom() => container.MeasureRoom() ?? limit;

    /// <summary>
    /// Delays the next connection of a port for some time after <see cref="MakeRoom"/> has disconnected clients. Otherwise they would return at
    /// once, and fill the container again. It does not pay for a connection that waits to be accepted.
    /// </summary>
    /// <param name="open">Number of the port's connections.</param>
    public Task PauseAsync(int open) =>
        open > FewConnections && Volatile.Read(ref _disconnectedAt) is not 0 and var since && Clock.GetElapsedTime(since) < SlowTime
            ? Task.Delay(AcceptPause, Clock) : Task.CompletedTask;

    /// <summary>Takes an accepted socket, and limits its buffers.</summary>
    /// <param name="socket">The socket.</param>
    /// <param name="open">Number of the port's connections, with this one.</param>
    /// <param name="disconnect">Ends the connection. Any thread can call it, also after the end.</param>
    public void Add(Socket socket, int open, Action disconnect)
    {
        ClientBuffers.Limit(socket, open, limit);
        _clients.AddOrUpdate(socket, disconnect);
        _isUsed = true;
    }

    /// <summary>
    /// Disconnects clients until their buffers make up for the room that the container lacks, and returns their number. Those go first that have
    /// held the most bytes for the longest time. Connections that make progress stay until half of the reserve is gone.
    /// </summary>
    public int MakeRoom()
    {
        if (!_isUsed)
            return 0;
        lock (_gate)
        {
            var lacking = ReserveBytes - MeasureRoom();
            // The first call goes on without need, because a full container has no room for the compiler of the rest.
            if (_hasRehearsed && (lacking <= 0 || container.MeasureSockets() <= FewBytes))
                return 0;
            _hasRehearsed = true;
            var holders = _clients.Select(entry => (Socket: entry.Key, Disconnect: entry.Value, State: Inspect(entry.Key) ?? default))
                .Where(one => one.State.IdleMilliseconds >= StallMilliseconds || lacking > ReserveBytes / 2)
                .OrderByDescending(one => one.State.Bytes * (one.State.IdleMilliseconds + 1)).ToList();
            var (excess, count) = (Math.Min(lacking, holders.Sum(one => one.State.Bytes) - FewBytes), 0);
            if (excess > 0)
                Volatile.Write(ref _disconnectedAt, Clock.GetTimestamp());
            for (; excess > 0; excess -= holders[count++].State.Bytes)
                Reset(holders[count].Socket, holders[count].Disconnect);
            return count;
        }
    }

    private static void Reset(Socket socket, Action disconnect)
    {
        try
        {
            // After an ordinary close, the kernel would keep the unsent bytes.
            socket.LingerState = new(enable: true, seconds: 0);
            disconnect();
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            // The client is gone.
        }
    }
}
