using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;
using RaftKv.Redis.Audit;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Connections;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Peers;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Listeners;

/// <summary>Creates the <see cref="RespServer"/> of a running node, for <c>raftkv serve</c> and for an embedded node.</summary>
internal sealed class RespServerBuilder(RaftKvNode node, ILogger logger, AdministrationLog administration)
{
    public required int MaxClients { get; init; }

    /// <summary>Connections beyond <see cref="MaxClients"/>, for clients that have not signed in and for administrators.</summary>
    public int SpareConnections { get; init; } = ClientAdmission.DefaultSpare;

    /// <summary>Memory limit of all connections, bytes; null for <see cref="ClientMemory.DefaultLimit"/>.</summary>
    public long? MaxMemory { get; init; }

    /// <inheritdoc cref="ServerContext.RequiresToken"/>
    public bool RequiresToken { get; init; }

    public bool AllowsScripts { get; init; } = true;

    /// <summary>Null if only the catalogue's tokens are valid.</summary>
    public AdministratorToken? Administrators { get; init; }

    /// <inheritdoc cref="ChannelHub.InitialSetting"/>
    public KeyEventSetting? InitialEvents { get; init; }

    /// <summary>Creates the check that disconnects the clients of a running node whose tokens have ended.</summary>
    public static TokenUses CreateTokenUses(RaftKvNode node, AdministratorToken? administrators, ILogger logger) =>
        new(node.Tenants.Parts.Tokens, administrators, () => node.Runtime.Meta.AppliedIndex, logger);

    /// <summary>Creates the server. From now on it gets the messages and questions of the other nodes, in place of an earlier server.</summary>
    public RespServer Build()
    {
        var (options, runtime, administrators) = (node.Options, node.Runtime, Administrators);
        var channels = new ChannelHub(runtime.Messages.BroadcastToOlder, isBehind: () => runtime.Messages.IsBroadcastBehind, logger: logger)
        {
            Nodes = new NodeQuestions(runtime.Messages.FindAnsweringPeers, runtime.Messages.TryAsk, options.ElectionTimeout, GuardedTime.Instance)
            {
                LevelOf = peer => runtime.Versions.VersionOf(peer)?.Level ?? 0,
                HasOtherMembers = () => runtime.Members.Members.Count > 1,
            },
            InitialSetting = InitialEvents,
        };
        var context = new ServerContext(node.Executor, node.DefaultKeys, node.Describe, logger)
        {
            NodeName = node.Name,
            Clock = node.DefaultTenant.Client.Clock.Application,
            Level = node.DefaultTenant.Client.Level,
            RoutesOf = node.RoutesOf,
            RoutesOfDatabase = node.Tenants.RoutesOfDatabase,
            HasDatabases = node.Tenants.Parts.Databases.HasDatabases,
            Channels = channels,
            Limiters = node.Limiters,
            Memory = runtime.Memory.Requests,
            Administration = administration,
            Metrics = node.Metrics.Requests,
            RequiresToken = RequiresToken,
            AllowsScripts = AllowsScripts,
            Administrators = administrators,
            Logins = node.Parts.Logins,
            TokenUses = CreateTokenUses(node, administrators, logger),
            RequestTimeout = options.RequestTimeout,
            Limits = new RespLimits
            {
                MaxKeyBytes = options.MaxKeyBytes,
                MaxValueBytes = options.MaxValueBytes,
                MaxCommandBytes = options.MaxValueBytes + (1 << 20),
                MaxQueuedBytes = options.MaxValueBytes,
            },
        };
        var load = node.Metrics.Load;
        runtime.Messages.BroadcastReceived = message =>
        {
            if (!load.TryReceive(message))
                channels.Receive(message);
        };
        QuestionRouter.Of(runtime.Messages).SetRedis(new(context.AnswerNode, channels.Nodes.OnAnswer));
        var maxMemory = MaxMemory ?? ClientMemory.LimitOf(options.SizingBytes);
        var server = new RespServer(context, maxMemory: maxMemory, reactors: runtime.Reactors, reactorOf: runtime.ReactorOf)
        {
            MaxClients = MaxClients,
            SpareConnections = SpareConnections,
        };
        runtime.Memory.Track("Redis connections", MemoryPart.Requests, () => server.Memory.Used + channels.WaitingBytes);
        load.CountConnections = () => server.Count;
        load.ReadEarlierRequests = () => server.RecentRequestsPerSecond;
        return server;
    }
}
