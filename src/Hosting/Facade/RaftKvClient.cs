using System.Diagnostics.Metrics;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.State;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>
/// Uses a cluster from a process without data. A client is no member: it has no directory, no vote and no listening port, and its process may
/// end at any time. Create one for the whole process. Thread-safe.
/// </summary>
/// <remarks>
/// The client connects in the background, follows the leaders, and continues at another node if one is lost. Requests wait for a connection
/// until their timeout. They throw <see cref="ClientAccessException"/> if the token does not allow them.
/// </remarks>
public sealed class RaftKvClient : IDisposable
{
#pragma warning disable CA2213 // it has no timer, and background work reads its token after the end
    private readonly CancellationTokenSource _stopping = new();
#pragma warning restore CA2213
    private readonly Meter _meter;
    private readonly QueuedLoggerFactory _loggers;

    /// <summary>Creates a client, and begins to connect. In a host, use <c>AddRaftKvClient</c> instead.</summary>
    /// <param name="options">The addresses of the nodes, and the token.</param>
    /// <param name="loggers">Gets the client's log; null for none.</param>
    /// <exception cref="ArgumentException">An option is missing or not allowed, or its file cannot be read.</exception>
    public RaftKvClient(RaftKvClientOptions options, ILoggerFactory? loggers = null)
        : this((options ?? throw new ArgumentNullException(nameof(options))).CheckAndCopy(), loggers, null, MonotonicClock.Current, new())
    {
    }

    /// <summary>Creates a client for a test cluster or a simulation.</summary>
    internal RaftKvClient(RaftKvClientOptions options, ILoggerFactory? loggers, INodeDialler? dialler, IClock monotonic, ClientClock clock)
    {
        dialler ??= new SocketDialler(options);
        _meter = new Meter(new MeterOptions("RaftKv") { Version = PeerVersions.Program, Tags = [new("raftkv.node", options.Name)] });
        _loggers = new QueuedLoggerFactory(loggers ?? NullLoggerFactory.Instance);
        var context = new ClientContext(clock)
        {
            InstanceName = options.Name,
            IsRemote = true,
            ReadTenant = static async (client, name, token) => (await new Catalogue(client.Executor, client.Timeout)
                .ReadAsync(TenantRecord.KeyOf(name), TenantRecord.Read, token).ConfigureAwait(false))?.Record,
            Metrics = new RequestMetrics(_meter),
            Stopping = _stopping.Token,
            Logger = _loggers.CreateLogger<RaftKvClient>(),
        };
        var warnings = new ClientWarnings(context.Logger);
        options.Warnings.ForEach(warnings.Add);
        var tokenFile = options.OpenTokenFile(warnings.Add);
        Executor = new RemoteExecutor(dialler, () => new(options.Name, options.Tenant, options.ReadToken(tokenFile)), monotonic, context)
        {
            CallerClock = clock.GetType() == typeof(ClientClock) ? null : clock,
        };
        Renewer = context.Share(() => new LockRenewer(Executor)
        {
            Logger = context.Logger,
            IsClusterReplaced = () => Executor.Describe().IsReplaced,
        });
        var catalogue = new Catalogue(Executor, options.RequestTimeout);
        // The nodes apply limits and quotas.
        var clients = new TenantClients(catalogue, CommandLimits.Default, limiters: null)
        {
            Context = context,
            Routers = new TenantRouters(Executor, clock) { OnRecord = Executor.OnRecord },
            Remote = new RemoteTenantOperations(Executor, catalogue),
        };
        Tenants = new TenantDirectory(new TenantParts(catalogue, clients, static () => null, audit: null)) { OwnTenant = options.Tenant };
        Tenant = Tenants.Open(options.Tenant);
    }

    /// <summary>Gets the tenant that <see cref="RaftKvClientOptions.Tenant"/> names.</summary>
    public Tenant Tenant { get; }

    /// <summary>Opens and administers tenants. The token of a tenant can only open and describe that tenant.</summary>
    public TenantDirectory Tenants { get; }

    /// <summary>True if at least one node is connected and has accepted the token.</summary>
    public bool IsConnected => Executor.Describe().IsConnected;

    internal RemoteExecutor Executor { get; }

    internal LockRenewer Renewer { get; }

    /// <summary>
    /// Closes the connections. Writes under way end with <see cref="OutcomeUnknownException"/>. Locks and messages that the client still holds
    /// go to others after their time.
    /// </summary>
    public void Dispose()
    {
        // Callbacks of the application run on the pool, so they can neither block this call nor make it throw.
        _ = _stopping.CancelAsync();
        Renewer.Dispose();
        Executor.Dispose();
        _meter.Dispose();
        _loggers.Dispose();
    }
}
