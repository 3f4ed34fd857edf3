using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Audit;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// A node in memory with connections, all on the test's thread. Commands are answered when <see
/// cref="Client.Send(string)"/> returns, unless the executor delays them.
/// </summary>
internal sealed class RespFixture : IDisposable
{
    private readonly List<Client> _clients = [];

    public RespFixture(
        MemoryExecutorMode mode = MemoryExecutorMode.Inline, RespLimits? limits = null, Action<IThreadPoolWorkItem>? schedule = null,
            long? maxMemory = null, TimeProvider? clock = null,
        ILogger? logger = null, IKeyRouter? router = null, bool requiresToken = false, long maxTenantReplies = 128 << 20, ChannelHub? channels = null,
            AdministrationLog? administration = null, bool allowsScripts = true)
    {
        Executor = new MemoryExecutor(mode);
        Limiters = new TenantLimiters(QuotaClock);
        Tenants = new TenantDirectory(Executor, () => Ring, new(), TimeSpan.FromMinutes(2));
        var cluster = new ClusterDescription(
            [new("n1", "a:1", true), new("n2", "b:1", true), new("n3", "c:1", false)],
            1,
            [new(1, "n1", 3, 10, 10, ["n1", "n2", "n3"], [])]);
        var context = new ServerContext(Executor, router ?? new FixedRoute(new PartitionRoute(1, 0)), () => cluster, logger ?? NullLogger.Instance)
        {
            Limits = limits ?? new RespLimits(),
            NodeName = "n1",
            Administration = administration ?? new AdministrationLog(NullLogger.Instance, TimeProvider.System),
            RequiresToken = requiresToken,
            AllowsScripts = allowsScripts,
            // A tenant gets half of an account.
            Memory = new(new MemoryBudget(static () => long.MaxValue, shards: 1))
            {
                Replies = new(() => 2 * maxTenantReplies),
                Input = new(() => InputLimit) { Heap = new(() => FreeHeapBytes, static _ => 0, static () => 0) },
            },
            Limiters = Limiters,
            Channels = channels ?? new ChannelHub(static _ => { }),
            Clock = clock ?? new UnhurriedClock(),
            RoutesOf = new TenantRouters(Executor, TimeProvider.System).Admit,
            RoutesOfDatabase = (tenant, id, database) => Tenants.RoutesOfDatabase(tenant, id, database),
            HasDatabases = id => Tenants.Parts.Databases.HasDatabases(id),
            TokenUses = new TokenUses(Tenants.Parts.Tokens),
        };
        Server = new RespServer(context, schedule, maxMemory);
    }

    public long InputLimit { get; set; } = 1 << 30;

    public long FreeHeapBytes { get; init; } = 1L << 40;

    /// <summary>
    /// A clock that never advances. Otherwise a slow machine would make connections continue in a later run, which a
    /// test with one thread does not wait for.
    /// </summary>
    internal sealed class UnhurriedClock : TimeProvider
    {
        public override long GetTimestamp() => 0;
    }

    /// <summary>Clock of the quotas, which advances only when a test changes it.</summary>
    public StandingClock QuotaClock { get; } = new();

    public TenantLimiters Limiters { get; }

    public static HashRing Ring { get; } = new([new(1), new(2), new(3)], virtualNodes: 16);

    public MemoryExecutor Executor { get; }

    public TenantDirectory Tenants { get; }

    public RespServer Server { get; }

    /// <summary>Creates a tenant. Returns a token for it.</summary>
    public async Task<string> CreateTenantAsync(string name, TenantSettings? settings = null)
    {
        await Tenants.CreateAsync(name, settings);
        return await Tenants.CreateTokenAsync(name);
    }

    /// <summary>In manual mode: applies a write before the operations that wait.</summary>
    public void ApplyFirst(PartitionRoute route, Action<PooledBuffer> encode)
    {
        var write = new Request { Kind = OperationKind.Write, Route = route };
        encode(write.Command);
        Executor.Submit(write);
        Executor.TurnLast();
    }

    public Client Connect(long outputPause = 64 << 10)
    {
        var client = new Client(Server, outputPause);
        _clients.Add(client);
        return client;
    }

    /// <summary>Opens a connection that the same pump runs.</summary>
    public Client ConnectBeside(Client other)
    {
        while (true)
        {
            var client = Connect();
            if (client.Pump == other.Pump)
                return client;
        }
    }

    public void Dispose()
    {
        foreach (var client in _clients)
            client.Dispose();
        Executor.Dispose();
    }

