using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting.Ports;
using RaftKv.Redis.Commands;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Scripts;

namespace RaftKv.Redis.Connections;

/// <summary>All RESP connections of a listener: clients, limits, and the pumps that run connections. Thread-safe.</summary>
internal sealed class RespServer : IClients
{
    /// <summary>Default of Redis.</summary>
    public const int DefaultMaxClients = 10_000;

    /// <summary>Length of <see cref="RecentRequestsPerSecond"/>.</summary>
    private const int RecentSeconds = 300;

    private readonly ConcurrentDictionary<long, ConnectedClient> _clients = new();
    private readonly ReplyPump[] _pumps;
    private readonly Dictionary<Reactor, ReplyPump> _reactorPumps;
    private readonly Func<uint, long, Reactor?> _reactorOf;
    private long _lastId;
    private long _commandsOfClosed;
    private long _receivedByClosed;
    private long _sentToClosed;
    private readonly Queue<long> _recentRates = new();
    private long _lastCommands;
    private long _lastWebRequests;
    private long _lastCheck;

    /// <param name="schedule">Schedules work that writes replies, never on a shard's thread; null for the thread pool.</param>
    /// <param name="maxMemory">Memory limit of all connections, bytes; null for <see cref="ClientMemory.DefaultLimit"/>.</param>
    /// <param name="reactorOf">Returns the reactor for a client whose requests go to one group; see <see cref="ReactorOf"/>.</param>
    public RespServer(ServerContext context, Action<IThreadPoolWorkItem>? schedule = null, long? maxMemory = null,
        IReadOnlyList<Reactor>? reactors = null, Func<uint, long, Reactor?>? reactorOf = null)
    {
        _reactorOf = reactorOf ?? (static (_, _) => null);
        Context = context;
        context.Scripts = new ScriptService(context, CommandTable.Index);
        Admission = CreateAdmission(DefaultMaxClients, SpareConnections);
        Memory = new ClientMemory(maxMemory ?? ClientMemory.DefaultLimit, () => _clients.Values, context.Logger);
        // One pump keeps two cores busy with sends, which are most of the work. More threads would take the cores from the shards.
        _pumps = new ReplyPump[Math.Max(1, Environment.ProcessorCount / 2)];
        for (var i = 0; i < _pumps.Length; i++)
            _pumps[i] = new ReplyPump(schedule ?? (static item => ThreadPool.UnsafeQueueUserWorkItem(item, preferLocal: false)), context.Clock);
        Reactors = reactors ?? [];
        // The thread pool writes long replies, so other requests do not wait for them.
        _reactorPumps = Reactors.ToDictionary(r => r, r => new ReplyPump(r.Post, context.Clock, _pumps[0]));
    }

    public ServerContext Context { get; }

    /// <summary>Reactors whose threads serve connections; empty for Kestrel's threads and the thread pool.</summary>
    public IReadOnlyList<Reactor> Reactors { get; }

    public ClientMemory Memory { get; }

    public ClientAdmission Admission { get; private init; }

    public ICollection<ConnectedClient> Clients => _clients.Values;

    public IReadOnlyCollection<RespSession> Sessions => [.. _clients.Values.Select(c => c.Session)];

    public int Count => _clients.Count;

    public int MaxClients
    {
        get => Admission.Limit;
        init => Admission = CreateAdmission(value, SpareConnections);
    }

    /// <summary>Connections beyond <see cref="MaxClients"/>: see <see cref="ClientAdmission"/>.</summary>
    public int SpareConnections
    {
        get;
        init => Admission = CreateAdmission(MaxClients, field = value);
    } = ClientAdmission.DefaultSpare;

    public long ConnectionsReceived => Volatile.Read(ref _lastId);

    public long ConnectionsRefused => Admission.Refused;

    public long CommandsProcessed => Volatile.Read(ref _commandsOfClosed) + _clients.Values.Sum(c => c.Session.Commands);

    public long BytesReceived => Volatile.Read(ref _receivedByClosed) + _clients.Values.Sum(c => c.Session.Buffers?.ReceivedBytes ?? 0);

    public long BytesSent => Volatile.Read(ref _sentToClosed) + _clients.Values.Sum(c => c.Session.Buffers?.SentBytes ?? 0);

    public long CommandsPerSecond { get; private set; }

    /// <summary>Redis commands and HTTP requests of this node's clients in each of the last 300 seconds, the latest one last.</summary>
    public IReadOnlyList<long> RecentRequestsPerSecond
    {
        get
        {
            lock (_recentRates)
                return [.. _recentRates];
        }
    }

    public long HeldBytes => Memory.Used + _clients.Values.Sum(c => c.ReservedBytes);

    public long MaxHeldBytes => Memory.Limit;

    public ConnectedClient Open(string remoteAddress, string localAddress, int descriptor = -1)
    {
        var client = new ConnectedClient(
            new RespSession(Context, this, Interlocked.Increment(ref _lastId), remoteAddress, localAddress) { Descriptor = descriptor });
        _clients[client.Session.Id] = client;
        return client;
    }

    public void Close(ConnectedClient client)
    {
        Memory.Report(client, 0);
        if (!_clients.TryRemove(client.Session.Id, out _))
            return;
        Interlocked.Add(ref _commandsOfClosed, client.Session.Commands);
        Interlocked.Add(ref _receivedByClosed, client.Session.Buffers?.ReceivedBytes ?? 0);
        Interlocked.Add(ref _sentToClosed, client.Session.Buffers?.SentBytes ?? 0);
    }

    /// <summary>Measures <see cref="CommandsPerSecond"/> since the last call. One thread calls it about once a second.</summary>
    /// <param name="now">Time of the server's monotonic clock.</param>
    public void MeasureCommands(long now)
    {
        var (commands, webRequests) = (CommandsProcessed, Context.Metrics?.WebRequests ?? 0);
        var elapsed = Context.Clock.GetElapsedTime(_lastCheck, now).TotalSeconds;
        var webRequestsPerSecond = 0L;
        if (elapsed > 0)
        {
            CommandsPerSecond = (long)Math.Round((commands - _lastCommands) / elapsed);
            webRequestsPerSecond = (long)Math.Round((webRequests - _lastWebRequests) / elapsed);
        }

        (_lastCommands, _lastWebRequests, _lastCheck) = (commands, webRequests, now);
        lock (_recentRates)
        {
            _recentRates.Enqueue(CommandsPerSecond + webRequestsPerSecond);
            if (_recentRates.Count > RecentSeconds)
                _recentRates.Dequeue();
        }
    }

    /// <summary>
    /// Returns the pump that runs a client's connection when its operations complete. On a reactor it runs on the
    /// thread that serves the socket.
    /// </summary>
    public ReplyPump PumpOf(ConnectedClient client, Reactor? reactor = null) =>
        reactor is null ? _pumps[client.Session.Id % _pumps.Length] : _reactorPumps[reactor];

    /// <summary>
    /// Returns the reactor that should serve a client: that of its tenant's group. Null to stay, if the tenant has
    /// several partitions or is not known yet.
    /// </summary>
    public Reactor? ReactorOf(RespSession session) =>
        Reactors.Count > 1 && session.Keys is { Partitions: 1 } keys && keys.RouteOfPartition(0) is var route && route != PartitionRoute.Unknown
            ? _reactorOf(route.Group, session.Id) : null;

    private ClientAdmission CreateAdmission(int limit, int spare) => new("RESP", limit, spare, Context.Logger, GuardedTime.Instance);
}
