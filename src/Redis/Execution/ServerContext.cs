using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Requests;
using RaftKv.Redis.Audit;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>
/// State that all connections of a server share, and that commands may use. Immutable; the referenced objects are
/// thread-safe.
/// </summary>
internal sealed class ServerContext(IOperationExecutor executor, IKeyRouter keys, Func<ClusterDescription> describe, ILogger logger)
{
    public IOperationExecutor Executor => executor;

    /// <summary>Tells whether a feature level that <see cref="Executor"/> lacks is worth waiting for; null if commands never wait.</summary>
    public LevelGate? Level { get; init; }

    /// <summary>Router of the default tenant's keys.</summary>
    public IKeyRouter Keys => keys;

    /// <inheritdoc cref="TenantRouters.Admit"/>
    public Func<string, TenantRecord, ulong, IKeyRouter> RoutesOf { get; init; } =
        static (name, _, _) => throw new InvalidOperationException($"this server has no tenant '{name}'");

    /// <summary>Returns the router of a tenant's database by name, id and number of the database (1 or more).</summary>
    public Func<string, uint, int, IKeyRouter> RoutesOfDatabase { get; init; } =
        static (_, _, database) => throw new InvalidOperationException($"this server has no database {database}");

    /// <summary>True if a tenant (by id) has databases beside database 0, as far as this node knows.</summary>
    public Func<uint, bool> HasDatabases { get; init; } = static _ => false;

    public ChannelHub Channels { get; init; } = new(static _ => { });

    /// <summary>Order of clients that read and then write the same key.</summary>
    public WriteTurns WriteTurns { get; } = new();

    /// <summary>Clients that wait for data.</summary>
    public WaitQueues WaitQueues { get; } = new();

    /// <summary>Reads changes for keyspace notifications; null to read them with <see cref="Tenant"/>.</summary>
    public Func<IKeyRouter, WatchChanges>? WatchKeys { get; init; }

    public TenantLimiters Limiters { get; init; } = new(MonotonicClock.Instance);

    /// <summary>The node's account of the memory of requests.</summary>
    public RequestMemory Memory { get; init; } = new MemoryBudget(static () => long.MaxValue, shards: 1).Requests;

    /// <summary>True if every client needs a token, also for the default tenant.</summary>
    public bool RequiresToken { get; init; }

    /// <summary>False if the operator has turned scripts off.</summary>
    public bool AllowsScripts { get; init; } = true;

    /// <summary>Set once, by the server.</summary>
    public IScripts? Scripts { get; set; }

    /// <summary>Null if only the catalogue's tokens are valid.</summary>
    public AdministratorToken? Administrators { get; init; }

    /// <summary>Connections and requests that have shown a token.</summary>
    public TokenUses TokenUses { get; init; } = new(stored: null);

    public Func<ClusterDescription> Describe => describe;

    public ILogger Logger => logger;

    public RespLimits Limits { get; init; } = new();

    /// <summary>Wall clock for TIME, and monotonic clock for timeouts of clients.</summary>
    public TimeProvider Clock { get; init; } = GuardedTime.Instance;

    /// <summary>Date by which tokens expire, milliseconds since the Unix epoch.</summary>
    public long WallTime => Hosting.Requests.WallTime.Of(executor);

    public string NodeName { get; init; } = "";

    public TimeSpan RequestTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <inheritdoc cref="RequestTimeout"/>
    public long RequestTimeoutNanoseconds => RequestTimeout.Ticks * 100;

    public string Version { get; } = PeerVersions.Program;

    public DateTimeOffset StartedAt { get; } = DateTimeOffset.UtcNow;

    public ScanCursors Cursors { get; } = new(ScanCursors.CreateFirst());

    /// <summary>Returns the answer to a question of another node: a published message, or the search for a cursor, scripts or subscribers.</summary>
    public byte[] AnswerNode(ReadOnlySpan<byte> question) => question switch
    {
        [CursorExchange.Mark, ..] => CursorExchange.Answer(Cursors, question),
        [IScripts.Mark, ..] => Scripts?.Answer(question) ?? [],
        [SubscriptionSurvey.Mark, ..] => SubscriptionSurvey.Answer(Channels, question),
        _ => Publication.EncodeAnswer(Channels.Receive(question)),
    };

    public AdministrationLog Administration { get; init; } = new(logger, GuardedTime.Instance);

    public LoginLimiter Logins { get; init; } = new(GuardedTime.Instance);

    /// <summary>Measures requests; null if they are not measured.</summary>
    public RequestMetrics? Metrics { get; init; }

    public HttpWarning HttpWarning { get; } = new(logger);
}