    internal sealed class Request : Operation
    {
        protected internal override void OnCompleted()
        {
        }
    }

    internal sealed class Client : IDisposable
    {
        private readonly Pipe _toServer = new(Options(long.MaxValue / 2));
        private readonly Pipe _fromServer;
        private readonly RespConnection _connection;

        public Client(RespServer server, long outputPause)
        {
            _fromServer = new Pipe(Options(outputPause));
            var connected = server.Open("client:1", "node:1");
            Pump = server.PumpOf(connected);
            _connection = new RespConnection(server, new Duplex(_toServer.Reader, new StrictWriter(_fromServer.Writer)), Pump, connected);
            _connection.Start();
        }

        public ReplyPump Pump { get; }

        public bool IsClosed => _connection.Closed.IsCompleted;

        public bool IsRunning => _connection.IsRunning;

        public Task Closed => _connection.Closed;

        /// <summary>Sends bytes and returns the replies.</summary>
        public string Send(string bytes) => Send(Encoding.Latin1.GetBytes(bytes));

        public string Send(ReadOnlySpan<byte> bytes)
        {
            Write(bytes);
            return Received();
        }

        public void Write(ReadOnlySpan<byte> bytes)
        {
            _toServer.Writer.Write(bytes);
            _ = _toServer.Writer.FlushAsync().AsTask();
        }

        /// <summary>Sends one command as an array.</summary>
        public string Do(params string[] arguments) => Send(Encode(arguments));

        /// <summary>
        /// Sends a command that another thread may answer, such as the first one for a database. Returns when that thread has left the
        /// connection, so that the next command runs on the test's thread again.
        /// </summary>
        public async Task<string> DoAsync(params string[] arguments)
        {
            var reply = Do(arguments) is { Length: > 0 } atOnce ? atOnce : await ReceiveAsync(1).WaitAsync(TimeSpan.FromMinutes(1));
            await Wait.UntilAsync(() => !_connection.IsRunning);
            return reply;
        }

        public static string Encode(params string[] arguments) =>
            $"*{arguments.Length}\r\n" + string.Concat(arguments.Select(a => $"${a.Length}\r\n{a}\r\n"));

        /// <summary>Returns the replies since the last call, which makes room for more.</summary>
        public string Received()
        {
            var text = new StringBuilder();
            while (_fromServer.Reader.TryRead(out var result))
            {
                text.Append(Encoding.Latin1.GetString(result.Buffer.ToArray()));
                var ended = result.Buffer.IsEmpty;
                _fromServer.Reader.AdvanceTo(result.Buffer.End);
                if (ended)
                    break;
            }
            return text.ToString();
        }

        /// <summary>Returns one piece of the replies, as much as the connection flushed before this call.</summary>
        public int ReceiveOnce()
        {
            if (!_fromServer.Reader.TryRead(out var result))
                return 0;
            var length = (int)result.Buffer.Length;
            _fromServer.Reader.AdvanceTo(result.Buffer.End);
            return length;
        }

        /// <summary>Waits until a number of bytes has arrived, for executors with their own thread.</summary>
        public async Task<string> ReceiveAsync(int count)
        {
            var result = await _fromServer.Reader.ReadAtLeastAsync(count);
            var text = Encoding.Latin1.GetString(result.Buffer.ToArray());
            _fromServer.Reader.AdvanceTo(result.Buffer.End);
            return text;
        }

        /// <summary>Closes the client's side of the connection.</summary>
        public void HangUp() => _toServer.Writer.Complete();

        /// <summary>Sends the last bytes together with the end of the connection.</summary>
        public void HangUpBehind(ReadOnlySpan<byte> last)
        {
            _toServer.Writer.Write(last);
            HangUp();
        }

        /// <summary>Resets the client's socket.</summary>
        public void Reset() => _toServer.Writer.Complete(new IOException("Connection reset by peer"));

        public void Stop() => _connection.Stop();

        /// <summary>Ends the connection, and with it the change feeds of its subscriptions.</summary>
        public void Dispose()
        {
            HangUp();
            if (IsClosed)
                _connection.Dispose();
        }

        private static PipeOptions Options(long pause) =>
            new(readerScheduler: PipeScheduler.Inline, writerScheduler: PipeScheduler.Inline, pauseWriterThreshold: pause,
            resumeWriterThreshold: pause / 2, useSynchronizationContext: false);

        private sealed record Duplex(PipeReader Input, PipeWriter Output) : IDuplexPipe;
    }
}
