using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Options;
using RaftKv.Engine.Sockets;
using RaftKv.Hosting;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Settings;
using RaftKv.Redis.Audit;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Listeners;

namespace RaftKv.Redis;

/// <summary>Opens the Redis port before all hosted services of the application start, and closes it after they have stopped.</summary>
/// <remarks>
/// The application does not wait while a new node searches its cluster. The port then opens later, or stops the application if it cannot.
/// Invariant: the port is open only while the node runs, whose threads serve the sockets. A node that stops closes it first (RedisPortTests).
/// </remarks>
internal sealed partial class RedisPortService(
    IOptions<RaftKvRedisOptions> options, ILoggerFactory loggers, RaftKvNode? node = null, IHostApplicationLifetime? lifetime = null)
    : IHostedLifecycleService, IAsyncDisposable, IDisposable
{
    private readonly Lock _gate = new();
#pragma warning disable CA2213 // it holds no timer
    private readonly CancellationTokenSource _closed = new();
#pragma warning restore CA2213
    private Task? _opening, _closing;
    private bool _knowsLifecycle;
    private AdministrationLog? _administration;
    private QueuedLoggerFactory? _queued;
    private RespHost? _host;

    public IPEndPoint? EndPoint { get; private set; }

    public IPEndPoint? TlsEndPoint { get; private set; }

    private RaftKvNode Node => node ?? throw new InvalidOperationException("The Redis port needs a node: call AddRaftKv too.");

    public Task StartingAsync(CancellationToken cancellationToken)
    {
        _knowsLifecycle = true;
        return BeginAsync(cancellationToken);
    }

    /// <summary>Opens the port on hosts that do not support <see cref="IHostedLifecycleService"/>.</summary>
    public Task StartAsync(CancellationToken cancellationToken) => _knowsLifecycle ? Task.CompletedTask : BeginAsync(cancellationToken);

    /// <summary>Opens the port once. The token of a later call ends only the wait of that call.</summary>
    public Task OpenAsync(CancellationToken cancellationToken)
    {
        lock (_gate)
            return _opening?.WaitAsync(cancellationToken) ?? (_opening = OpenOnceAsync(cancellationToken));
    }

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => _knowsLifecycle ? Task.CompletedTask : StoppedAsync(cancellationToken);

    public Task StoppedAsync(CancellationToken cancellationToken) => HostStop.IgnoreTimeoutAsync(CloseAsync().WaitAsync(cancellationToken));

    public ValueTask DisposeAsync() => new(CloseAsync());

    public void Dispose() => CloseAsync().GetAwaiter().GetResult();

    private async Task BeginAsync(CancellationToken cancellationToken)
    {
        if (BuildHost.IsRunning)
            return;
        var opening = OpenAsync(cancellationToken);
        if (await Task.WhenAny(opening, Node.Lifecycle.Searching) == opening
            || Node.Lifecycle.OpenAsync(loggers, cancellationToken) is not { IsCompleted: false } search)
            await opening;
        else
            _ = StopApplicationOnFailureAsync(search, opening);
    }

    private async Task StopApplicationOnFailureAsync(Task search, Task opening)
    {
        await opening.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        // The node's own service reports a failure of the node.
        if (opening.Exception?.InnerException is not { } failure || !search.IsCompletedSuccessfully
            || lifetime is not { ApplicationStopping.IsCancellationRequested: false })
            return;
        using var forgiving = new ForgivingLoggerFactory(loggers);
        LogNotOpened(forgiving.CreateLogger(LogCategories.Clients), failure.Message);
        FailureExit.Set();
        lifetime.StopApplication();
    }

    private async Task OpenOnceAsync(CancellationToken cancellationToken)
    {
        var (plain, tls) = options.Value.Validate();
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, _closed.Token);
        // The node's own service comes later if AddRaftKv was called later.
        // The rest runs on the thread pool, so that no connection depends on the caller's synchronization context.
        await Node.Lifecycle.OpenAsync(loggers, cancellationToken).WaitAsync(either.Token).ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        // The node's own service reports its failure, and sets the exit code.
        if (Node.Lifecycle.IsDisplaced)
            return;
        if (!Node.Port.TryTake(CloseAsync))
            throw new RaftKvStartException($"cannot open the Redis port: node {Node.Name} has stopped, or another host has opened its port");
        try
        {
            await ListenAsync(options.Value, await ResolveAsync(plain, either.Token), await ResolveAsync(tls, either.Token), either.Token);
        }
        catch (Exception e) when (e is IOException or InvalidDataException)
        {
            Release();
            // Kestrel takes each address for one of HTTP.
            throw new RaftKvStartException($"cannot open the Redis port: {e.Message.Replace("http://", "", StringComparison.Ordinal)}", e);
        }
    }

    private async Task ListenAsync(RaftKvRedisOptions settings, IPEndPoint? plain, IPEndPoint? tls, CancellationToken cancellationToken)
    {
        var certificate = tls is null ? null : new CertificateFiles(settings.TlsCert!, settings.TlsKey!);
        var forgiving = new ForgivingLoggerFactory(loggers);
        // The shards' threads serve the clients.
        _queued = new QueuedLoggerFactory(loggers);
        var logger = _queued.CreateLogger(LogCategories.Clients);
        _administration = new AdministrationLog(_queued.CreateLogger(LogCategories.Administration), TimeProvider.System) { Trail = Node.Audit };
        var server = new RespServerBuilder(Node, logger, _administration)
        {
            MaxClients = Math.Min(settings.MaxClients, DescriptorBudget.OfProcess().MaxEmbeddedClients),
            SpareConnections = DescriptorBudget.OfProcess().SpareBesideEmbedded(settings.MaxClients),
            MaxMemory = settings.MaxClientBytes,
            RequiresToken = settings.RequireToken,
            AllowsScripts = !settings.DisableScripts,
            InitialEvents = settings.NotifyKeyspaceEvents is { } flags ? KeyEventSetting.Parse(flags) : null,
        }.Build();
        _host = new RespHost(server, plain, tls, certificate, forgiving);
        await _host.StartAsync(cancellationToken);
        RespListeners.Observe(Node.Metrics, certificate, ("resp", server.Admission));
        (EndPoint, TlsEndPoint) = _host.EndPoints;
        foreach (var address in new[] { EndPoint, TlsEndPoint }.OfType<IPEndPoint>())
        {
            LogOpen(logger, address, server.MaxClients);
            Node.Parts.OpenPorts.Add(OpenPort.Find(isHttp: false, OpenPort.AddressOf(address), settings.RequireToken, "set RequireToken"), logger);
        }
    }

    private static async Task<IPEndPoint?> ResolveAsync(HostPort? address, CancellationToken cancellationToken)
    {
        try
        {
            return address is { } known ? await known.ResolveAsync(cancellationToken) : null;
        }
        catch (SocketException e)
        {
            throw new IOException($"the host of '{address}' cannot be resolved: {e.Message}", e);
        }
    }

    private Task CloseAsync()
    {
        lock (_gate)
        {
            // A later start then opens nothing.
            var opening = _opening ??= Task.CompletedTask;
            return _closing ??= Task.Run(() => CloseOnceAsync(opening));
        }
    }

    private async Task CloseOnceAsync(Task opening)
    {
        await _closed.CancelAsync();
        await opening.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        try
        {
            if (_host is { } host)
                await host.StopAsync(Node.Failure.IsCompleted ? RespListeners.FailedDrainTime : options.Value.DrainTime);
        }
        finally
        {
            Release();
        }
    }

    /// <summary>Leaves the node to the next host: that of a test cluster outlives this one.</summary>
    private void Release()
    {
        _host?.Dispose();
        _administration?.Dispose();
        _queued?.Dispose();
        (_host, _administration, _queued) = (null, null, null);
        foreach (var address in new[] { EndPoint, TlsEndPoint })
            node?.Parts.OpenPorts.Remove(OpenPort.AddressOf(address));
        node?.Port.Release(CloseAsync);
    }

    [LoggerMessage(61, LogLevel.Information, "the Redis port accepts up to {clients} clients at {address}")]
    private static partial void LogOpen(ILogger logger, IPEndPoint address, int clients);

    [LoggerMessage(68, LogLevel.Critical, "the application stops: {reason}")]
    private static partial void LogNotOpened(ILogger logger, string reason);
}
