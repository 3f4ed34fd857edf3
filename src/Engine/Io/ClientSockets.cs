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

    /// <summary>A port with this many connections accepts another one without a measurement.</summary>
    public const int FewConnections = 32;

    private const int StallMilliseconds = 250;

    private static readonly TimeSpan AcceptPause = TimeSpan.FromMilliseconds(100);

    private static readonly Lazy<ClientSockets?> Shared = new(
        static () => new ContainerMemory() is { LimitWithSockets: { } bytes } found ? new(found, bytes) : null, LazyThreadSafetyMode.PublicationOnly);

    // A closed socket leaves the table when it is collected.
    private readonly ConditionalWeakTable<Socket, Action> _clients = [];
    private readonly Lock _gate = new();
    private volatile bool _isUsed;
    private bool _hasRehearsed;

    /// <summary>Null if the process has no container that counts sockets towards a limit.</summary>
    public static ClientSockets? OfProcess => Shared.Value;

    public long ContainerBytes => limit;

    public Func<Socket, TcpState?> Inspect { get; init; } = TcpState.Of;

    private bool IsCrowded => MeasureRoom() < ReserveBytes && container.MeasureSockets() > FewBytes;

    /// <summary>Returns the bytes that are left in the container.</summary>
    public long MeasureRoom() => container.MeasureRoom() ?? limit;

    /// <summary>
    /// Delays the next connection of a port while sockets fill the container. Otherwise disconnected clients would return at once, and fill it
    /// again. The container does not pay for a connection that waits to be accepted.
    /// </summary>
    /// <param name="open">Number of the port's connections.</param>
    public Task PauseAsync(int open) => open > FewConnections && IsCrowded ? Task.Delay(AcceptPause, Ambient.Time) : Task.CompletedTask;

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
            // The first call goes on without need, because a full container has no room for the compiler of the rest.
            if (_hasRehearsed && !IsCrowded)
                return 0;
            _hasRehearsed = true;
            var lacking = ReserveBytes - MeasureRoom();
            var holders = _clients.Select(entry => (Socket: entry.Key, Disconnect: entry.Value, State: Inspect(entry.Key) ?? default))
                .Where(one => one.State.IdleMilliseconds >= StallMilliseconds || lacking > ReserveBytes / 2)
                .OrderByDescending(one => one.State.Bytes * (one.State.IdleMilliseconds + 1)).ToList();
            var (excess, count) = (Math.Min(lacking, holders.Sum(one => one.State.Bytes) - FewBytes), 0);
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
